/** The `ClientPlatform` of Node.js. It imports only types from Node.js, so that it builds for any target. */
import type { ClientRequest, RequestOptions } from 'node:http';
import type { Socket } from 'node:net';
import type { Manager } from 'socket.io-client';
import { createProgressMeter } from '../../plumbing/async/progress-meter.ts';
import type { ErrorBody } from '../../model/base/errors.ts';
import { useSmallTlsRecords } from '../../model/base/tls-records.ts';
import type { ClientPlatform } from './client-platform.ts';
import { type FailedAttempt, injectProgress, setAgent } from './socket-internals.ts';
import { explainHttpFailure } from './http-failure.ts';
import { createDialOptions } from '../../plumbing/host-lookup.ts';

/** How long the peer has to complete a graceful close, in milliseconds. */
const LINGER_MS = 500;

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'temporary DNS failure',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  HPE_INVALID_CONSTANT: 'the server is not a Rumeur peer',
};
const NO_TLS_CODES = ['EPROTO', 'ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG'];

/** What `http.request` requires of its option `agent`. */
interface AgentLike {
  readonly protocol: string;
  addRequest(request: ClientRequest, options: RequestOptions): void;
}

/**
 * Engine.IO closes gracefully, and cancels neither a handshake nor a poll. A silent peer could therefore keep
 * the process alive for ever. Both transports get their sockets from the agent, so the agent can destroy them.
 */
function trackSockets(manager: Manager, url: string, userAgent: unknown): void {
  const { protocol } = new URL(url);
  const { Agent } = globalThis.process.getBuiltinModule(protocol === 'https:' ? 'https' : 'http');
  const inner = (userAgent ?? new Agent()) as AgentLike;
  // Each socket has its own signal, because Node.js never removes a socket's listener from a signal.
  const open = new Set<AbortController>();
  let isReleased = false;

  const trackProgress = (socket: Socket): void => {
    const onData = createProgressMeter(() => injectProgress(manager));
    // Unlike `on`, `prependListener` does not start the stream before the WebSocket listens.
    socket.prependListener('data', onData);
  };
  const addRequest: AgentLike['addRequest'] = (request, options) => {
    if (isReleased) {
      request.destroy();
      return;
    }
    const aborter = new AbortController();
    const { signal } = aborter;
    open.add(aborter);
    // The option `signal` covers a socket that is still connecting. A custom agent may ignore that option.
    request.once('socket', (socket) => {
      signal.addEventListener('abort', () => socket.destroy());
      socket.once('close', () => open.delete(aborter));
    });
    request.once('upgrade', (_response, socket) => {
      useSmallTlsRecords(socket);
      trackProgress(socket);
    });
    request.once('response', ({ socket }) => trackProgress(socket));
    inner.addRequest(request, { ...options, signal, ...createDialOptions(signal) });
  };
  const destroyAll = (): void => {
    isReleased = true;
    for (const aborter of open) aborter.abort();
  };
  // The global `setTimeout` has no `unref` under jsdom or Deno.
  const timers = globalThis.process.getBuiltinModule('timers');
  // This agent has no `keepAlive`, so a socket never passes to another user of the inner agent.
  const agent: AgentLike = { protocol, addRequest };
  setAgent(manager, agent);
  manager.once('close', () => timers.setTimeout(destroyAll, LINGER_MS).unref());
}

function explainFailure(attempt: FailedAttempt): ErrorBody {
  if (attempt.agentError) return attempt.agentError;
  const { url, status, code = 'the connection failed' } = attempt;
  if (status > 0) return explainHttpFailure(attempt);
  if (NO_TLS_CODES.includes(code)) {
    return {
      code: 'PEER_UNREACHABLE',
      message: `cannot reach ${url}: the server does not support TLS`,
      hint: 'check the port. A peer with security off accepts no tokens or invitations: change its security.mode',
    };
  }
  const isCertificateError = code.includes('CERT') || code.includes('_SIGNATURE');
  if (isCertificateError) {
    return {
      code: 'PEER_REFUSED',
      message: `the certificate of ${url} is not trusted (${code})`,
      hint: 'pass tls: trustFingerprint(...) from rumeur/tls, or tls.ca and a host name from the certificate',
    };
  }
  return {
    code: 'PEER_UNREACHABLE',
    message: `cannot reach ${url}: ${REASONS[code] ?? code}`,
    details: { absent: code === 'ECONNREFUSED' },
  };
}

export const NODE_PLATFORM: ClientPlatform = {
  trackSockets,
  runAfterIo: (callback) => void setImmediate(callback),
  explainFailure,
};
