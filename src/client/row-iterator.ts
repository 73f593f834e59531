import type { BufferingIterator } from './async-stream.ts';

const DONE = { done: true, value: undefined } as const;

/** Returns the rows of pages one by one. An async generator would cost several promises for each row. */
export class RowIterator<T> implements BufferingIterator<T> {
  readonly #pages: AsyncIterator<readonly T[]>;
  #rows: readonly T[] = [];
  #next = 0;
  #hasEnded = false;
  /** Overlapping calls of `next` wait for the same page. */
  #loading: Promise<void> | undefined;

  constructor(pages: AsyncIterator<readonly T[]>) {
    this.#pages = pages;
  }

  async next(): Promise<IteratorResult<T>> {
    while (this.#next === this.#rows.length) {
      if (this.#hasEnded) return DONE;
      this.#loading ??= this.#loadPage();
      await this.#loading;
    }
    const value = this.#rows[this.#next] as T;
    this.#next++;
    return { done: false, value };
  }

  async #loadPage(): Promise<void> {
    try {
      const page = await this.#pages.next();
      if (page.done) this.#hasEnded = true;
      if (!this.#hasEnded) this.#replaceRows(page.value as readonly T[]);
    } finally {
      this.#loading = undefined;
    }
  }

  #replaceRows(rows: readonly T[]): void {
    this.#rows = rows;
    this.#next = 0;
  }

  takeBuffered(): readonly T[] {
    const rest = this.#rows.slice(this.#next);
    this.#replaceRows([]);
    return rest;
  }

  async return(): Promise<IteratorResult<T>> {
    this.#hasEnded = true;
    this.#replaceRows([]);
    await this.#pages.return?.();
    return DONE;
  }
}
