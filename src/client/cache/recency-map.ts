interface ListNode<V> {
  readonly key: string;
  readonly value: V;
  older: ListNode<V> | undefined;
  newer: ListNode<V> | undefined;
}

/**
 * A map that knows its least recently used key, so that the caller can evict by bytes. `quick-lru` evicts only
 * by count, and `lru-cache` would add 6 kB to the compressed browser client. The order is a linked list, because
 * reinserting one hot key into a large `Map` takes linear time in V8.
 */
export class RecencyMap<V> {
  readonly #nodes = new Map<string, ListNode<V>>();
  #oldest: ListNode<V> | undefined;
  #newest: ListNode<V> | undefined;

  get size(): number {
    return this.#nodes.size;
  }

  get oldestKey(): string | undefined {
    return this.#oldest?.key;
  }

  keys(): Iterable<string> {
    return this.#nodes.keys();
  }

  /** Counts as a use of the key. */
  get(key: string): V | undefined {
    const node = this.#nodes.get(key);
    if (!node) return undefined;
    this.#unlink(node);
    this.#append(node);
    return node.value;
  }

  set(key: string, value: V): void {
    this.delete(key);
    const node = { key, value, older: undefined, newer: undefined };
    this.#nodes.set(key, node);
    this.#append(node);
  }

  delete(key: string): void {
    const node = this.#nodes.get(key);
    if (!node) return;
    this.#nodes.delete(key);
    this.#unlink(node);
  }

  #unlink({ older, newer }: ListNode<V>): void {
    if (older) older.newer = newer;
    else this.#oldest = newer;
    if (newer) newer.older = older;
    else this.#newest = older;
  }

  #append(node: ListNode<V>): void {
    node.older = this.#newest;
    node.newer = undefined;
    if (this.#newest) this.#newest.newer = node;
    else this.#oldest = node;
    this.#newest = node;
  }
}
