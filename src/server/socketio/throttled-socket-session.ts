import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket as TcpSocket } from 'node:net';
import type { Socket } from 'socket.io';
import type { WebSocket } from 'ws';
import { RumeurError } from '../../model/base/errors.ts';
import { createJwtError } from '../../model/security/jwt-error.ts';
import { toRefusal } from './limits.ts';
import { MAX_PAUSE_MS } from '../../services/auth/caller-quota.ts';
import type { Authorizer } from '../../services/auth/authorizer.ts';
import {
  countPacketSeparators,
  onPacketQueued,
  onPacketReceived,
  sendConnectError,
} from '../../net/engine-internals.ts';

/** The limits on bytes and time for a connection that has not authenticated yet. */
const MAX_HANDSHAKE_BYTES = 4096;
const HANDSHAKE_TIMEOUT_MS = 5_000;
/**
 * The number of bytes charged for each frame in addition to its size, because even an empty frame causes
 * work.
 */
const FRAME_BYTES = 256;
/** Milliseconds allowed for sending the final error. */
const CLOSE_GRACE_MS = 200;

const FLOOD = new RumeurError(
  'RATE_LIMITED',
  'disconnected, because the caller has far exceeded its rate limits',
  {
    hint: 'slow down when requests are rejected, and reconnect in ten seconds',
  },
);

/**
 * One Engine.IO session, across all its transports. This class enforces the session's quota, and can close
 * the session by force.
 */
export class ThrottledSocketSession {
  /**
   * The session's auth context. Until the session has authenticated, this is the context of its first HTTP
   * request.
   */
  auth: Authorizer;
  /** Called before the peer disconnects an authenticated client with an error. */
  onEnd: ((error: RumeurError) => void) | undefined;
  readonly #websockets = new Set<WebSocket>();
  readonly #deadline = setTimeout(() => this.terminate(), HANDSHAKE_TIMEOUT_MS).unref();
  #connection: Socket['conn'] | undefined;
  #client: Socket | undefined;
  #bytesLeft: number;
  #hasAttempted = false;
  #isEnded = false;

  /** @param tokenBytes the room for a JWT in the handshake */
  constructor(auth: Authorizer, tokenBytes: number) {
    this.auth = auth;
    this.#bytesLeft = MAX_HANDSHAKE_BYTES + tokenBytes;
  }

  /** Whether the session has been neither admitted nor rejected. */
  get isWaiting(): boolean {
    return !this.#client && !this.#isEnded;
  }

  get isAnonymous(): boolean {
    return this.auth.isAnonymous;
  }

  onOpen(connection: Socket['conn']): void {
    this.#connection = connection;
    onPacketReceived(connection, () => this.#spend(FRAME_BYTES));
    onPacketQueued(connection, (bytes) => this.#spend(bytes));
    connection.once('close', () => this.end());
    if (this.#isEnded) this.terminate();
  }

  addWebSocket(websocket: WebSocket, tcpSocket: TcpSocket): void {
    this.#websockets.add(websocket);
    websocket.once('close', () => this.#websockets.delete(websocket));
    for (const frame of ['ping', 'pong']) websocket.on(frame, () => this.#spend(FRAME_BYTES));
    // Count the raw bytes before the WebSocket parser sees them. Otherwise the parser could buffer a frame
    // that never ends, without the client being charged.
    tcpSocket.prependListener('data', ({ length }: Buffer) => this.#receiveBytes(length));
  }

  /** Returns false if the session has ended, or has used its one attempt. */
  beginAuthentication(): boolean {
    if (this.#hasAttempted || this.#isEnded) return false;
    this.#hasAttempted = true;
    return true;
  }

  /**
   * Refuses a handshake that is too large, without reading the rest of it.
   * @param postSocket the connection on which a polling client is sending the handshake
   */
  refuseOversized(postSocket?: TcpSocket): void {
    for (const websocket of this.#websockets) websocket.pause();
    if (postSocket) setTimeout(() => postSocket.destroy(), CLOSE_GRACE_MS).unref();
    if (this.#isEnded) return;
    if (this.#connection) sendConnectError(this.#connection, toRefusal(createJwtError('too-large')));
    this.end();
  }

  onAuthenticated(client: Socket, auth: Authorizer): void {
    clearTimeout(this.#deadline);
    this.#client = client;
    this.auth = auth;
  }

  /** Whether the session may send this many more bytes. */
  canReceive(bytes: number): boolean {
    // A poll has no body. It stays allowed, so that the client can fetch the final error.
    if (bytes === 0) return true;
    if (this.#isEnded) return false;
    const isAuthenticated = this.#client !== undefined;
    return isAuthenticated || bytes <= this.#bytesLeft;
  }

  /** Counts the bytes and packets that a polling client posts. */
  onPost(request: IncomingMessage, response: ServerResponse): void {
    // Node.js would discard the body of a rejected request without counting it.
    response.once('finish', () => {
      if (!request.readableEnded) request.socket.destroySoon();
    });
    let packets = 0;
    // Unlike `on`, `prependListener` does not start the stream, so no data passes before Engine.IO listens.
    request.prependListener('data', (chunk: Buffer | string) => {
      this.#receiveBytes(chunk.length);
      const { quota } = this.auth.principal;
      if (!quota) return;
      packets += countPacketSeparators(chunk);
      if (packets > quota.maxPackets) request.destroy();
    });
  }

  #receiveBytes(bytes: number): void {
    this.#bytesLeft -= bytes;
    if (!this.#client && this.#bytesLeft < 0) this.refuseOversized();
    this.#spend(bytes);
  }

  #spend(bytes: number): void {
    const { quota } = this.auth.principal;
    if (!quota) return;
    quota.chargeBytes(bytes);
    const { pauseMs } = quota;
    if (pauseMs > MAX_PAUSE_MS) {
      this.end(FLOOD);
    } else if (pauseMs > 0) {
      for (const websocket of this.#websockets) this.#pause(websocket);
    }
  }

  #pause(websocket: WebSocket): void {
    if (websocket.isPaused) return;
    websocket.pause();
    const resumeWhenAllowed = (): void => {
      if (this.#isEnded) return;
      const pauseMs = this.auth.principal.quota?.pauseMs ?? 0;
      if (pauseMs > 0) setTimeout(resumeWhenAllowed, pauseMs).unref();
      else websocket.resume();
    };
    resumeWhenAllowed();
  }

  /**
   * Ends the session by force, because a graceful close would wait for an uncooperative client.
   * @param error sent to the client as the last event. The peer stops reading from the client at the same
   *   time.
   */
  end(error?: RumeurError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    // Close the session after a short grace period. The exception is an unauthenticated polling client, which
    // has until its handshake deadline to fetch the error.
    const isAuthenticated = this.#client !== undefined;
    const closesSoon = isAuthenticated || this.#websockets.size > 0;
    if (closesSoon) setTimeout(() => this.terminate(), CLOSE_GRACE_MS).unref();
    if (!error) return;
    for (const websocket of this.#websockets) websocket.pause();
    this.onEnd?.(error);
    this.#client?.emit('failed', { event: 'connect', error: error.toBody() });
    this.#client?.disconnect();
  }

  terminate(): void {
    this.#isEnded = true;
    clearTimeout(this.#deadline);
    const discardsBacklog = true;
    this.#connection?.close(discardsBacklog);
    for (const websocket of this.#websockets) websocket.terminate();
  }
}
