import { setImmediate as nextTurn } from 'node:timers/promises';
import { type IndexRange, isInRange } from '../../../model/base/key-range.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { type Cell, getCellKey } from '../../../model/cell.ts';
import type { MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import type { ChangeList } from '../../../replica/core/inputs-and-effects.ts';

/** The number of store keys that a count visits before it yields to the event loop. */
const MAX_COUNTED_PER_TURN = 4_000;

/** The result of one step of a count. */
export interface CountSlice {
  readonly count: number;
  /** Where the next slice starts; absent in the last one. */
  readonly after?: string | undefined;
}

export interface CountTask {
  readonly bucket: BucketName;
  /** The store keys to visit, in ascending order. */
  readonly range: IndexRange;
  /** Counts the first keys of `rest`, which is the end of `range`. */
  countSlice(rest: IndexRange): CountSlice;
  /**
   * Whether a cell adds one to the count. The answer must not change with time. Without this function, each key
   * counts as it is when a slice reaches it.
   */
  readonly isCounted?: (cell: Cell) => boolean;
}

interface RunningCount {
  readonly task: CountTask;
  rest: IndexRange;
  total: number;
}

/** Counts those of the first `maxVisited` cells that pass a test. */
export function countCells(
  cells: Iterable<Cell>,
  isCounted: (cell: Cell) => boolean,
  maxVisited = MAX_COUNTED_PER_TURN,
): CountSlice {
  let count = 0;
  let visited = 0;
  for (const cell of cells) {
    if (isCounted(cell)) count++;
    visited++;
    if (visited === maxVisited) return { count, after: getCellKey(cell) };
  }
  return { count };
}

/**
 * Runs counts in slices, so that a large one does not block the event loop. A count describes the store at its
 * start: it subtracts the effect of each later write to a key that it has yet to visit. That needs no copy of the
 * key, so the number of counts has no limit of its own. Call `recordChanges` after each commit.
 */
export class RunningCounts {
  readonly #running = new Set<RunningCount>();
  /** Resolves in the last turn of the event loop that a count has reserved. */
  #lastTurn: Promise<void> = Promise.resolve();

  /** A count of one slice returns synchronously. */
  run(task: CountTask): MaybePromise<number> {
    const { count, after } = task.countSlice(task.range);
    if (after === undefined) return count;
    return this.#finish({ task, rest: { ...task.range, after }, total: count });
  }

  async #finish(running: RunningCount): Promise<number> {
    this.#running.add(running);
    try {
      for (;;) {
        // Each slice gets a turn of its own, so that the work of several counts does not add up.
        this.#lastTurn = this.#lastTurn.then(() => nextTurn());
        await this.#lastTurn;
        const { count, after } = running.task.countSlice(running.rest);
        running.total += count;
        if (after === undefined) return running.total;
        running.rest = { ...running.rest, after };
      }
    } finally {
      this.#running.delete(running);
    }
  }

  recordChanges(list: ChangeList): void {
    for (const running of this.#running) {
      const { bucket, isCounted } = running.task;
      if (bucket !== list.bucket || !isCounted) continue;
      for (const { entry, before, cell } of list.changes) {
        if (!isInRange(running.rest, entry.key)) continue;
        running.total += Number(isCounted(before)) - Number(isCounted(cell));
      }
    }
  }
}
