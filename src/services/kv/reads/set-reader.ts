import { RumeurError } from '../../../model/base/errors.ts';
import { FairShare } from '../../../model/base/fair-share.ts';
import { type Cell, isPermanent, getCellKey } from '../../../model/cell.ts';
import { compareEntries, type Entry } from '../../../model/entry.ts';
import { toSetMemberKey, splitSetMemberKey } from '../../../model/policies/set.ts';
import { stampMillis } from '../../../model/timestamp.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import { PageBuilder } from './page-builder.ts';
import type { CountSlice } from './running-counts.ts';
import { measureCell, measureRow, toRow } from './rows.ts';
import type { KeySize } from '../../../contract/schemas/kv-replies.ts';
import type { SetMemberRange, Page, Row, ScanRange } from '../../../contract/types/rows.ts';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { MaybePromise } from '../../../plumbing/async/maybe-promise.ts';

/**
 * The maximum total size of a set's members, in bytes of JSON text. The limit applies when a whole set is
 * read as one value, and also to each page of members.
 */
const MAX_SET_BYTES = 8 * 2 ** 20;
/** Separates the set's key from the member in a store key. The key of a set never contains this character. */
const NUL = '\u0000';
/**
 * A suffix for skipping a set in a scan. `key + PAST_SET_MEMBERS` sorts after all members of the set, and before
 * any longer key that starts with `key`.
 */
const PAST_SET_MEMBERS = '\u0001';

/**
 * A listing of sizes visits this many members of each set, and the client asks for the rest. The merge of shards
 * discards rows and reads them again, so a row must be cheap.
 */
const MAX_LISTED_MEMBERS = 32;
/** A page of sizes has this many times fewer sets than plain keys, so that it does not block the event loop. */
const SET_ROW_COST = 8;

const ONLY_PRESENT = { ignoresDeleted: true };

/** Returns the prefix of the store keys of a set's members, or `undefined` if no set can have this key. */
export const findMemberPrefix = (key: string): string | undefined =>
  key.includes(NUL) ? undefined : key + NUL;

/** Returns the stored entries of each key in a range, including tombstones. */
type ReadCells = (bucket: BucketState, range: IndexRange) => Iterable<Cell>;

interface FoundSetMember {
  readonly member: string;
  readonly cell: Cell;
}

/** A long read, written as a generator. It yields wherever it may pause to let the event loop run. */
export type SlicedRead<T> = Generator<undefined, T, undefined>;

/** Reads set buckets. These buckets store each set member under a separate store key. */
export class SetReader {
  readonly #cells: ReadCells;

  constructor(cells: ReadCells) {
    this.#cells = cells;
  }

  /** Yields the stored entries of each member of a set, including removed members. */
  setMemberCells(bucket: BucketState, key: string, after?: string): Generator<FoundSetMember> {
    return this.#scanMembers(bucket, key, after, {});
  }

  *#scanMembers(
    bucket: BucketState,
    key: string,
    after: string | undefined,
    options: Pick<IndexRange, 'ignoresDeleted'>,
  ): Generator<FoundSetMember> {
    const prefix = findMemberPrefix(key);
    if (prefix === undefined) return;
    const range = after === undefined ? { prefix } : { prefix, after: toSetMemberKey(key, after) };
    for (const cell of this.#cells(bucket, { ...range, ...options })) {
      yield { member: getCellKey(cell).slice(prefix.length), cell };
    }
  }

  members(bucket: BucketState, key: string, { after, limit }: SetMemberRange): Page<string> {
    const page = new PageBuilder<string>(limit, MAX_SET_BYTES);
    for (const { member, cell } of this.#scanMembers(bucket, key, after, ONLY_PRESENT)) {
      const hasRoom = cell.some(isPermanent) ? page.add(member, member, member.length) : page.skip(member);
      if (!hasRoom) return page.partialPage;
    }
    return page.lastPage;
  }

  /** Returns whether a set has any member. It may have to skip many removed ones. */
  *has(bucket: BucketState, key: string): SlicedRead<boolean> {
    let page = this.members(bucket, key, { limit: 1 });
    while (page.rows.length === 0 && page.after !== undefined) {
      yield;
      page = this.members(bucket, key, { limit: 1, after: page.after });
    }
    return page.rows.length > 0;
  }

  /** Counts the first non-empty sets of a range. */
  countSets(bucket: BucketState, range: IndexRange): CountSlice {
    const { rows, after } = this.keys(bucket, { ...range, limit: MAX_CELLS_PER_TURN / SET_ROW_COST });
    return { count: rows.length, after };
  }

  /**
   * Lists the non-empty sets as rows without values. A page of results may end while the scan is skipping the
   * removed members of a set. The next page then resumes inside that set, because the set may still have live
   * members.
   */
  keys(bucket: BucketState, requested: ScanRange): Page<Row> {
    const page = new PageBuilder<Row>(requested.limit, requested.maxBytes ?? Infinity);
    if (requested.prefix?.includes(NUL)) return page.lastPage;
    let range = skipPastSet(requested, requested.after);
    for (;;) {
      let first: Entry | undefined;
      for (const cell of this.#cells(bucket, { ...range, ...ONLY_PRESENT })) {
        first = cell.find(isPermanent);
        if (first) break;
        const maySkip = page.skip(getCellKey(cell));
        if (!maySkip) return page.partialPage;
      }
      if (!first) return page.lastPage;
      const { key } = splitSetMemberKey(first.key);
      const hasRoom = page.add(toRow(key, '', first), key, key.length);
      if (!hasRoom) return page.partialPage;
      range = skipPastSet(requested, key);
    }
  }

  sizes(bucket: BucketState, range: ScanRange): Page<KeySize> {
    const page = this.keys(bucket, { ...range, limit: Math.ceil(range.limit / SET_ROW_COST) });
    const rows = page.rows.map(({ key }) => this.measure(bucket, key, undefined, MAX_LISTED_MEMBERS));
    return { ...page, rows };
  }

  /** Measures the members that follow `after`. Removed members count towards `limit`. */
  measure(bucket: BucketState, key: string, after?: string, limit = MAX_CELLS_PER_TURN): KeySize {
    const size = { key, bytes: 0, members: 0 };
    let visited = 0;
    for (const { member, cell } of this.setMemberCells(bucket, key, after)) {
      const live = cell.filter(isPermanent);
      size.bytes += measureCell(live);
      if (live.length > 0) size.members++;
      visited++;
      if (visited === limit) return { ...size, after: member };
    }
    return size;
  }

  /** Like `keys`, but each row has the array of all members as its value. */
  *entries(bucket: BucketState, range: ScanRange): SlicedRead<Page<Row>> {
    const { rows, after } = this.keys(bucket, range);
    const page = new PageBuilder<Row>(range.limit, range.maxBytes ?? Infinity);
    const budget = new TurnBudget();
    for (const { key } of rows) {
      const row = yield* this.#read(bucket, new SetRow(key, range.maxValueBytes), budget);
      if (!row) continue;
      const hasRoom = page.add(row, key, measureRow(row));
      if (!hasRoom) return page.partialPage;
    }
    return after === undefined ? page.lastPage : { ...page.lastPage, after };
  }

  /**
   * Returns `undefined` for an empty set.
   * @throws `TOO_LARGE`
   */
  entry(bucket: BucketState, key: string): SlicedRead<Row | undefined> {
    return this.#read(bucket, new SetRow(key), new TurnBudget());
  }

  *#read(bucket: BucketState, set: SetRow, budget: TurnBudget): SlicedRead<Row | undefined> {
    let after: string | undefined;
    do {
      if (budget.isSpent) {
        yield;
        budget.reset();
      }
      after = this.#collectSetMembers(bucket, set, after, budget);
    } while (after !== undefined);
    return set.row;
  }

  /**
   * Adds members to `set` until `budget` is used up. Returns the member to resume after, or `undefined` if no
   * members remain.
   */
  #collectSetMembers(
    bucket: BucketState,
    set: SetRow,
    after: string | undefined,
    budget: TurnBudget,
  ): string | undefined {
    let last = after;
    for (const { member, cell } of this.#scanMembers(bucket, set.key, after, ONLY_PRESENT)) {
      if (budget.isSpent) return last;
      budget.spend();
      const entry = cell.findLast(isPermanent);
      if (entry) set.add(member, entry);
      if (set.isOmitted) break;
      last = member;
    }
    return undefined;
  }
}

/** Tracks how many more store keys a read may visit before it must yield to the event loop. */
class TurnBudget {
  #left = MAX_CELLS_PER_TURN;

  get isSpent(): boolean {
    return this.#left <= 0;
  }

  spend(): void {
    this.#left--;
  }

  reset(): void {
    this.#left = MAX_CELLS_PER_TURN;
  }
}

/**
 * Narrows a range so that it starts after `after`. If `after` is the key of a set, the range skips all
 * members of that set. If `after` is the store key of one set member, the range starts after that member.
 */
function skipPastSet(range: IndexRange, after: string | undefined): IndexRange {
  if (after === undefined) return range;
  const isInsideSet = after.includes(NUL);
  if (isInsideSet) return { ...range, after };
  const suffix = range.reverse ? NUL : PAST_SET_MEMBERS;
  return { ...range, after: after + suffix };
}

/** Builds the row of a set. Its value is the array of the members in byte order. */
class SetRow {
  readonly key: string;
  readonly #members: string[] = [];
  readonly #maxBytes: number;
  #greatest: Entry | undefined;
  /** The opening bracket, and each element with the comma or bracket that follows it. */
  #bytes = 1;

  constructor(key: string, maxBytes = Infinity) {
    this.key = key;
    this.#maxBytes = maxBytes;
  }

  get isOmitted(): boolean {
    return this.#bytes > this.#maxBytes;
  }

  /** @throws `TOO_LARGE` */
  add(member: string, entry: Entry): void {
    const text = JSON.stringify(member);
    this.#members.push(text);
    this.#bytes += text.length + 1;
    if (this.#bytes > MAX_SET_BYTES && !this.isOmitted) {
      const message = `the set '${this.key}' has more than ${MAX_SET_BYTES} bytes of members`;
      throw new RumeurError('TOO_LARGE', message, { hint: 'read it in pages with smembers' });
    }
    if (!this.#greatest || compareEntries(entry, this.#greatest) > 0) this.#greatest = entry;
  }

  /** `undefined` for an empty set. */
  get row(): Row | undefined {
    if (!this.#greatest) return undefined;
    const writtenAt = stampMillis(this.#greatest.stamp);
    if (this.isOmitted) {
      return { ...toRow(this.key, '', this.#greatest), writtenAt, omitted: this.#bytes };
    }
    return { ...toRow(this.key, `[${this.#members.join(',')}]`, this.#greatest), writtenAt };
  }
}

/**
 * The maximum number of long reads that may be in progress at once. Each read may use about 8 MiB of memory.
 */
const MAX_SLICED_READS = 16;

/** The number of store keys that a long read visits before it yields to the event loop. */
export const MAX_CELLS_PER_TURN = 4000;

/** Runs long reads in short steps, so that they do not block the event loop. */
export class SlicedReadRunner {
  readonly #running = new FairShare(MAX_SLICED_READS);

  /**
   * Runs `work`, and pauses it at each yield. The store may change during a pause. Work that never yields
   * completes synchronously.
   * @param callerId a caller that may use only its share of the limit
   * @throws `OVERLOADED`
   */
  run<T>(work: Generator<undefined, T, undefined>, callerId?: string): MaybePromise<T> {
    const first = work.next();
    if (first.done) return first.value;
    if (this.#running.hasRoom(callerId, 1)) return this.#resume(work, callerId);
    // Runs the `finally` blocks of the generator.
    work.return(undefined as T);
    throw new RumeurError(
      'OVERLOADED',
      `too many concurrent reads of very large sets: the limit is ${MAX_SLICED_READS}`,
      { hint: 'wait for a read to finish, or read the set in pages with smembers' },
    );
  }

  async #resume<T>(work: Generator<undefined, T, undefined>, callerId: string | undefined): Promise<T> {
    this.#running.charge(callerId, 1);
    try {
      for (;;) {
        await nextTurn();
        const step = work.next();
        if (step.done) return step.value;
      }
    } finally {
      this.#running.charge(callerId, -1);
    }
  }
}
