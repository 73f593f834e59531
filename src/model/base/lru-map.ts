/**
 * An approximate LRU map. It keeps at least the `minSize` most recently set keys, and at most twice as many.
 *
 * The keys are stored in two generations, and the older generation is evicted all at once. Evicting keys one
 * by one would be slow, because each iteration of a `Map` has to skip the deleted slots at its start.
 */
export class LruMap<K, V> {
  readonly #minSize: number;
  #young = new Map<K, V>();
  #old = new Map<K, V>();

  constructor(minSize: number) {
    this.#minSize = minSize;
  }

  /** The number of keys. A key that is in both the young and the old generation counts twice. */
  get size(): number {
    return this.#young.size + this.#old.size;
  }

  get(key: K): V | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  *entries(): Iterable<[K, V]> {
    yield* this.#young;
    for (const entry of this.#old) {
      if (!this.#young.has(entry[0])) yield entry;
    }
  }

  *values(): Iterable<V> {
    for (const [, value] of this.entries()) yield value;
  }

  set(key: K, value: V): void {
    if (this.#young.size >= this.#minSize && !this.#young.has(key)) {
      this.#old = this.#young;
      this.#young = new Map();
    }
    this.#young.set(key, value);
  }
}
