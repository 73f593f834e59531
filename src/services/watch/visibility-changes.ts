import type { RowChange } from '../../contract/types/watch-and-topic-events.ts';
import type { BucketName } from '../../model/base/ids.ts';

/** The maximum size of the rows returned at once, in characters. */
const MAX_CHARACTERS = 2 ** 16;
/** The approximate size of a row without its key and value. */
const ROW_CHARACTERS = 100;
const BEFORE_FIRST_EPOCH = -1;

/** The part of `EphemeralService` that a feed needs. */
export interface VisibilitySource {
  readonly epoch: number;
  listChanged(bucket: BucketName, epoch: number): string[];
}

/**
 * Finds the ephemeral keys that were hidden or shown, for one feed reader. A cursor cannot record these
 * changes, because they are not writes and differ between peers. A reader that resumes from a cursor
 * therefore receives the current state of every ephemeral key again.
 */
export class VisibilityChanges {
  readonly #source: VisibilitySource;
  readonly #pending = new Set<string>();
  #epoch: number;

  constructor(source: VisibilitySource, isResuming: boolean) {
    this.#source = source;
    this.#epoch = isResuming ? BEFORE_FIRST_EPOCH : source.epoch;
  }

  get hasMore(): boolean {
    return this.#pending.size > 0;
  }

  /** Records that the reader has received every change so far. */
  skip(): void {
    this.#epoch = this.#source.epoch;
  }

  /** Returns the next rows. @param toRow returns the state of a key, or `undefined` to skip the key */
  take(bucket: BucketName, prefix: string, toRow: (key: string) => RowChange | undefined): RowChange[] {
    if (this.#epoch !== this.#source.epoch) {
      for (const key of this.#source.listChanged(bucket, this.#epoch)) {
        if (key.startsWith(prefix)) this.#pending.add(key);
      }
    }
    this.#epoch = this.#source.epoch;
    const rows: RowChange[] = [];
    let left = MAX_CHARACTERS;
    for (const key of this.#pending) {
      if (left <= 0) break;
      const row = toRow(key);
      this.#pending.delete(key);
      if (row) rows.push(row);
      const value = row?.value ?? '';
      left -= ROW_CHARACTERS + key.length + value.length;
    }
    return rows;
  }
}
