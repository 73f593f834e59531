/** Keeps the largest of the items that it is offered. Among items of equal size, the earlier ones stay. */
export class LargestItems<T extends { readonly bytes: number }> {
  /** The largest comes first. */
  readonly items: T[] = [];
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  offer(item: T): void {
    const position = this.items.findLastIndex(({ bytes }) => bytes >= item.bytes) + 1;
    if (position >= this.#limit) return;
    this.items.splice(position, 0, item);
    if (this.items.length > this.#limit) this.items.pop();
  }
}
