/** Things that are about keys with a prefix: a key costs no more for all that are about others. */
export class PrefixIndex<T extends { readonly prefix: string }> {
  readonly #all = new Map<string, Set<T>>();
  /** Of the prefixes, and how many there are of each. */
  readonly #lengths = new Map<number, number>();

  add(one: T): void {
    const { prefix } = one;
    const same = this.#all.get(prefix);
    if (same) return void same.add(one);
    this.#all.set(prefix, new Set([one]));
    this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
  }

  /** Returns whether it was present. */
  delete(one: T): boolean {
    const { prefix } = one;
    const same = this.#all.get(prefix);
    if (same?.delete(one) !== true) return false;
    if (same.size > 0) return true;
    this.#all.delete(prefix);
    const left = (this.#lengths.get(prefix.length) ?? 0) - 1;
    if (left > 0) this.#lengths.set(prefix.length, left);
    else this.#lengths.delete(prefix.length);
    return true;
  }

  get isEmpty(): boolean {
    return this.#all.size === 0;
  }

  *match(key: string): Iterable<T> {
    for (const length of this.#lengths.keys())
      if (length <= key.length) yield* this.#all.get(key.slice(0, length)) ?? [];
  }

  all(): T[] {
    return [...this.#all.values()].flatMap((same) => [...same]);
  }
}
