interface Table<K, V> {
  get(key: K): V | undefined;
  set(key: K, value: V): unknown;
}

/** `Map.getOrInsertComputed` for the code that also runs in the console, because older browsers lack that method. */
export function getOrCreate<K, V>(table: Table<K, V>, key: K, create: (key: NoInfer<K>) => NoInfer<V>): V {
  let value = table.get(key);
  if (value === undefined) {
    value = create(key);
    table.set(key, value);
  }
  return value;
}

/**
 * Binary search. Returns the first index for which `predicate` is true, or `length` if there is none. Once
 * the predicate is true for an index, it must be true for all higher indexes.
 */
export function lowerBound(length: number, predicate: (i: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (predicate(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** A first-in, first-out queue. `Array.shift` would move every element of a long array. */
export class Fifo<T> {
  /** New items, newest last. */
  #incoming: T[] = [];
  /** The next items, in reverse order. */
  #outgoing: T[] = [];

  get length(): number {
    return this.#incoming.length + this.#outgoing.length;
  }

  push(item: T): void {
    this.#incoming.push(item);
  }

  peek(): T | undefined {
    return this.#outgoing.length > 0 ? this.#outgoing.at(-1) : this.#incoming[0];
  }

  shift(): T | undefined {
    if (this.#outgoing.length === 0 && this.#incoming.length > 0) {
      this.#outgoing = this.#incoming.reverse();
      this.#incoming = [];
    }
    return this.#outgoing.pop();
  }
}

/** Changes the count of a key, and returns the new count. A key whose count falls to 0 leaves the map. */
export function incrementCount<K>(counts: Map<K, number>, key: K, change = 1): number {
  const count = (counts.get(key) ?? 0) + change;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
  return count;
}
