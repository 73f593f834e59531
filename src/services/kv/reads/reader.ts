import { Buffer } from 'node:buffer';
import { compareUtf8 } from '../../../model/base/bytes.js';
import { MAX_PAGE_BYTES } from '../../../contract/limits.js';
import { RumeurError } from '../../../model/base/errors.js';
import { type Cell, getCellKey } from '../../../model/cell.js';
import type { Entry } from '../../../model/entry.js';
import { excludeIdempotencyRecords, toRecordId } from '../../../model/idempotency.js';
import { type WallClock, findLastExpiry, filterVisible } from '../../../model/ttl.js';
import { contextToText, buildReadContext } from '../../../model/policies/causal-context.js';
import { parseSetMembers } from '../../../model/policies/leader.js';
import type { BucketState } from '../../../replica/core/bucket-state.js';
import type { CellUpdate } from '../../../replica/core/inputs-and-effects.js';
import type { StoreView } from '../../../replica/state/store-interface.js';
import {
  addTags,
  formatWriteId,
  measureOversizedValue,
  measureTags,
  readVisibleValue,
  toRow,
  type VisibleValue,
} from './rows.js';
import { PageBuilder } from './page-builder.js';
import type { MemberRange, Page, Row, ScanRange, Siblings } from '../../../contract/types/rows.js';
import { type MaybePromise, andThen } from '../../../contract/maybe-promise.js';
import { SetReader, type SlicedRead, SlicedReadRunner } from './set-reader.js';
import { SnapshotView } from '../snapshots/snapshot-view.js';
import type { Policy } from '../../../model/policies/policy.js';

/** `readMany` pauses for other work after it has read this many bytes of sets. */
const MAX_SET_BYTES_PER_TURN = 16 * 1024;

type FindError = () => RumeurError | undefined;

/** Reads the store in the words of each bucket's policy. */
export class Reader {
  readonly #view: StoreView;
  readonly #sets = new SetReader((bucket, range) =>
    this.#getView().cells(bucket.name, excludeIdempotencyRecords(range)),
  );
  readonly #slicedReads = new SlicedReadRunner();
  /** The bucket of each copy-on-write view that a read of a large set is using. */
  readonly #frozen = new Map<SnapshotView, string>();
  readonly #now: WallClock;
  readonly #findReadError: FindError;
  readonly #findIncompleteError: FindError;

  /**
   * @param now what the time is, milliseconds since 1970
   * @param over why the view must not be read any more; @param lacks why what is not there may come back in a moment
   */
  constructor(
    view: StoreView,
    now: WallClock,
    over: FindError = () => undefined,
    lacks: FindError = () => undefined,
  ) {
    this.#view = view;
    this.#now = now;
    this.#findReadError = over;
    this.#findIncompleteError = lacks;
  }

  /** All that this peer has, for who reads it in this turn. @throws while a part of it is missing */
  completeView(): StoreView {
    return this.#checkComplete().#getView();
  }

  /** What stands under a key of the store. */
  cell({ name, policy }: BucketState, key: string): Cell {
    return policy.isReserved?.(key) === true ? [] : this.#getView().get(name, key);
  }

  /** Returns the idempotency records of a key. */
  readRecords({ name }: BucketState, idempotencyKey: string): Entry[] {
    return [...this.#getView().cells(name, { prefix: toRecordId(idempotencyKey) })].flat();
  }

  read(bucket: BucketState, key: string): MaybePromise<string | undefined> {
    if (bucket.policy.storesMembers) return andThen(this.#readSet(bucket, key), (row) => row?.value);
    return this.#readVisible(bucket, key)?.value;
  }

  /** @throws `BATCH_TOO_LARGE` if the values have more than `MAX_PAGE_BYTES`; the rest is not read then */
  async readMany(bucket: BucketState, keys: readonly string[]): Promise<(string | undefined)[]> {
    let size = 0;
    const count = (text: string | undefined): string | undefined => {
      if ((size += Buffer.byteLength(text ?? '')) <= MAX_PAGE_BYTES) return text;
      throw new RumeurError('BATCH_TOO_LARGE', `the values have more than ${MAX_PAGE_BYTES} bytes together`, {
        hint: 'read fewer keys at once',
      });
    };
    if (!bucket.policy.storesMembers) return keys.map((key) => count(this.#readVisible(bucket, key)?.value));
    function* readSets(sets: SetReader): SlicedRead<(string | undefined)[]> {
      const values: (string | undefined)[] = [];
      let sizeAtPause = 0;
      for (const key of keys) {
        if (size - sizeAtPause > MAX_SET_BYTES_PER_TURN) {
          sizeAtPause = size;
          yield;
        }
        values.push(count((yield* sets.entry(bucket, key))?.value));
      }
      return values;
    }
    return this.#checkComplete().#slicedReads.run(this.#readAtOneMoment(bucket, readSets));
  }

  /** A value with its version and timestamp. */
  entry(bucket: BucketState, key: string): MaybePromise<Row | undefined> {
    if (bucket.policy.storesMembers) return this.#readSet(bucket, key);
    const visible = this.#readVisible(bucket, key);
    return visible && addTags(toVisibleRow(key, visible), visible.entry);
  }

  #readSet(bucket: BucketState, key: string): MaybePromise<Row | undefined> {
    return this.#checkComplete().#slicedReads.run(
      this.#readAtOneMoment(bucket, (sets) => sets.entry(bucket, key)),
    );
  }

  /**
   * A read that takes several turns continues in a copy-on-write view, so that it never shows a partial
   * batch.
   */
  *#readAtOneMoment<T>(bucket: BucketState, read: (sets: SetReader) => SlicedRead<T>): SlicedRead<T> {
    let frozen: SnapshotView | undefined = undefined;
    const work = read(new SetReader(({ name }, range) => (frozen ?? this.#getView()).cells(name, range)));
    const first = work.next();
    if (first.done === true) return first.value;
    frozen = new SnapshotView(() => this.#getView());
    this.#frozen.set(frozen, bucket.name);
    try {
      yield;
      return yield* work;
    } finally {
      this.#frozen.delete(frozen);
    }
  }

  /** Must be called for each change after its commit. */
  recordChange(change: CellUpdate): void {
    if (this.#frozen.size === 0) return;
    for (const [view, bucket] of this.#frozen) if (bucket === change.bucket) view.recordChange(change);
  }

  #readVisible(bucket: BucketState, key: string): VisibleValue | undefined {
    const { policy } = bucket;
    const visible = readVisibleValue(policy, this.cell(bucket, key), this.#now);
    // Whoever is told that there is nothing may write a default, over what is back a moment later.
    if (!visible || policy.aggregate) this.#checkComplete();
    return visible;
  }

  /** @throws while a part of what this peer has is missing */
  #checkComplete(): this {
    const error = this.#findIncompleteError();
    if (error) throw error;
    return this;
  }

  /** Of a bucket with the policy `siblings`. */
  siblings(bucket: BucketState, key: string): Siblings {
    const cell = this.#checkComplete().cell(bucket, key);
    const values = cell.flatMap((entry) =>
      entry.value ? [{ value: entry.value, ...formatWriteId(entry) }] : [],
    );
    return { values, context: encodeReadContext(bucket, cell) };
  }

  /** Of a bucket with the policy `set` or `leader`. */
  members(bucket: BucketState, key: string, range: MemberRange): Page<string> {
    if (bucket.policy.storesMembers) return this.#checkComplete().#sets.members(bucket, key, range);
    const { after, limit } = range;
    const page = new PageBuilder<string>(limit, Infinity);
    // Any array of strings may have been set there.
    for (const member of new Set(
      parseSetMembers(key, this.#readVisible(bucket, key)?.value).sort(compareUtf8),
    ))
      if ((after === undefined || compareUtf8(member, after) > 0) && !page.add(member, member, 0))
        return page.partialPage;
    return page.lastPage;
  }

  /** The cells of a set's members, dead ones too. */
  memberCells(bucket: BucketState, key: string, after?: string): Iterable<{ member: string; cell: Cell }> {
    return this.#sets.memberCells(bucket, key, after);
  }

  scan(bucket: BucketState, range: ScanRange): MaybePromise<Page<Row>> {
    this.#checkComplete();
    const { firstKey, storesMembers } = bucket.policy;
    if ((range.from ?? '') < firstKey) return this.#scanValues(bucket, { ...range, from: firstKey });
    if (!storesMembers || range.conflicts === true) return this.#scanValues(bucket, range);
    return range.keysOnly === true
      ? this.#sets.keys(bucket, range)
      : this.#slicedReads.run(this.#readAtOneMoment(bucket, (sets) => sets.entries(bucket, range)));
  }

  #scanValues(bucket: BucketState, range: ScanRange): Page<Row> {
    const page = new PageBuilder<Row>(range.limit, range.maxBytes ?? Infinity);
    for (const cell of this.#cells(bucket, range)) {
      const [key, row] = [getCellKey(cell), this.#buildRow(bucket.policy, cell, range)];
      const goesOn = row
        ? page.add(row, key, Buffer.byteLength(key) + Buffer.byteLength(row.value) + measureTags(row))
        : page.skip(key);
      if (!goesOn) return page.partialPage;
    }
    return page.lastPage;
  }

  #cells({ name, conflicts }: BucketState, range: ScanRange): Iterable<Cell> {
    const view = this.#getView();
    if (range.conflicts !== true) return view.cells(name, excludeIdempotencyRecords(range));
    return conflicts?.cells(range, (key) => view.get(name, key)) ?? [];
  }

  /** Values lie on the disk: none is read that is not wanted. */
  #buildRow(policy: Policy, cell: Cell, range: ScanRange): Row | undefined {
    const { keysOnly = false, withExpired = false, maxValueBytes } = range;
    if (keysOnly || maxValueBytes !== undefined) {
      const named = readVisibleMetadata(policy, cell, keysOnly && withExpired ? () => -Infinity : this.#now);
      if (!named || keysOnly) return named && toVisibleRow(getCellKey(cell), named);
      const omitted = measureOversizedValue(policy, named.entry, maxValueBytes);
      if (omitted !== undefined)
        return addTags({ ...toVisibleRow(getCellKey(cell), named), omitted }, named.entry);
    }
    const visible = readVisibleValue(policy, cell, this.#now);
    return visible && addTags(toVisibleRow(getCellKey(cell), visible), visible.entry);
  }

  /** The view, asked for in each turn in which it is read: it may have been closed since the last one. */
  #getView(): StoreView {
    const error = this.#findReadError();
    if (error) throw error;
    return this.#view;
  }
}

/** What a write names that has seen this cell; `undefined` where there is nothing to name. */
export const encodeReadContext = ({ policy }: BucketState, cell: Cell): string | undefined =>
  policy.keepsSiblings && cell.length > 0 ? contextToText(buildReadContext(cell)) : undefined;

/** The same as `readVisibleValue`, without the value. */
function readVisibleMetadata(policy: Policy, cell: Cell, now: WallClock): VisibleValue | undefined {
  const shown = filterVisible(cell, now);
  const entry = shown.at(-1);
  const siblings = policy.keepsSiblings ? shown.length : 1;
  return entry && { value: '', entry, siblings, endsAt: findLastExpiry(shown) };
}

function toVisibleRow(key: string, { value, entry, siblings, endsAt }: VisibleValue): Row {
  const row = toRow(key, value, entry);
  if (siblings === 1 && endsAt === Infinity) return row;
  return {
    ...row,
    ...(siblings > 1 ? { siblings } : {}),
    ...(endsAt < Infinity ? { expiresAt: endsAt } : {}),
  };
}
