import { merge } from './merge.js';
import { getRow, type Pages, type Write } from './records.js';
import { CONFLICT, type Resolve } from './types.js';

/** Applies writes on top of the confirmed rows. The snapshot and the upload are both such a replay. */
export class Replay {
  readonly pages: Pages;
  /** The new value of each written key. `undefined` is a delete. */
  readonly values = new Map<string, unknown>();
  readonly #resolve: Resolve;

  constructor(pages: Pages, resolve: Resolve) {
    this.pages = pages;
    this.#resolve = resolve;
  }

  get(key: string): unknown {
    return this.values.has(key) ? this.values.get(key) : getRow(this.pages, key)?.value;
  }

  /**
   * Applies all changes of a write, or none.
   * @returns false if the write has a conflict
   * @throws the error of `merge`
   */
  apply({ changes }: Write): boolean {
    const merged = changes.map((change) => merge(change, this.get(change.key), this.#resolve));
    if (merged.includes(CONFLICT)) return false;
    for (const [i, { key }] of changes.entries()) this.values.set(key, merged[i]);
    return true;
  }

  /** Applies a write without merging it. */
  overwrite({ changes }: Write): void {
    for (const { key, value } of changes) this.values.set(key, value);
  }
}
