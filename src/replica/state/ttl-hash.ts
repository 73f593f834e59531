import { MINUTE_MS } from '../../model/base/time-units.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { type Hash128, SetHash } from '../../model/state-hash.ts';

/** Converts a time in milliseconds since 1970 to minutes since 1970, rounding up. */
export const toCutoff = (wallMs: number): number => Math.ceil(wallMs / MINUTE_MS);

/**
 * An order-independent hash of the TTL values that expire after a given cutoff time.
 *
 * The bucket's state hash cannot include TTL values, because peers garbage-collect expired values at
 * different times. No peer removes a value before it expires, though. For a cutoff in the future, peers with
 * equal version vectors must therefore have equal hashes.
 */
export class TtlHash {
  /** For each minute, the hash of the values that expire in that minute. */
  readonly #byMinute = new Map<number, SetHash>();
  /**
   * The cutoff time of the last `read` call, and the hash for that cutoff. The next call adjusts this hash
   * incrementally, which is cheap because successive cutoffs are close together.
   */
  #cutoff = 0;
  readonly #afterCutoff = new SetHash();

  /**
   * Whether the bucket stores no values with a TTL. It is false as long as any such value is stored, even an
   * expired one.
   */
  get isEmpty(): boolean {
    return this.#byMinute.size === 0;
  }

  /**
   * Adds or removes the hash of one value.
   * @param expiresAt milliseconds since 1970
   */
  update(by: 1 | -1, expiresAt: number, words: Hash128): void {
    const minute = toCutoff(expiresAt);
    const hash = getOrCreate(this.#byMinute, minute, createHash);
    hash.update(by, words);
    if (hash.isZero) this.#byMinute.delete(minute);
    if (minute > this.#cutoff) this.#afterCutoff.update(by, words);
  }

  /**
   * Returns the 16-byte hash of the values that expire after the cutoff.
   * @param cutoff minutes since 1970
   */
  read(cutoff: number): Uint8Array {
    const low = Math.min(cutoff, this.#cutoff);
    const high = Math.max(cutoff, this.#cutoff);
    // A later cutoff removes the minutes in between from the hash, and an earlier one adds them.
    const by = cutoff > this.#cutoff ? -1 : 1;
    for (const minute of this.#listMinutes(low, high)) {
      const hash = this.#byMinute.get(minute);
      if (hash) this.#afterCutoff.update(by, hash.words);
    }
    this.#cutoff = cutoff;
    return this.#afterCutoff.toBytes();
  }

  /** Lists the minutes in `(low, high]`. For a long range, it is cheaper to list only those with values. */
  #listMinutes(low: number, high: number): number[] {
    const length = high - low;
    if (length < this.#byMinute.size) return Array.from({ length }, (_, i) => low + 1 + i);
    return [...this.#byMinute.keys()].filter((minute) => minute > low && minute <= high);
  }
}

const createHash = (): SetHash => new SetHash();
