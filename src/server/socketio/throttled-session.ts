import type { IncomingMessage } from 'node:http';
import type { Socket as TcpSocket } from 'node:net';
import type { Socket } from 'socket.io';
import type { WebSocket } from 'ws';
import { RumeurError } from '../../model/base/errors.js';
import { MAX_PAUSE_MS } from '../../services/auth/caller-quota.js';
import type { Authorizer } from '../../services/auth/authorizer.js';

/** All that a connection may send, and how long it may stay, before it is let in. */
const [MAX_HANDSHAKE_BYTES, HANDSHAKE_TIMEOUT_MS] = [4096, 5_000];
/** What a frame costs beside its bytes: many empty ones are work too. */
const FRAME_BYTES = 256;
const PACKET_SEPARATOR = '\x1e';
/** For a last word to leave, milliseconds. */
const CLOSE_GRACE_MS = 200;

const FLOOD = new RumeurError('RATE_LIMITED', 'this caller is far beyond its bounds, and is cut off', {
  hint: 'heed refusals, and connect again in ten seconds',
});

/** One session of Engine.IO, over whichever transports: keeps it within its quota, and can end it against its will. */
export class ThrottledSession {
  /** That of its first request, until it is let in. */
  auth: Authorizer;
  readonly #websockets = new Set<WebSocket>();
  readonly #deadline = setTimeout(() => this.terminate(), HANDSHAKE_TIMEOUT_MS).unref();
  #connection: Socket['conn'] | undefined;
  #client: Socket | undefined;
  #bytesLeft = MAX_HANDSHAKE_BYTES;
  #isOver = false;

  constructor(auth: Authorizer) {
    this.auth = auth;
  }

  /** Whether it has been neither let in nor turned away. */
  get isWaiting(): boolean {
    return !this.#client && !this.#isOver;
  }

  get isAnonymous(): boolean {
    return this.auth.isAnonymous;
  }

  onOpen(connection: Socket['conn']): void {
    this.#connection = connection;
    connection.on('packet', () => this.#spend(FRAME_BYTES));
    connection.on('packetCreate', ({ data }: { data?: string | Uint8Array }) =>
      this.#spend(data?.length ?? 0),
    );
    connection.once('close', () => this.end());
    if (this.#isOver) this.terminate();
  }

  addWebSocket(websocket: WebSocket, tcpSocket: TcpSocket): void {
    this.#websockets.add(websocket);
    websocket.once('close', () => this.#websockets.delete(websocket));
    for (const frame of ['ping', 'pong']) websocket.on(frame, () => this.#spend(FRAME_BYTES));
    // Below the frames, and first: one that never ends would be gathered unseen.
    tcpSocket.prependListener('data', ({ length }: Buffer) => this.#receiveBytes(length));
  }

  onAuthenticated(client: Socket, auth: Authorizer): void {
    clearTimeout(this.#deadline);
    this.#client = client;
    this.auth = auth;
  }

  /** Whether so many bytes more may come. */
  canReceive(bytes: number): boolean {
    return bytes === 0 || (!this.#isOver && (this.#client !== undefined || bytes <= this.#bytesLeft));
  }

  /** What a polling client sends. */
  onPost(request: IncomingMessage): void {
    let packets = 0;
    request.on('data', (chunk: Buffer | string) => {
      this.#receiveBytes(chunk.length);
      const { quota } = this.auth.principal;
      if (!quota) return;
      packets += String(chunk).split(PACKET_SEPARATOR).length - 1;
      if (packets > quota.maxPackets) request.destroy();
    });
  }

  #receiveBytes(bytes: number): void {
    this.#bytesLeft -= bytes;
    if (!this.#client && this.#bytesLeft < 0) this.terminate();
    this.#spend(bytes);
  }

  #spend(bytes: number): void {
    const { quota } = this.auth.principal;
    if (!quota) return;
    quota.chargeBytes(bytes);
    const { pauseMs } = quota;
    if (pauseMs > MAX_PAUSE_MS) this.end(FLOOD);
    else if (pauseMs > 0) for (const websocket of this.#websockets) this.#pause(websocket);
  }

  #pause(websocket: WebSocket): void {
    if (websocket.isPaused) return;
    websocket.pause();
    const look = (): void => {
      if (this.#isOver) return;
      const pauseMs = this.auth.principal.quota?.pauseMs ?? 0;
      if (pauseMs > 0) setTimeout(look, pauseMs).unref();
      else websocket.resume();
    };
    look();
  }

  /** An orderly end would wait for who does not want one. @param why the last word, after which nothing is read */
  end(why?: RumeurError): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // A stranger who polls has until its deadline to fetch why it is turned away.
    if (this.#client || this.#websockets.size > 0) setTimeout(() => this.terminate(), CLOSE_GRACE_MS).unref();
    if (!why) return;
    for (const websocket of this.#websockets) websocket.pause();
    this.#client?.emit('failed', { event: 'connect', error: why.toBody() });
    this.#client?.disconnect();
  }

  terminate(): void {
    this.#isOver = true;
    clearTimeout(this.#deadline);
    this.#connection?.close(true);
    for (const websocket of this.#websockets) websocket.terminate();
  }
}
