import type { Socket } from 'node:net';
import { TokenBucket } from '../../model/base/token-bucket.js';
import { RumeurError } from '../../model/base/errors.js';
import type { Config } from '../../config/config.js';

type QuotaLimits = Config['limits']['token'];
export type QuotaResource = 'watches' | 'connections' | 'pendingRequests';

/** To refuse costs as much as to answer: beyond this a caller is not listened to for a while. */
const REFUSALS = { burst: 120, perMs: 20 / 1000 };
/** A client that would have to pause for longer would miss its heartbeat, milliseconds. */
export const MAX_PAUSE_MS = 10_000;
/** What a polling client may send at once, however low its bounds are. */
const MIN_PACKET_LIMIT = 10_000;

/** The bytes of each connection that somebody has paid for: behind a proxy it carries the requests of many. */
const CHARGED_BYTES = new WeakMap<Socket, number>();

const createRateBucket = (units: number): TokenBucket =>
  new TokenBucket(performance.now(), { burst: 2 * units, perMs: units / 1000 });

/** The rate and concurrency limits of one token, or of one address without a token. */
export class CallerQuota {
  readonly #limits: QuotaLimits;
  readonly #section: string;
  readonly #operations: TokenBucket;
  readonly #bytes: TokenBucket;
  readonly #refusals = new TokenBucket(performance.now(), REFUSALS);
  readonly #held = { watches: 0, connections: 0, pendingRequests: 0 };

  /** @param section where in `limits` the bounds stand */
  constructor(limits: QuotaLimits, section: 'token' | 'anonymous') {
    this.#limits = limits;
    this.#section = section;
    this.#operations = createRateBucket(limits.operationsPerSecond);
    this.#bytes = createRateBucket(limits.bytesPerSecond);
  }

  /** How long nothing of this caller is to be read. */
  get pauseMs(): number {
    const now = performance.now();
    return Math.max(this.#refusals.readyAt(now), this.#bytes.readyAt(now)) - now;
  }

  /** Of one request of a polling client: all are read in one turn, before the first can be refused. */
  get maxPackets(): number {
    return Math.max(MIN_PACKET_LIMIT, this.#limits.operationsPerSecond);
  }

  /** Counts an operation, or tells why not. */
  countOperation(): RumeurError | undefined {
    const now = performance.now();
    if (this.#operations.readyAt(now) > now) return this.#limitError('operationsPerSecond');
    // A small debt of bytes is paid by pausing.
    if (this.#bytes.readyAt(now) > now + 1000) return this.#limitError('bytesPerSecond');
    this.#operations.spend(now, 1);
    return undefined;
  }

  /** Counts what cannot be refused in words. @returns how long it has to wait, milliseconds; `undefined`: too long */
  queue(): number | undefined {
    const now = performance.now();
    const waitMs = Math.max(this.pauseMs, this.#operations.readyAt(now) - now);
    if (waitMs > MAX_PAUSE_MS) return undefined;
    this.#operations.spend(now, 1);
    return waitMs;
  }

  chargeBytes(bytes: number): void {
    this.#bytes.spend(performance.now(), bytes);
  }

  /** Pays for what has crossed a connection since that was last done. */
  chargeSocketTraffic(socket: Socket): void {
    const paid = CHARGED_BYTES.get(socket) ?? 0;
    const crossed = socket.bytesRead + socket.bytesWritten;
    // One that is closed may not know any more.
    if (!(crossed > paid)) return;
    CHARGED_BYTES.set(socket, crossed);
    this.chargeBytes(crossed - paid);
  }

  chargeRejection(): void {
    this.#refusals.spend(performance.now(), 1);
  }

  /** A connection made in vain is the work of several refusals. Not without end: good tokens at its address wait too. */
  chargeRejectedConnection(): void {
    if (this.pauseMs < MAX_PAUSE_MS / 4) this.#refusals.spend(performance.now(), 4);
  }

  /** A description of the API is made anew for each who asks: far more work than its bytes tell. */
  chargeApiDescription(): void {
    this.#refusals.spend(performance.now(), 10);
  }

  /** Takes so many more until `release`, or tells why not. */
  acquire(what: QuotaResource, count: number): RumeurError | undefined {
    if (this.#held[what] + count > this.#limits[what]) return this.#limitError(what);
    this.#held[what] += count;
    return undefined;
  }

  release(what: QuotaResource, count: number): void {
    this.#held[what] -= count;
  }

  #limitError(limit: keyof QuotaLimits): RumeurError {
    const message = `this caller is at limits.${this.#section}.${limit}, which is ${this.#limits[limit]}`;
    return new RumeurError('RATE_LIMITED', message, {
      hint: 'use less at a time, or raise it in the config of the peer',
    });
  }
}
