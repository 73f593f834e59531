import type { Socket } from 'node:net';
import { TokenBucket } from '../../model/base/token-bucket.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { Config } from '../../config/config.ts';

type QuotaLimits = Config['limits']['token'];
export type QuotaResource = 'watches' | 'connections' | 'pendingRequests';
export type QuotaSection = 'token' | 'subject' | 'anonymous';

/** A limit on what several callers hold together. */
export type SharedQuota = Pick<CallerQuota, 'acquire' | 'release' | 'mayStart'>;

/** The caller id of all clients without a token. */
export const ANONYMOUS_CALLER = 'anonymous';

/**
 * The rate limit for a caller's rejected requests. Rejecting a request costs the peer as much as answering
 * it, so above this rate the peer pauses reading from the caller.
 */
const REJECTION_RATE = { burst: 120, perMs: 20 / 1000 };
/**
 * The longest time for which the peer pauses reading from a client, in milliseconds. A longer pause would
 * make the client miss its heartbeat.
 */
export const MAX_PAUSE_MS = 10_000;
/**
 * An HTTP long-polling client may always send this many packets in one request, even if its rate limits are
 * lower.
 */
const MIN_PACKET_LIMIT = 10_000;
/** The costs of a rejected connection and of an API description, in rejected requests. */
const REJECTED_CONNECTION_COST = 4;
const API_DESCRIPTION_COST = 10;
/** Rejected connections do not extend a pause beyond this time. */
const MAX_CONNECTION_PAUSE_MS = MAX_PAUSE_MS / 4;

/**
 * The bytes that have already been charged for each connection. This is tracked per connection, not per
 * caller, because a proxy sends the requests of many callers over one connection.
 */
const CHARGED_BYTES = new WeakMap<Socket, number>();

/** A caller may use the allowance of this many seconds at once. */
const BURST_SECONDS = 2;

/**
 * A library client leaves the allowance of this many seconds to the calls that cannot wait: probes, locks and the
 * requests of plain clients. A client in a burst leaves twice as much, so that it cannot starve a quiet one.
 */
const RESERVED_SECONDS = 1 / 4;
/** A caller with less allowance than this is throttled. It exceeds both reserves, at which library clients wait. */
const THROTTLED_SECONDS = 3 * RESERVED_SECONDS;
/** Bursts leave the rest of the pending requests to those calls, and to the first call of each connection. */
const BURST_SHARE = 3 / 4;

/**
 * Whether a connection may add to its `own` pending requests, while all connections have `used` a part of the limit.
 * This dynamic threshold (see `FairShare`) gives a lone connection half of the limit.
 */
export function isWithinShare(own: number, used: number, limit: number): boolean {
  if (own === 0) return used < limit;
  return own < 2 * (BURST_SHARE * limit - used);
}

export const createRateBucket = (perSecond: number): TokenBucket =>
  new TokenBucket(performance.now(), { burst: BURST_SECONDS * perSecond, perMs: perSecond / 1000 });

/** The rate and concurrency limits of one token, one subject of JWTs, or one address without a token. */
export class CallerQuota {
  readonly #limits: QuotaLimits;
  readonly #section: string;
  readonly #totals: SharedQuota | undefined;
  readonly #operations: TokenBucket;
  readonly #bytes: TokenBucket;
  readonly #rejections = new TokenBucket(performance.now(), REJECTION_RATE);
  readonly #held = { watches: 0, connections: 0, pendingRequests: 0 };

  /**
   * @param section the section of the `limits` config to mention in error messages
   * @param totals for a subject: the limits that it shares with all other subjects
   */
  constructor(limits: QuotaLimits, section: QuotaSection, totals?: SharedQuota) {
    this.#totals = totals;
    this.#limits = limits;
    this.#section = section;
    this.#operations = createRateBucket(limits.operationsPerSecond);
    this.#bytes = createRateBucket(limits.bytesPerSecond);
  }

  /** Whether the caller has a connection, a watch or a pending request. */
  get isInUse(): boolean {
    return Object.values(this.#held).some((count) => count > 0);
  }

  /** Whether this quota is in the same state as a new one. */
  get isIdle(): boolean {
    if (this.isInUse) return false;
    const now = performance.now();
    return [this.#operations, this.#bytes, this.#rejections].every((bucket) => bucket.isFull(now));
  }

  /** Milliseconds for which the peer must pause reading from this caller. */
  get pauseMs(): number {
    const now = performance.now();
    return Math.max(this.#rejections.readyAt(now), this.#bytes.readyAt(now)) - now;
  }

  /**
   * The maximum number of packets in one HTTP long-polling request. The limit is needed because the peer
   * parses all packets of a request before it can reject any of them.
   */
  get maxPackets(): number {
    return Math.max(MIN_PACKET_LIMIT, this.#limits.operationsPerSecond);
  }

  /** Returns how long a call of a library client must wait for the rate limits, in milliseconds. */
  getDelayMs(isBurst: boolean): number {
    const now = performance.now();
    const seconds = isBurst ? 2 * RESERVED_SECONDS : RESERVED_SECONDS;
    const operationsAt = this.#operations.readyAt(now, 1 + seconds * this.#limits.operationsPerSecond);
    const bytesAt = this.#bytes.readyAt(now, seconds * this.#limits.bytesPerSecond);
    return Math.max(operationsAt, bytesAt) - now;
  }

  /**
   * Returns the name of the setting that limits the caller's requests now, if any does.
   * @param pending the pending requests of a library client, without the one that is about to start
   */
  findReachedLimit(pending: number): string | undefined {
    const now = performance.now();
    const { operationsPerSecond, bytesPerSecond, pendingRequests } = this.#limits;
    if (this.#operations.readyAt(now, THROTTLED_SECONDS * operationsPerSecond) > now) {
      return `limits.${this.#section}.operationsPerSecond`;
    }
    if (this.#bytes.readyAt(now, THROTTLED_SECONDS * bytesPerSecond) > now) {
      return `limits.${this.#section}.bytesPerSecond`;
    }
    const used = this.#held.pendingRequests;
    const fillsShare = pending > 0 && !isWithinShare(pending + 1, used + 1, pendingRequests);
    if (fillsShare || used >= pendingRequests) return `limits.${this.#section}.pendingRequests`;
    return undefined;
  }

  /** Whether a library client that has this many pending requests may start another. */
  mayStart(pending: number): boolean {
    if (this.#totals?.mayStart(pending) === false) return false;
    return isWithinShare(pending, this.#held.pendingRequests, this.#limits.pendingRequests);
  }

  /** Counts an operation, or returns the error if a rate limit is exceeded. */
  countOperation(): RumeurError | undefined {
    const now = performance.now();
    if (this.#operations.readyAt(now) > now) return this.#limitError('operationsPerSecond');
    // If the caller's byte budget will recover within one second, pause the caller instead of rejecting it.
    if (this.#bytes.readyAt(now) > now + 1000) return this.#limitError('bytesPerSecond');
    this.#operations.spend(now, 1);
    return undefined;
  }

  /**
   * Counts a request for which the peer has no way to send an error response. If such a request exceeds the
   * rate limit, it is delayed instead of rejected.
   * @returns the delay in milliseconds, or `undefined` if the delay would exceed `MAX_PAUSE_MS`
   */
  queue(): number | undefined {
    const now = performance.now();
    const waitMs = Math.max(this.pauseMs, this.#operations.readyAt(now) - now);
    if (waitMs > MAX_PAUSE_MS) return undefined;
    this.#operations.spend(now, 1);
    return waitMs;
  }

  /** Charges the further items of a list. The next operations are rejected until the quota has recovered. */
  chargeOperations(count: number): void {
    this.#operations.spend(performance.now(), count);
  }

  chargeBytes(bytes: number): void {
    this.#bytes.spend(performance.now(), bytes);
  }

  /** Charges the bytes that the socket has transferred since the last call. */
  chargeSocketTraffic(socket: Socket): void {
    const charged = CHARGED_BYTES.get(socket) ?? 0;
    const transferred = socket.bytesRead + socket.bytesWritten;
    // A closed socket may no longer report its byte counts.
    if (Number.isNaN(transferred) || transferred <= charged) return;
    CHARGED_BYTES.set(socket, transferred);
    this.chargeBytes(transferred - charged);
  }

  chargeRejection(): void {
    this.#rejections.spend(performance.now(), 1);
  }

  /**
   * Charges a rejected connection as four rejected requests. The resulting pause in reading is capped,
   * because the pause also delays clients that have valid tokens and share the same IP address.
   */
  chargeRejectedConnection(): void {
    if (this.pauseMs >= MAX_CONNECTION_PAUSE_MS) return;
    this.#rejections.spend(performance.now(), REJECTED_CONNECTION_COST);
  }

  /**
   * Charges a request for an API description as much as ten rejected requests. The peer generates the
   * description for each request, which costs far more than the size of the response suggests.
   */
  chargeApiDescription(): void {
    this.#rejections.spend(performance.now(), API_DESCRIPTION_COST);
  }

  /**
   * Reserves `count` units of a resource until `release` is called. Returns an error instead if the
   * reservation would exceed the limit.
   */
  acquire(resource: QuotaResource, count: number): RumeurError | undefined {
    // Such a request would not fit even if the caller held nothing.
    if (count > this.#limits[resource]) {
      const message = `this request counts as ${count} ${resource}, but the limit is ${this.#limits[resource]}`;
      return new RumeurError('LIMIT_REACHED', message, { hint: `raise limits.${this.#section}.${resource}` });
    }
    if (this.#held[resource] + count > this.#limits[resource]) return this.#limitError(resource);
    const rejection = this.#totals?.acquire(resource, count);
    if (rejection) return rejection;
    this.#held[resource] += count;
    return undefined;
  }

  getHeld(resource: QuotaResource): number {
    return this.#held[resource];
  }

  release(resource: QuotaResource, count: number): void {
    this.#held[resource] -= count;
    this.#totals?.release(resource, count);
  }

  #limitError(limit: keyof QuotaLimits): RumeurError {
    const message = `the caller reached limits.${this.#section}.${limit}, which is ${this.#limits[limit]}`;
    return new RumeurError('RATE_LIMITED', message, {
      hint: 'reduce the load, or raise the limit in the config of the peer',
    });
  }
}
