interface Table<K, V> {
  get(key: K): V | undefined;
  set(key: K, value: V): unknown;
}

/** Returns the value of a key. Creates and stores it first if the key is absent. */
export function getOrCreate<K, V>(table: Table<K, V>, key: K, create: () => NoInfer<V>): V {
  let value = table.get(key);
  if (value === undefined) {
    value = create();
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
