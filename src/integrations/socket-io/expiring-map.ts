/** The limit on the total size of one map, in characters. */
const MAX_SIZE = 32 * 2 ** 20;
/** Many entries are dropped at once, because V8 finds the first entry of a `Map` slowly after many deletes. */
const SIZE_AFTER_EVICTION = 0.9 * MAX_SIZE;
/** Added to the size of each entry, so that the limit also bounds the number of entries. */
const ENTRY_SIZE = 256;

/** A map that drops its oldest entries when they expire, or when the map is too large. */
export class ExpiringMap<K, V> {
  readonly #entries = new Map<K, { readonly value: V; readonly size: number; readonly at: number }>();
  readonly #ttlMs: number;
  #size = 0;

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs;
  }

  get(key: K): V | undefined {
    return this.#entries.get(key)?.value;
  }

  set(key: K, value: V, size: number): void {
    this.delete(key);
    this.#entries.set(key, { value, size: size + ENTRY_SIZE, at: performance.now() });
    this.#size += size + ENTRY_SIZE;
    if (this.#size > MAX_SIZE) this.sweep(SIZE_AFTER_EVICTION);
  }

  delete(key: K): void {
    this.#size -= this.#entries.get(key)?.size ?? 0;
    this.#entries.delete(key);
  }

  /** Drops the expired entries, and then the oldest ones until the total size is at most `maxSize`. */
  sweep(maxSize = MAX_SIZE): void {
    const oldestAt = performance.now() - this.#ttlMs;
    for (const [key, { at }] of this.#entries) {
      if (at >= oldestAt && this.#size <= maxSize) return;
      this.delete(key);
    }
  }
}
