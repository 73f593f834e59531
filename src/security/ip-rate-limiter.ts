import ip from 'ipaddr.js';
import QuickLRU from 'quick-lru';
import { incrementCount } from '../model/base/collections.ts';
import { TokenBucket } from '../model/base/token-bucket.ts';
import type { Config } from '../config/config.ts';
import type { TableRegistry } from '../model/base/table-registry.ts';

/** A connection that would have to wait longer than this is closed instead. */
const MAX_DELAY_MS = 2_000;
/**
 * Each failed attempt over the rate limit increases the delay for new connections from that address. If the
 * delay exceeds `BLOCK_THRESHOLD_MS`, the address is blocked. The delay is capped at `MAX_PENALTY_MS`, so
 * that the block ends soon after the failures stop.
 */
const BLOCK_THRESHOLD_MS = 2_500;
const MAX_PENALTY_MS = 5_000;
const CONNECT_BURST_SECONDS = 2;
/** The large burst lets all the peers of a cluster on one machine authenticate at the same time. */
const FAILURE_BURST_SECONDS = 20;
/** A /64 prefix has four groups of 16 bits. */
const PREFIX_GROUPS = 4;

/**
 * Returns the rate-limiting key of an address: the whole IPv4 address, or the /64 prefix of an IPv6 address.
 */
export function toAddressKey(address: string): string {
  if (!address.includes(':') || !ip.isValid(address)) return address;
  const parsed = ip.process(address);
  // `process` has converted an IPv4-mapped address to IPv4.
  if (!('parts' in parsed)) return parsed.toString();
  const prefix = parsed.parts.slice(0, PREFIX_GROUPS);
  return prefix.map((group) => group.toString(16)).join(':');
}

interface AddressBuckets {
  readonly connects: TokenBucket;
  readonly failures: TokenBucket;
}

const MAX_TRACKED_ADDRESSES = 32_768;

type Limits = Pick<Config['limits'], 'connectionsPerAddress' | 'connectsPerSecond' | 'failuresPerSecond'>;

/**
 * Limits the connections and failed attempts of each address before authentication. There is no global limit,
 * so the failures of one address never delay another.
 */
export class IpRateLimiter {
  readonly #limits: Limits;
  readonly #buckets = new QuickLRU<string, AddressBuckets>({ maxSize: MAX_TRACKED_ADDRESSES / 2 });
  readonly #open = new Map<string, number>();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  registerTables(tables: TableRegistry): void {
    // The map keeps up to twice its `maxSize`, but its `size` never reports more than `maxSize`.
    tables.register('client_addresses', MAX_TRACKED_ADDRESSES, () => [...this.#buckets.keys()].length);
  }

  /**
   * Admits a new connection. The caller must call `release` when an admitted connection closes.
   * @returns how long to wait before reading from it, in milliseconds, or `undefined` to reject it
   */
  admit(address: string, now = performance.now()): number | undefined {
    const key = toAddressKey(address);
    const open = this.#open.get(key) ?? 0;
    const { connects, failures } = this.#getBuckets(key, now);
    const waitMs = Math.max(connects.readyAt(now), failures.readyAt(now)) - now;
    if (open >= this.#limits.connectionsPerAddress) return undefined;
    if (waitMs > MAX_DELAY_MS) return undefined;
    connects.spend(now, 1);
    incrementCount(this.#open, key);
    return waitMs;
  }

  release(address: string): void {
    incrementCount(this.#open, toAddressKey(address), -1);
  }

  /**
   * Whether the address has so many failed attempts that even its already waiting connections must be closed.
   */
  isBlocked(address: string, now = performance.now()): boolean {
    const { connects } = this.#getBuckets(toAddressKey(address), now);
    return connects.readyAt(now) > now + BLOCK_THRESHOLD_MS;
  }

  /**
   * Counts a failed attempt. Each failure over the limit delays new connections by `1 / failuresPerSecond`
   * seconds.
   * @returns false if the address is over the limit
   */
  recordFailure(address: string, now = performance.now()): boolean {
    const { connectsPerSecond, failuresPerSecond } = this.#limits;
    const { connects, failures } = this.#getBuckets(toAddressKey(address), now);
    const isAllowed = failures.trySpend(now);
    if (!isAllowed && connects.readyAt(now) < now + MAX_PENALTY_MS) {
      // The bucket needs `1 / failuresPerSecond` seconds to refill this many tokens.
      const penaltyTokens = connectsPerSecond / failuresPerSecond;
      connects.spend(now, penaltyTokens);
    }
    return isAllowed;
  }

  /** Undoes `recordFailure` for an attempt that was counted in advance and then succeeded. */
  refundFailure(address: string, now = performance.now()): void {
    const { failures } = this.#getBuckets(toAddressKey(address), now);
    failures.spend(now, -1);
  }

  #getBuckets(key: string, now: number): AddressBuckets {
    const { connectsPerSecond, failuresPerSecond } = this.#limits;
    return this.#buckets.getOrInsertComputed(key, () => ({
      connects: new TokenBucket(now, {
        burst: CONNECT_BURST_SECONDS * connectsPerSecond,
        perMs: connectsPerSecond / 1000,
      }),
      failures: new TokenBucket(now, {
        burst: FAILURE_BURST_SECONDS * failuresPerSecond,
        perMs: failuresPerSecond / 1000,
      }),
    }));
  }
}
