import { once } from 'node:events';
import { Agent, type RequestOptions } from 'node:https';
import { isIP } from 'node:net';
import { addAbortSignal, type Duplex } from 'node:stream';
import { connect, type TLSSocket } from 'node:tls';
import { RumeurError } from '../../model/base/errors.ts';
import { formatAuthority, stripBrackets } from '../../model/base/host-formats.ts';
import { createDialOptions } from '../../plumbing/host-lookup.ts';

/** The default time limit for connecting to a server and verifying it. */
const VERIFY_TIMEOUT_MS = 10_000;
const HTTPS_PORT = 443;

/** Verifies the identity of a TLS server. */
export interface ServerVerifier {
  /** Trusted CAs in PEM format. Default: the CAs that Node.js trusts. */
  readonly ca?: string | string[];
  /** @throws RumeurError if the server is not the expected peer */
  verify(socket: TLSSocket, url: string): void | Promise<void>;
}

/**
 * Builds the error for a failed verification. It deliberately omits the public key that the server presented,
 * because users would trust that key without checking it.
 */
export const verificationError = (url: string, problem: string, hint: string): RumeurError =>
  new RumeurError('PEER_REFUSED', `the server at ${url} ${problem}; nothing was sent`, { hint });

/**
 * Opens a TLS connection and verifies the server. The socket does not keep the process alive until the caller
 * calls `ref`.
 * @param signal destroys the socket
 */
export async function connectVerified(
  url: string,
  verifier: ServerVerifier,
  timeoutMs = VERIFY_TIMEOUT_MS,
  signal?: AbortSignal,
): Promise<TLSSocket> {
  const { hostname, port } = new URL(url);
  const host = stripBrackets(hostname);
  const closed = new AbortController();
  // Turn off Node's own rejection of untrusted certificates, because a pinned public key must be accepted
  // regardless of CA, host name and validity dates. The verifier decides whether to use the result of
  // Node's check.
  const socket = connect({
    host,
    ...createDialOptions(closed.signal),
    port: Number(port || HTTPS_PORT),
    servername: isIP(host) ? '' : host,
    ca: verifier.ca,
    rejectUnauthorized: false,
  });
  // An agent is not notified when its request is aborted, so a connection to a frozen server needs its own
  // time limit.
  const deadline = setTimeout(() => socket.destroy(new Error('timeout')), timeoutMs).unref();
  socket.on('error', () => undefined);
  socket.once('close', () => closed.abort());
  if (signal) addAbortSignal(signal, socket);
  try {
    socket.setNoDelay().unref();
    await once(socket, 'secureConnect');
    await verifier.verify(socket, url);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(deadline);
  }
}

/**
 * An HTTPS agent that verifies the server of each connection before any request data is sent. It is used for
 * WebSocket and polling connections, including reconnections.
 */
export class PinningAgent extends Agent {
  readonly #verifier: ServerVerifier;
  readonly #timeoutMs: number | undefined;

  constructor(verifier: ServerVerifier, timeoutMs?: number) {
    super();
    this.#verifier = verifier;
    this.#timeoutMs = timeoutMs;
  }

  override createConnection(
    { host, port, signal }: RequestOptions,
    done: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const authority = formatAuthority(host ?? 'localhost', port ?? HTTPS_PORT);
    const url = `https://${authority}`;
    connectVerified(url, this.#verifier, this.#timeoutMs, signal).then(
      (socket) => done(null, socket.ref()),
      // The typings require a socket, but Node.js ignores it after an error.
      (error: unknown) => done(error as Error, undefined as never),
    );
  }
}
