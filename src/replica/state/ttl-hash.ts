import { getOrCreate } from '../../model/base/collections.js';
import type { Entry } from '../../model/entry.js';
import { hashEntry, SetHash } from '../../model/state-hash.js';
import { getExpiry } from '../../model/ttl.js';

const MINUTE_MS = 60_000;

/** Returns the first full minute since 1970 that is not before `wallMs`. */
export const toCutoff = (wallMs: number): number => Math.ceil(wallMs / MINUTE_MS);

/**
 * The order-independent hash of the values with a TTL that expire after a cutoff.
 *
 * The state hash cannot include these values, because peers collect expired values at different times. No
 * peer has collected a value that expires in the future, so peers with equal version vectors must have equal
 * hashes for a cutoff in the future.
 */
export class TtlHash {
  /** The hash of the values that expire within each minute. */
  readonly #byMinute = new Map<number, SetHash>();
  /** The last cutoff that was read, and the hash for it. Successive cutoffs are close together. */
  #cutoff = 0;
  readonly #afterCutoff = new SetHash();

  /** Whether the bucket stores no value with a TTL, expired or not. */
  get isEmpty(): boolean {
    return this.#byMinute.size === 0;
  }

  /** Adds or removes an entry. Entries without a TTL are ignored. */
  update(change: 'add' | 'remove', entry: Entry): void {
    const minute = toCutoff(getExpiry(entry));
    if (minute === Infinity) return;
    const words = hashEntry(entry);
    const hash = getOrCreate(this.#byMinute, minute, createHash);
    hash[change](words);
    if (hash.isZero) this.#byMinute.delete(minute);
    if (minute > this.#cutoff) this.#afterCutoff[change](words);
  }

  /**
   * Returns the 16 bytes of the hash.
   * @param cutoff minutes since 1970
   */
  read(cutoff: number): Uint8Array {
    const [low, high] = [Math.min(cutoff, this.#cutoff), Math.max(cutoff, this.#cutoff)];
    const change = cutoff > this.#cutoff ? 'remove' : 'add';
    const minutes =
      high - low < this.#byMinute.size
        ? Array.from({ length: high - low }, (_, i) => low + 1 + i)
        : [...this.#byMinute.keys()].filter((minute) => minute > low && minute <= high);
    for (const minute of minutes) {
      const hash = this.#byMinute.get(minute);
      if (hash) this.#afterCutoff[change](hash.words);
    }
    this.#cutoff = cutoff;
    return this.#afterCutoff.toBytes();
  }
}

const createHash = (): SetHash => new SetHash();
