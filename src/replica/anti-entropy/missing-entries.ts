import TinyQueue from 'tinyqueue';
import type { WriterId } from '../../model/base/ids.ts';
import { atMost, highest, type Intervals, subtract } from '../../model/base/intervals.ts';
import { compareWrites, type Entry } from '../../model/entry.ts';
import type { Policy } from '../../model/policies/policy.ts';
import type { Stamp } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { DotOrder, StoreView } from '../state/store-interface.ts';

/** The next entry of one writer, and the entries that follow it. */
interface WriterCursor {
  readonly row: Entry;
  readonly rest: Iterator<Entry>;
}

/** A writer whose entries have not been read. None of them precedes `bound` in scan order. */
interface WaitingWriter {
  readonly writerId: WriterId;
  readonly bound: Stamp;
}

// All scans share these functions, so that V8 can keep its optimised code for the heaps.
const COMPARE_WAITING: Record<DotOrder, (a: WaitingWriter, b: WaitingWriter) => number> = {
  falling: (a, b) => (a.bound > b.bound ? -1 : 1),
  rising: (a, b) => (a.bound < b.bound ? -1 : 1),
};
const COMPARE_CURSORS: Record<DotOrder, (a: WriterCursor, b: WriterCursor) => number> = {
  falling: (a, b) => compareWrites(b.row, a.row),
  rising: (a, b) => compareWrites(a.row, b.row),
};

type Scanned = Pick<BucketState, 'name' | 'vector'> & { readonly policy: Pick<Policy, 'superseder'> };

/**
 * Finds the current entries of a bucket whose versions are not in `covered`. If `beyond` has a sequence number
 * for a writer, only that writer's entries below that number count.
 *
 * A write is yielded before the writes that it supersedes. The order is therefore newest first, except under
 * `fww`, where it is oldest first (rule "oldest first"). A heap merges one cursor per writer id. The result
 * is fully sorted, because a writer's timestamps never decrease as its sequence numbers increase.
 *
 * Each scan sees the current store. It visits only the writers that it reaches, those that
 * the previous scan left unfinished, and those with new entries, so its cost does not grow with past writers.
 */
export class MissingEntries {
  readonly #view: StoreView;
  readonly #bucket: Scanned;
  readonly #covered: VersionVector;
  readonly #beyond: ReadonlyMap<WriterId, number> | undefined;
  readonly #order: DotOrder;
  readonly #waiting: TinyQueue<WaitingWriter>;
  readonly #cursors: TinyQueue<WriterCursor>;
  /** The writers that the current scan has opened. A writer with new entries may be waiting twice. */
  readonly #opened = new Set<WriterId>();
  /** The writers whose cursors were open when the previous scan stopped. */
  readonly #unfinished: WriterId[] = [];
  /** The store's position during the previous scan. */
  #position: number | undefined;

  constructor(
    view: StoreView,
    bucket: Scanned,
    covered: VersionVector,
    beyond?: ReadonlyMap<WriterId, number>,
  ) {
    this.#view = view;
    this.#bucket = bucket;
    this.#covered = covered;
    this.#beyond = beyond;
    this.#order = bucket.policy.superseder === 'newer' ? 'falling' : 'rising';
    this.#waiting = new TinyQueue([], COMPARE_WAITING[this.#order]);
    this.#cursors = new TinyQueue([], COMPARE_CURSORS[this.#order]);
  }

  /**
   * Yields the missing entries. Before it scans again, the caller must add each yielded entry to `covered` or
   * `beyond`, except the entry at which it stopped.
   */
  *scan(): Generator<Entry, void, undefined> {
    try {
      this.#enqueueChangedWriters();
      for (let next = this.#findNext(); next; next = this.#findNext()) {
        yield next.row;
        this.#cursors.pop();
        this.#advance(next.rest);
      }
    } finally {
      this.#closeCursors();
    }
  }

  #enqueueChangedWriters(): void {
    const view = this.#view;
    const { name, vector } = this.#bucket;
    const unfinished = this.#unfinished.splice(0);
    if (this.#position === undefined || !view.listWritersSince) {
      vector.minus(this.#covered).forEach((_, writerId) => this.#enqueue(writerId));
    } else {
      for (const writerId of unfinished) this.#enqueue(writerId);
      for (const writerId of view.listWritersSince(name, this.#position)) this.#enqueue(writerId);
    }
    this.#position = view.position;
  }

  /** Opening a cursor reads the disk, so a writer waits until the scan reaches its timestamps. */
  #enqueue(writerId: WriterId): void {
    if (!this.#view.getStampRange) return this.#open(writerId);
    const range = this.#view.getStampRange(this.#bucket.name, writerId);
    if (!range) return;
    const bound = this.#order === 'falling' ? range.newest : range.oldest;
    this.#waiting.push({ writerId, bound });
  }

  /** Opens each waiting writer that may have the next entry, and returns the cursor that has it. */
  #findNext(): WriterCursor | undefined {
    for (let waiting = this.#waiting.peek(); waiting; waiting = this.#waiting.peek()) {
      const first = this.#cursors.peek();
      if (first && this.#precedes(first.row.stamp, waiting.bound)) break;
      this.#waiting.pop();
      this.#open(waiting.writerId);
    }
    return this.#cursors.peek();
  }

  #open(writerId: WriterId): void {
    if (this.#opened.has(writerId)) return;
    this.#opened.add(writerId);
    const missing = subtract(this.#bucket.vector.get(writerId), this.#covered.get(writerId));
    const gaps = takeBelow(missing, this.#beyond?.get(writerId));
    // Most writers have one gap, which needs no generator.
    const rows =
      gaps.length === 2
        ? this.#view.dots(this.#bucket.name, writerId, gaps[0] as number, highest(gaps), this.#order)
        : readRows(this.#view, this.#bucket, writerId, gaps, this.#order);
    this.#advance(rows[Symbol.iterator]());
  }

  #advance(rest: Iterator<Entry>): void {
    const step = rest.next();
    if (!step.done) this.#cursors.push({ row: step.value, rest });
  }

  #closeCursors(): void {
    for (let cursor = this.#cursors.pop(); cursor; cursor = this.#cursors.pop()) {
      this.#unfinished.push(cursor.row.writerId);
      cursor.rest.return?.();
    }
    this.#opened.clear();
  }

  #precedes(a: Stamp, b: Stamp): boolean {
    return this.#order === 'falling' ? a > b : a < b;
  }
}

const takeBelow = (set: Intervals, limit: number | undefined): Intervals =>
  limit === undefined ? set : atMost(set, limit - 1);

function* readRows(
  view: StoreView,
  bucket: Scanned,
  writerId: WriterId,
  gaps: Intervals,
  order: DotOrder,
): Iterable<Entry> {
  // `gaps` is a flat list of inclusive bounds: lo, hi, lo, hi and so on.
  for (let i = 0; i < gaps.length; i += 2) {
    const at = order === 'rising' ? i : gaps.length - 2 - i;
    const lo = gaps[at] as number;
    const hi = gaps[at + 1] as number;
    yield* view.dots(bucket.name, writerId, lo, hi, order);
  }
}
