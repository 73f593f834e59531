import type { Page } from '../../../contract/types/rows.ts';

/**
 * The maximum number of keys without a visible value, such as deleted keys, that one page may skip. The limit
 * keeps a scan from blocking the event loop.
 */
export const MAX_SKIPPED_CELLS = 4000;

/**
 * Builds one page of a scan. The page ends at the row limit, at the byte limit, or after `maxSkipped`
 * skipped keys.
 */
export class PageBuilder<T> {
  readonly #limit: number;
  readonly #maxBytes: number;
  readonly #maxSkipped: number;
  readonly #rows: T[] = [];
  #bytes = 0;
  #skipped = 0;
  #after: string | undefined;

  constructor(limit: number, maxBytes: number, maxSkipped = MAX_SKIPPED_CELLS) {
    this.#maxSkipped = maxSkipped;
    this.#limit = limit;
    this.#maxBytes = maxBytes;
  }

  /**
   * Adds a row, or returns `false` if the page is full. The first row is always accepted, whatever its size.
   * @param at the position of the row. If the page ends here, the next page starts after this position.
   */
  add(row: T, at: string, bytes: number): boolean {
    const isFull = this.#rows.length > 0 && this.#bytes + bytes > this.#maxBytes;
    if (isFull || this.#rows.length >= this.#limit) return false;
    this.#rows.push(row);
    this.#bytes += bytes;
    this.#after = at;
    return true;
  }

  /** Skips a key that has no visible value. Returns `false` if the page has already skipped too many keys. */
  skip(at: string): boolean {
    if (this.#skipped >= this.#maxSkipped) return false;
    this.#skipped++;
    this.#after = at;
    return true;
  }

  /** The page to return when the scan has reached its end. */
  get lastPage(): Page<T> {
    return { rows: this.#rows };
  }

  /** The page to return when more rows may follow. */
  get partialPage(): Page<T> {
    return this.#after === undefined ? this.lastPage : { rows: this.#rows, after: this.#after };
  }
}
