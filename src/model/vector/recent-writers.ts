import type { OriginId } from '../base/ids.js';

/** At least this many writers are remembered, and at most twice as many. */
const MAX_WRITERS = 2048;

/** The writers whose rows of a version vector changed last. Only a hint: no guarantee depends on it. */
export class RecentWriters {
  /** Oldest first. */
  #writers: Set<OriginId>;
  #last: OriginId | undefined;

  /** @param writers newest first */
  constructor(writers: readonly OriginId[] = []) {
    this.#writers = new Set(writers.toReversed());
  }

  add(writer: OriginId): void {
    if (writer === this.#last) return;
    this.#last = writer;
    this.#writers.delete(writer);
    this.#writers.add(writer);
    if (this.#writers.size > 2 * MAX_WRITERS) this.#writers = new Set([...this.#writers].slice(-MAX_WRITERS));
  }

  /** Up to `count` writers, newest first. */
  newest(count: number): OriginId[] {
    return [...this.#writers].slice(-count).reverse();
  }
}
