import { toSetMemberKey } from '../../model/policies/set.ts';
import type { Removal } from '../../model/removal.ts';
import type { RowChange } from '../../contract/types/watch-and-topic-events.ts';
import { measureChange } from './row-change.ts';
import type { Watcher } from './watchers.ts';
import type { ReaderKind } from './cursor-codec.ts';

/** The maximum number of removals buffered per reader. The reader finds further ones by a scan. */
const MAX_BUFFERED_REMOVALS = 20_000;
/**
 * The maximum number of changed keys tracked per reader. If more keys change, the reader scans all new writes
 * instead.
 */
const MAX_DIRTY_KEYS = 100;
/** The maximum size of the changes buffered per watch. A watch that is further behind reads the feed. */
const MAX_ROW_CHARACTERS = 2 ** 21;

/** Adds a watcher for the keys of a feed. Returns a function that removes it. */
export type StartWatch = (watcher: Omit<Watcher, 'prefix'>) => () => void;

/** The changes to the keys that a feed reader follows, buffered between two reads. */
export interface BufferedChanges {
  /** The values that have expired, or that repair has removed. A scan for new writes does not find them. */
  readonly removals: readonly Removal[];
  /** Whether `removals` may be incomplete, because the watcher has just started or the buffer was full. */
  readonly hasGap: boolean;
  /** The store keys of all changes. Absent at the first read, or if too many keys have changed. */
  readonly keys?: ReadonlySet<string> | undefined;
  /** All changes in order, only for a watch. Absent at the first read, or if they were too large. */
  readonly rows?: readonly RowChange[] | undefined;
}

export const toStoreKey = (row: RowChange): string =>
  row.member ? toSetMemberKey(row.key, row.member.name) : row.key;

/** Buffers changes between the reads of a change feed. The owner must close it. */
export class ChangeBuffer {
  /** Set when the reader needs a newer cursor, even if none of its keys has changed. The feed resets it. */
  isCursorStale = false;
  readonly #watch: StartWatch;
  readonly #removals: Removal[] = [];
  #keys: Set<string> | undefined;
  #rows: RowChange[] | undefined;
  #rowCharacters = 0;
  #stop: (() => void) | undefined;

  constructor(watch: StartWatch) {
    this.#watch = watch;
  }

  /**
   * Returns the changes since the previous call. The first call starts the watcher.
   * @param readerKind for a `watch`, the next call also returns `rows`
   */
  take(readerKind: ReaderKind['kind'] = 'feed'): BufferedChanges {
    const isStarting = this.#stop === undefined;
    const hasGap = isStarting || this.#removals.length === MAX_BUFFERED_REMOVALS;
    this.#stop ??= this.#watch({
      listener: (row, removal) => this.#record(row, removal),
      onEnd: this.close,
      onStaleCursor: () => {
        this.isCursorStale = true;
      },
    });
    const buffered = { removals: this.#removals.splice(0), hasGap, keys: this.#keys, rows: this.#rows };
    this.#keys = new Set();
    this.#rows = readerKind === 'watch' ? [] : undefined;
    this.#rowCharacters = 0;
    return buffered;
  }

  #record(row: RowChange, removal: Removal | undefined): void {
    if (this.#keys?.size === MAX_DIRTY_KEYS) this.#keys = undefined;
    this.#keys?.add(toStoreKey(row));
    if (removal && this.#removals.length < MAX_BUFFERED_REMOVALS) this.#removals.push(removal);
    if (!this.#rows) return;
    this.#rows.push(row);
    this.#rowCharacters += measureChange(row);
    if (this.#rowCharacters > MAX_ROW_CHARACTERS) this.#rows = undefined;
  }

  readonly close = (): void => {
    this.#stop?.();
    this.#stop = undefined;
    this.#keys = undefined;
    this.#rows = undefined;
  };
}
