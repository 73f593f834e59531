import { incrementCount } from './collections.ts';

/**
 * Finds the items whose prefix matches a key. The cost of a lookup depends on the number of distinct prefix
 * lengths, and not on the number of items that do not match.
 */
export class PrefixIndex<T extends { readonly prefix: string }> {
  readonly #byPrefix = new Map<string, Set<T>>();
  /** The number of distinct prefixes of each length. */
  readonly #lengths = new Map<number, number>();

  add(item: T): void {
    const { prefix } = item;
    const items = this.#byPrefix.get(prefix);
    if (items) {
      items.add(item);
      return;
    }
    this.#byPrefix.set(prefix, new Set([item]));
    incrementCount(this.#lengths, prefix.length);
  }

  /** Returns whether the item was present. */
  delete(item: T): boolean {
    const { prefix } = item;
    const items = this.#byPrefix.get(prefix);
    if (!items?.has(item)) return false;
    items.delete(item);
    if (items.size > 0) return true;
    this.#byPrefix.delete(prefix);
    incrementCount(this.#lengths, prefix.length, -1);
    return true;
  }

  get isEmpty(): boolean {
    return this.#byPrefix.size === 0;
  }

  *match(key: string): Iterable<T> {
    for (const length of this.#lengths.keys()) {
      if (length > key.length) continue;
      const items = this.#byPrefix.get(key.slice(0, length));
      if (items) yield* items;
    }
  }

  all(): T[] {
    return [...this.#byPrefix.values()].flatMap((items) => [...items]);
  }
}
