import { Claims } from './claims.ts';
import { merge } from './merge.ts';
import { getRow, type Pages, type Write } from './records.ts';
import { CONFLICT, type Resolve } from './types.ts';

/** Applies writes on top of the confirmed rows. The snapshot and the upload are both such a replay. */
export class Replay {
  readonly pages: Pages;
  /** The new value of each written key. `undefined` is a delete. */
  readonly values = new Map<string, unknown>();
  /** The keys that a write has deleted, even if a later one has created them again. */
  readonly deletedKeys = new Set<string>();
  readonly claims = new Claims();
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
  apply(write: Write): boolean {
    const merged = this.#merge(write);
    if (merged) this.#store(write, merged);
    else this.reject(write);
    return merged !== undefined;
  }

  /** Applies a write, without merging it if it has a conflict or `resolve` fails. */
  force(write: Write): void {
    const unmerged = write.changes.map(({ value }) => value);
    try {
      this.#store(write, this.#merge(write) ?? unmerged);
    } catch {
      this.#store(write, unmerged);
    }
  }

  /** Skips a write. Later writes may build on it. */
  reject({ changes }: Write): void {
    for (const change of changes) {
      const current = this.get(change.key);
      this.claims.record(this.claims.mark(change), current, current);
    }
  }

  /** Returns the new value for each change, or `undefined` for a conflict. */
  #merge({ changes }: Write): unknown[] | undefined {
    const merged = changes.map((change) =>
      merge(this.claims.mark(change), this.get(change.key), this.#resolve),
    );
    return merged.includes(CONFLICT) ? undefined : merged;
  }

  #store({ changes }: Write, values: readonly unknown[]): void {
    for (const [i, change] of changes.entries()) {
      this.claims.record(this.claims.mark(change), this.get(change.key), values[i]);
      this.values.set(change.key, values[i]);
      if (values[i] === undefined) this.deletedKeys.add(change.key);
    }
  }
}
