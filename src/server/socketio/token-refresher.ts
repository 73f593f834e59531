/**
 * Replaces the JWT of a connection, so that its calls, streams and ephemeral keys outlive the token.
 *
 * The peer asks for the next token, because its clock decides the expiry, and because browsers delay the timers
 * of hidden pages. If the token expires first, the connection is *suspended*: the peer executes no request and
 * sends no stream event, but holds both in order. A valid token resumes the connection.
 *
 * The connection must check `isSuspended` before each request and each stream event.
 */
import type { Socket } from 'socket.io';
import { TOKEN_EVENT } from '../../contract/client-handshake.ts';
import { renderJson } from '../../contract/value-codec.ts';
import { type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { createJwtError } from '../../model/security/jwt-error.ts';
import type { JwtVerifier } from '../../services/auth/jwt-verifier.ts';
import type { Authorizer } from '../../services/auth/authorizer.ts';
import type { JwtLogin } from '../../services/auth/principal-store.ts';
import type { ThrottledSocketSession } from './throttled-socket-session.ts';
import { onPacketReceived } from '../../net/engine-internals.ts';

/** Expiry is polled, because a timer would fire at the wrong time if the wall clock changed. */
const CHECK_INTERVAL_MS = 250;
/** The peer asks after half of the token's remaining time, but at most this long before the expiry. */
const MAX_LEAD_MS = 30_000;
const MIN_ASK_INTERVAL_MS = 500;
/** Shorter than the default timeout of a client, so that its held calls get a definite answer. */
const MAX_SUSPENSION_MS = 5000;
const MAX_SUSPENDED_BYTES = 32 * 2 ** 20;
/** The memory of a held request or event, without its payload. */
const HELD_OVERHEAD_BYTES = 512;

/** Called without an argument if the connection resumes, and with the error if it ends. */
type HeldRequest = (error?: RumeurError) => void;

/** The refreshers of all connections of a peer, and what they share. */
export class TokenRefreshers {
  readonly verifier: JwtVerifier;
  readonly clock: () => number;
  readonly heldBytes = new FairShare(MAX_SUSPENDED_BYTES);
  readonly #all = new Set<TokenRefresher>();
  readonly #timer = setInterval(() => {
    for (const refresher of this.#all) refresher.check();
  }, CHECK_INTERVAL_MS).unref();

  constructor(verifier: JwtVerifier, clock: () => number) {
    this.verifier = verifier;
    this.clock = clock;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('jwt_held_bytes', MAX_SUSPENDED_BYTES, () => this.heldBytes.total);
  }

  /** Returns `undefined` unless the client has a JWT, and has offered to refresh it. */
  start(socket: Socket, session: ThrottledSocketSession): TokenRefresher | undefined {
    const login = session.auth.principal.jwt;
    if (!login || socket.handshake.auth['refresh'] !== true) return undefined;
    const refresher = new TokenRefresher(this, socket, session, login);
    this.#all.add(refresher);
    socket.once('disconnect', () => this.#all.delete(refresher));
    return refresher;
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

export class TokenRefresher {
  /** The size of the held stream events. They are part of the backlog, which pauses feeds. */
  backlog = 0;
  readonly #shared: TokenRefreshers;
  readonly #socket: Socket;
  readonly #session: ThrottledSocketSession;
  readonly #auth: Authorizer;
  readonly #login: JwtLogin;
  readonly #requests: HeldRequest[] = [];
  readonly #events: { readonly event: string; readonly body: object }[] = [];
  #heldBytes = 0;
  /** When to ask for a token, on the wall clock. */
  #askAt = 0;
  #isAsking = false;
  /** These two times are on the monotonic clock. */
  #answeredAt = -Infinity;
  #suspendedAt: number | undefined;
  /** Why the peer refused the client's last answer. */
  #lastError: RumeurError | undefined;

  constructor(shared: TokenRefreshers, socket: Socket, session: ThrottledSocketSession, login: JwtLogin) {
    this.#shared = shared;
    this.#socket = socket;
    this.#session = session;
    this.#auth = session.auth;
    this.#login = login;
    login.hasRefresher = true;
    this.#scheduleAsk();
    // The size of a request is known only before it is parsed.
    onPacketReceived(socket.conn, (bytes) => {
      if (this.isSuspended()) this.#charge(bytes);
    });
    socket.once('disconnect', () => this.#releaseShare());
  }

  /** Only a new token ends a suspension. A clock that steps back must not let an event overtake the held ones. */
  isSuspended(): boolean {
    if (this.#shared.verifier.findRefusal(this.#login.token)) this.#suspendedAt ??= performance.now();
    return this.#suspendedAt !== undefined;
  }

  holdRequest(request: HeldRequest): void {
    this.#requests.push(request);
    this.#charge(0);
  }

  holdEvent(event: string, body: object): void {
    const attachments: Uint8Array[] = [];
    const text = renderJson(body, attachments);
    const bytes = attachments.reduce((total, { length }) => total + length, text.length);
    this.backlog += bytes;
    this.#events.push({ event, body });
    this.#charge(bytes);
  }

  #charge(payloadBytes: number): void {
    // The disconnection has released the share, and nothing would release it again.
    if (!this.#socket.connected) return;
    const bytes = HELD_OVERHEAD_BYTES + payloadBytes;
    const { heldBytes } = this.#shared;
    // The caller may be starting a watch, which a disconnection at this point would not stop.
    if (!heldBytes.hasRoom(this.#auth.callerId, bytes)) queueMicrotask(() => this.#end());
    heldBytes.charge(this.#auth.callerId, bytes);
    this.#heldBytes += bytes;
  }

  #releaseShare(): void {
    this.#shared.heldBytes.charge(this.#auth.callerId, -this.#heldBytes);
    this.#heldBytes = 0;
    this.backlog = 0;
  }

  check(): void {
    const now = performance.now();
    const suspendedMs = now - (this.#suspendedAt ?? now);
    if (suspendedMs >= MAX_SUSPENSION_MS) {
      this.#end();
      return;
    }
    const isDue = this.isSuspended() || this.#shared.clock() >= this.#askAt;
    if (!isDue || this.#isAsking) return;
    if (now - this.#answeredAt < MIN_ASK_INTERVAL_MS) return;
    this.#isAsking = true;
    this.#socket.emit(TOKEN_EVENT, (answer: unknown) => void this.#receiveAnswer(answer));
  }

  async #receiveAnswer(answer: unknown): Promise<void> {
    try {
      // Any other answer means that the client has no token at the moment.
      if (typeof answer === 'string') await this.#replaceToken(answer.trim());
    } catch (thrown) {
      this.#lastError = this.#auth.reject({ act: 'refresh' }, toRumeurError(thrown));
    }
    this.#isAsking = false;
    this.#answeredAt = performance.now();
    this.#scheduleAsk();
  }

  async #replaceToken(text: string): Promise<void> {
    const { verifier } = this.#shared;
    const token = verifier.findCached(text) ?? (await verifier.verify(text, this.#auth.address));
    if (!this.#socket.connected) return;
    // The streams and ephemeral keys of the connection belong to its first subject.
    if (token.subject !== this.#login.token.subject) throw createJwtError('subject-changed');
    this.#login.token = token;
    this.#lastError = undefined;
    this.#suspendedAt = undefined;
    this.#auth.record('logins', { act: 'refresh' });
    this.#releaseShare();
    // The events go first, because a request can cause a newer event.
    for (const { event, body } of this.#events.splice(0)) this.#socket.emit(event, body);
    for (const resume of this.#requests.splice(0)) resume();
  }

  #scheduleAsk(): void {
    const { expiresAt } = this.#login.token;
    const remainingMs = expiresAt - this.#shared.clock();
    this.#askAt = expiresAt - Math.min(MAX_LEAD_MS, remainingMs / 2);
  }

  #end(): void {
    if (!this.#socket.connected) return;
    const refusal = this.#shared.verifier.findRefusal(this.#login.token) ?? 'expired';
    const error = this.#lastError ?? createJwtError(refusal);
    for (const reject of this.#requests.splice(0)) reject(error);
    this.#session.end(error);
  }
}
