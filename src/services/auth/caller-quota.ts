import type { Socket } from 'node:net';
import { TokenBucket } from '../../model/base/token-bucket.js';
import { RumeurError } from '../../model/base/errors.js';
import type { Config } from '../../config/config.js';

type Bounds = Config['limits']['token'];
export type Held = 'watches' | 'connections' | 'pendingRequests';

/** To refuse costs as much as to answer: beyond this a caller is not listened to for a while. */
const REFUSALS = { burst: 120, perMs: 20 / 1000 };
/** A client that would have to pause for longer would miss its heartbeat, milliseconds. */
export const LONGEST_PAUSE_MS = 10_000;
/** What a polling client may send at once, however low its bounds are. */
const PACKETS = 10_000;

/** The bytes of each connection that somebody has paid for: behind a proxy it carries the requests of many. */
const PAID = new WeakMap<Socket, number>();

const perSecond = (units: number): TokenBucket =>
  new TokenBucket(performance.now(), { burst: 2 * units, perMs: units / 1000 });

/** What one token, or one address without a token, has used of this peer. */
export class Account {
  readonly #bounds: Bounds;
  readonly #section: string;
  readonly #operations: TokenBucket;
  readonly #bytes: TokenBucket;
  readonly #refusals = new TokenBucket(performance.now(), REFUSALS);
  readonly #held = { watches: 0, connections: 0, pendingRequests: 0 };

  /** @param section where in `limits` the bounds stand */
  constructor(bounds: Bounds, section: 'token' | 'anonymous') {
    this.#bounds = bounds;
    this.#section = section;
    this.#operations = perSecond(bounds.operationsPerSecond);
    this.#bytes = perSecond(bounds.bytesPerSecond);
  }

  /** How long nothing of this caller is to be read. */
  get pauseMs(): number {
    const now = performance.now();
    return Math.max(this.#refusals.readyAt(now), this.#bytes.readyAt(now)) - now;
  }

  /** Of one request of a polling client: all are read in one turn, before the first can be refused. */
  get mostPackets(): number {
    return Math.max(PACKETS, this.#bounds.operationsPerSecond);
  }

  /** Counts an operation, or tells why not. */
  count(): RumeurError | undefined {
    const now = performance.now();
    if (this.#operations.readyAt(now) > now) return this.#beyond('operationsPerSecond');
    // A small debt of bytes is paid by pausing.
    if (this.#bytes.readyAt(now) > now + 1000) return this.#beyond('bytesPerSecond');
    this.#operations.spend(now, 1);
    return undefined;
  }

  /** Counts what cannot be refused in words. @returns how long it has to wait, milliseconds; `undefined`: too long */
  queue(): number | undefined {
    const now = performance.now();
    const waitMs = Math.max(this.pauseMs, this.#operations.readyAt(now) - now);
    if (waitMs > LONGEST_PAUSE_MS) return undefined;
    this.#operations.spend(now, 1);
    return waitMs;
  }

  spend(bytes: number): void {
    this.#bytes.spend(performance.now(), bytes);
  }

  /** Pays for what has crossed a connection since that was last done. */
  settle(socket: Socket): void {
    const paid = PAID.get(socket) ?? 0;
    const crossed = socket.bytesRead + socket.bytesWritten;
    // One that is closed may not know any more.
    if (!(crossed > paid)) return;
    PAID.set(socket, crossed);
    this.spend(crossed - paid);
  }

  refused(): void {
    this.#refusals.spend(performance.now(), 1);
  }

  /** A connection made in vain is the work of several refusals. Not without end: good tokens at its address wait too. */
  turnedAway(): void {
    if (this.pauseMs < LONGEST_PAUSE_MS / 4) this.#refusals.spend(performance.now(), 4);
  }

  /** A description of the API is made anew for each who asks: far more work than its bytes tell. */
  described(): void {
    this.#refusals.spend(performance.now(), 10);
  }

  /** Takes so many more until `give`, or tells why not. */
  take(what: Held, count: number): RumeurError | undefined {
    if (this.#held[what] + count > this.#bounds[what]) return this.#beyond(what);
    this.#held[what] += count;
    return undefined;
  }

  give(what: Held, count: number): void {
    this.#held[what] -= count;
  }

  #beyond(bound: keyof Bounds): RumeurError {
    const message = `this caller is at limits.${this.#section}.${bound}, which is ${this.#bounds[bound]}`;
    return new RumeurError('RATE_LIMITED', message, {
      hint: 'use less at a time, or raise it in the config of the peer',
    });
  }
}
