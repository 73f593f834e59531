import { Buffer } from 'node:buffer';
import { RumeurError } from '../../../model/base/errors.js';
import { type Cell, isLive, getCellKey } from '../../../model/cell.js';
import { compareEntries, type Entry } from '../../../model/entry.js';
import { memberKey, splitMemberKey } from '../../../model/policies/set.js';
import type { BucketState } from '../../../replica/core/bucket-state.js';
import type { IndexRange } from '../../../model/key-range.js';
import { PageBuilder } from './page-builder.js';
import { toRow } from './rows.js';
import type { MemberRange, Page, Row, ScanRange } from '../../../contract/types/rows.js';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { MaybePromise } from '../../../contract/maybe-promise.js';

/** The members of a set that are shown as one value, or on one page: bytes of their JSON text. */
const MAX_SET_BYTES = 8 * 2 ** 20;
/** Stands between key and member in the store's keys; no key of a bucket of sets holds it. */
const NUL = '\u0000';
/** Above everything that begins with a key and NUL, and below everything else that begins with the key. */
const PAST_MEMBERS = '\u0001';

/** The cells of a range, dead ones too. */
type ReadCells = (bucket: BucketState, range: IndexRange) => Iterable<Cell>;

interface FoundMember {
  readonly member: string;
  readonly cell: Cell;
}

/** A read that yields where it may be held, so that other work gets its turn. */
export type SlicedRead<T> = Generator<undefined, T, undefined>;

/** Reads buckets of sets, in which each member is a cell of its own. */
export class SetReader {
  readonly #cells: ReadCells;

  constructor(cells: ReadCells) {
    this.#cells = cells;
  }

  /** The cells of a set's members, dead ones too. */
  *memberCells(bucket: BucketState, key: string, after?: string): Generator<FoundMember> {
    if (key.includes(NUL)) return;
    const range = { prefix: key + NUL, ...(after === undefined ? {} : { after: memberKey(key, after) }) };
    for (const cell of this.#cells(bucket, range))
      yield { member: splitMemberKey(getCellKey(cell)).member, cell };
  }

  members(bucket: BucketState, key: string, { after, limit }: MemberRange): Page<string> {
    const page = new PageBuilder<string>(limit, MAX_SET_BYTES);
    for (const { member, cell } of this.memberCells(bucket, key, after)) {
      const goesOn = cell.some(isLive) ? page.add(member, member, member.length) : page.skip(member);
      if (!goesOn) return page.partialPage;
    }
    return page.lastPage;
  }

  /**
   * The sets that have members, as rows without values. Where a page ends among the removed members of a set, it goes on
   * after the store's key of the last one: the set may yet have others.
   */
  keys(bucket: BucketState, wanted: ScanRange): Page<Row> {
    const page = new PageBuilder<Row>(wanted.limit, wanted.maxBytes ?? Infinity);
    if (wanted.prefix?.includes(NUL) === true) return page.lastPage;
    for (let range = skipPastSet(wanted, wanted.after); ;) {
      let first: Entry | undefined;
      for (const cell of this.#cells(bucket, range)) {
        first = cell.find(isLive);
        if (first) break;
        if (!page.skip(getCellKey(cell))) return page.partialPage;
      }
      if (!first) return page.lastPage;
      const { key } = splitMemberKey(first.key);
      if (!page.add(toRow(key, '', first), key, key.length)) return page.partialPage;
      range = skipPastSet(wanted, key);
    }
  }

  /** The same with values, each the array of all members. */
  *entries(bucket: BucketState, range: ScanRange): SlicedRead<Page<Row>> {
    const { rows, after } = this.keys(bucket, range);
    const page = new PageBuilder<Row>(range.limit, range.maxBytes ?? Infinity);
    const pace = new TurnBudget();
    for (const { key } of rows) {
      const row = yield* this.#read(bucket, new SetRow(key, range.maxValueBytes), pace);
      if (row && !page.add(row, key, Buffer.byteLength(key) + Buffer.byteLength(row.value)))
        return page.partialPage;
    }
    return after === undefined ? page.lastPage : { ...page.lastPage, after };
  }

  /** `undefined` for a set without members. @throws `VALUE_TOO_LARGE` */
  entry(bucket: BucketState, key: string): SlicedRead<Row | undefined> {
    return this.#read(bucket, new SetRow(key), new TurnBudget());
  }

  *#read(bucket: BucketState, set: SetRow, pace: TurnBudget): SlicedRead<Row | undefined> {
    let after: string | undefined;
    do {
      if (pace.isSpent) {
        yield;
        pace.reset();
      }
      after = this.#collectMembers(bucket, set, after, pace);
    } while (after !== undefined);
    return set.row;
  }

  /** Adds members as far as the pace allows; returns the one to go on after, `undefined` at the end. */
  #collectMembers(
    bucket: BucketState,
    set: SetRow,
    after: string | undefined,
    pace: TurnBudget,
  ): string | undefined {
    let last = after;
    for (const { member, cell } of this.memberCells(bucket, set.key, after)) {
      if (pace.isSpent) return last;
      pace.spend();
      const entry = cell.findLast(isLive);
      if (entry) set.add(member, entry);
      if (set.isOmitted) break;
      last = member;
    }
    return undefined;
  }
}

/** How many cells may still be looked at in this turn of the event loop. */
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

/** What of a range comes after all members of the set `after`; with a member of it, after that one. */
function skipPastSet(range: IndexRange, after: string | undefined): IndexRange {
  if (after === undefined || after.includes(NUL)) return after === undefined ? range : { ...range, after };
  return { ...range, after: after + (range.reverse === true ? NUL : PAST_MEMBERS) };
}

/** A set as one value: the array of its members, in the order of their bytes. */
class SetRow {
  readonly key: string;
  readonly #members: string[] = [];
  readonly #maxBytes: number;
  #greatest: Entry | undefined;
  #bytes = 1;

  constructor(key: string, mostBytes = Infinity) {
    this.key = key;
    this.#maxBytes = mostBytes;
  }

  get isOmitted(): boolean {
    return this.#bytes > this.#maxBytes;
  }

  /** @throws `VALUE_TOO_LARGE` */
  add(member: string, entry: Entry): void {
    const text = JSON.stringify(member);
    this.#members.push(text);
    this.#bytes += text.length + 1;
    if (this.#bytes > MAX_SET_BYTES && !this.isOmitted) {
      const message = `the set '${this.key}' has more than ${MAX_SET_BYTES} bytes of members`;
      throw new RumeurError('VALUE_TOO_LARGE', message, { hint: 'read it in pages with smembers' });
    }
    if (!this.#greatest || compareEntries(entry, this.#greatest) > 0) this.#greatest = entry;
  }

  /** `undefined` without members. */
  get row(): Row | undefined {
    if (this.isOmitted)
      return this.#greatest && { ...toRow(this.key, '', this.#greatest), omitted: this.#bytes };
    return this.#greatest && toRow(this.key, `[${this.#members.join(',')}]`, this.#greatest);
  }
}

/** Reads under way that take several turns; each may hold some 8 MiB. */
const MAX_SLICED_READS = 16;

/** Cells that a slow read looks at in one turn of the event loop. */
export const MAX_CELLS_PER_TURN = 4000;

/** Lets reads that would hold up the event loop go on in later turns. */
export class SlicedReadRunner {
  #running = 0;

  /**
   * Runs `work`, and pauses it at each yield. The store may change during a pause. Work that never yields
   * completes synchronously.
   * @throws `OVERLOADED`
   */
  run<T>(work: Generator<undefined, T, undefined>): MaybePromise<T> {
    const first = work.next();
    if (first.done === true) return first.value;
    if (this.#running < MAX_SLICED_READS) return this.#resume(work);
    // Runs the `finally` blocks of the generator.
    work.return(undefined as T);
    throw new RumeurError(
      'OVERLOADED',
      `${MAX_SLICED_READS} reads of very large sets are under way, which is the limit`,
      { hint: 'wait for some of them; smembers reads a set in pages' },
    );
  }

  async #resume<T>(work: Generator<undefined, T, undefined>): Promise<T> {
    this.#running++;
    try {
      for (;;) {
        await nextTurn();
        const step = work.next();
        if (step.done === true) return step.value;
      }
    } finally {
      this.#running--;
    }
  }
}
