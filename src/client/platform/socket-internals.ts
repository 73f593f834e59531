/**
 * Everything that the client uses of Engine.IO and Socket.IO beyond their documented interfaces.
 * test/unit/client/socket-internals.test.ts checks each use against the installed versions.
 */
import type { Manager } from 'socket.io-client';
import type { AttachedValues } from '../../contract/pipelining.ts';
import { createProgressMeter, PROGRESS_PAYLOAD } from '../../plumbing/async/progress-meter.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';
import type { ErrorBody } from '../../model/base/errors.ts';

const UPGRADE_BACKOFF = { firstMs: 250, maxMs: 60_000 };
/** The default of Engine.IO. */
const PING_TIMEOUT_MS = 20_000;

/**
 * Writes an event in the wire format of Socket.IO. `emit` would serialize the argument a second time. It would
 * also close the connection after a step of the wall clock, which it takes for a missed heartbeat.
 * @param argument JSON text
 * @param values become two further arguments
 */
export function writeEvent(
  { engine }: Manager,
  event: string,
  argument: string,
  values?: AttachedValues,
): void {
  if (!values) {
    engine.write(`2["${event}",${argument}]`);
    return;
  }
  engine.write(`51-["${event}",${argument},[${values.lengths.join()}],{"_placeholder":true,"num":0}]`);
  engine.write(values.bytes);
}

/** Acts as if the peer had sent a ping that reports progress. Engine.IO resets its timeout and sends a pong. */
export function injectProgress({ engine }: Manager): void {
  const transport = engine.transport as unknown as { onPacket(packet: object): void };
  if (engine.readyState === 'open') transport.onPacket({ type: 'ping', data: PROGRESS_PAYLOAD });
}

/**
 * Calls `listener` for each message, and for each ping that reports progress or announces a message. The manager
 * must be open.
 * @param listener receives the time that the announced message may take, or 0
 */
export function observeProgress({ engine }: Manager, listener: (transferMs: number) => void): void {
  engine.on('packet', ({ type, data }) => {
    if (type === 'message') listener(0);
    else if (type === 'ping' && data) listener(Number(data) || 0);
  });
}

/** A peer states a long ping timeout for plain clients. This client needs it only for an announced message. */
export function shortenPingTimeout(manager: Manager): void {
  const engine = manager.engine as unknown as { _pingTimeout: number; _resetPingTimeout(): void };
  const baseMs = Math.min(engine._pingTimeout, PING_TIMEOUT_MS);
  const allow = (transferMs: number): void => {
    if (engine._pingTimeout === baseMs + transferMs) return;
    engine._pingTimeout = baseMs + transferMs;
    engine._resetPingTimeout();
  };
  allow(0);
  observeProgress(manager, allow);
}

interface PollingTransport {
  readonly pollXhr?: { readonly _xhr: { onprogress: (event: { loaded: number }) => void } | null };
  on(event: 'poll', listener: () => void): void;
}

/** Reports the progress of the responses to a browser's polls. The manager must be open. */
export function trackPolls(manager: Manager): void {
  const transport = manager.engine.transport as unknown as PollingTransport;
  const track = (): void => {
    const request = transport.pollXhr?._xhr;
    if (!request) return;
    let meter: ReturnType<typeof createProgressMeter> | undefined;
    request.onprogress = ({ loaded }) => {
      meter ??= createProgressMeter(() => injectProgress(manager));
      meter({ length: loaded });
    };
  };
  track();
  transport.on('poll', track);
}

interface ProbingEngine {
  _probe(name: string): void;
  createTransport(name: string): { close(): void };
}

/**
 * Tries to replace long polling with a WebSocket, until that works or the connection closes. After a failed dial,
 * Engine.IO itself never tries a WebSocket again. The manager must be open.
 * @param timeoutMs the time limit of one attempt
 */
export function retryWebSocket(manager: Manager, timeoutMs: number): void {
  const { engine } = manager;
  if (engine.transport.name !== 'polling') return;
  const internals = engine as unknown as ProbingEngine;
  const probe = (): void => internals._probe('websocket');
  let failures = 0;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const cancel = (): void => clearTimeout(timer);
  // A probe has no time limit, and does not reveal its transport. Closing that causes an `upgradeError`.
  const createTransport = internals.createTransport.bind(engine);
  internals.createTransport = (name) => {
    const transport = createTransport(name);
    timer = setTimeout(() => transport.close(), timeoutMs);
    return transport;
  };
  const schedule = (): void => {
    cancel();
    failures++;
    if (engine.readyState === 'open') timer = setTimeout(probe, getBackoffMs(UPGRADE_BACKOFF, failures));
  };
  engine.on('upgradeError', schedule);
  engine.on('upgrading', cancel);
  manager.once('close', cancel);
  schedule();
}

/** Sets the HTTP agent of a manager that has not connected yet. */
export function setAgent(manager: Manager, agent: object): void {
  // The typings describe only the browser form of `agent`.
  manager.opts.agent = agent as never;
}

interface TransportError {
  readonly name?: string;
  readonly code?: string;
}

/**
 * The fields that socket.io-client adds to a `connect_error`. They are untyped and depend on the transport.
 */
export interface ConnectFailure extends Error {
  /** The error body from the peer's middleware. */
  readonly data?: unknown;
  readonly description?: { readonly error?: TransportError } | number;
  readonly context?: {
    readonly status?: number;
    readonly responseText?: string;
    readonly statusText?: TransportError;
  };
}

/** What is known about a failed attempt to connect. */
export interface FailedAttempt {
  readonly url: string;
  /** The code of the system error, if the platform reveals it. */
  readonly code?: string | undefined;
  /** The error of a custom HTTP agent that failed to verify the peer's identity. */
  readonly agentError?: ErrorBody | undefined;
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  readonly body: string;
  /** Replaces the hint for a peer that requires TLS. */
  readonly tlsHint?: string | undefined;
}

export function toFailedAttempt(url: string, failure: ConnectFailure, tlsHint?: string): FailedAttempt {
  const { description, context = {} } = failure;
  const { status = 0, responseText = '', statusText: pollingError } = context;
  const webSocketError = typeof description === 'object' ? description.error : undefined;
  const cause = webSocketError ?? pollingError;
  const agentError = cause?.name === 'RumeurError' ? (cause as ErrorBody) : undefined;
  return { url, code: cause?.code, agentError, status, body: responseText, tlsHint };
}
