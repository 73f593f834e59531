import { Buffer } from 'node:buffer';
import { compareUtf8 } from '../../../model/base/bytes.js';
import type { RumeurError } from '../../../model/base/errors.js';
import { type Cell, keyOf } from '../../../model/cell.js';
import type { Entry } from '../../../model/entry.js';
import { excludeIdempotencyRecords, toRecordId } from '../../../model/idempotency.js';
import { type Clock, findLastExpiry, shownIn } from '../../../model/ttl.js';
import { contextToText } from '../../../model/policies/context-text.js';
import { membersIn } from '../../../model/policies/leader.js';
import { buildReadContext } from '../../../model/policies/read-context.js';
import type { Bucket } from '../../../replica/core/bucket.js';
import type { Change } from '../../../replica/core/step.js';
import type { View } from '../../../replica/core/store-view.js';
import { omittedOf, type Visible, visibleOf } from './cells.js';
import { PageBuilder } from './page.js';
import { addTags, measureTags, namesOf, rowOf } from './rows.js';
import type { MemberRange, Page, Row, ScanRange, Siblings } from '../../../contract/types/rows.js';
import { type Soon, soon } from '../../../contract/maybe-promise.js';
import { type InTurns, SetReader } from './set-reader.js';
import { SlowReads } from './slow-reads.js';
import { FormerView } from '../snapshots/snapshot-view.js';
import type { Policy } from '../../../model/policies/policy.js';

type Refusal = () => RumeurError | undefined;

/** Reads the store in the words of each bucket's policy. */
export class Reader {
  readonly #view: View;
  readonly #sets = new SetReader((bucket, range) =>
    this.#checked().cells(bucket.name, excludeIdempotencyRecords(range)),
  );
  readonly #slow = new SlowReads();
  /** The bucket of each copy-on-write view that a read of a large set is using. */
  readonly #frozen = new Map<FormerView, string>();
  readonly #now: Clock;
  readonly #over: Refusal;
  readonly #lacks: Refusal;

  /**
   * @param now what the time is, milliseconds since 1970
   * @param over why the view must not be read any more; @param lacks why what is not there may come back in a moment
   */
  constructor(view: View, now: Clock, over: Refusal = () => undefined, lacks: Refusal = () => undefined) {
    this.#view = view;
    this.#now = now;
    this.#over = over;
    this.#lacks = lacks;
  }

  /** All that this peer has, for who reads it in this turn. @throws while a part of it is missing */
  whole(): View {
    return this.#whole().#checked();
  }

  /** What stands under a key of the store. */
  cell({ name, policy }: Bucket, key: string): Cell {
    return policy.isReserved?.(key) === true ? [] : this.#checked().get(name, key);
  }

  /** Returns the idempotency records of a key. */
  readRecords({ name }: Bucket, idempotencyKey: string): Entry[] {
    return [...this.#checked().cells(name, { prefix: toRecordId(idempotencyKey) })].flat();
  }

  read(bucket: Bucket, key: string): Soon<string | undefined> {
    if (bucket.policy.storesMembers) return soon(this.#set(bucket, key), (row) => row?.value);
    return this.#visible(bucket, key)?.value;
  }

  readMany(bucket: Bucket, keys: readonly string[]): Promise<(string | undefined)[]> {
    return Promise.all(keys.map(async (key) => this.read(bucket, key)));
  }

  /** A value with its version and timestamp. */
  entry(bucket: Bucket, key: string): Soon<Row | undefined> {
    if (bucket.policy.storesMembers) return this.#set(bucket, key);
    const visible = this.#visible(bucket, key);
    return visible && addTags(shownRow(key, visible), visible.entry);
  }

  #set(bucket: Bucket, key: string): Soon<Row | undefined> {
    return this.#whole().#slow.run(this.#readAtOneMoment(bucket, (sets) => sets.entry(bucket, key)));
  }

  /**
   * A read that takes several turns continues in a copy-on-write view, so that it never shows a partial
   * batch.
   */
  *#readAtOneMoment<T>(bucket: Bucket, read: (sets: SetReader) => InTurns<T>): InTurns<T> {
    let frozen: FormerView | undefined = undefined;
    const work = read(new SetReader(({ name }, range) => (frozen ?? this.#checked()).cells(name, range)));
    const first = work.next();
    if (first.done === true) return first.value;
    frozen = new FormerView(() => this.#checked());
    this.#frozen.set(frozen, bucket.name);
    try {
      yield;
      return yield* work;
    } finally {
      this.#frozen.delete(frozen);
    }
  }

  /** Must be called for each change after its commit. */
  recordChange(change: Change): void {
    if (this.#frozen.size === 0) return;
    for (const [view, bucket] of this.#frozen) if (bucket === change.bucket) view.changed(change);
  }

  #visible(bucket: Bucket, key: string): Visible | undefined {
    const { policy } = bucket;
    const visible = visibleOf(policy, this.cell(bucket, key), this.#now);
    // Whoever is told that there is nothing may write a default, over what is back a moment later.
    if (!visible || policy.aggregate) this.#whole();
    return visible;
  }

  /** @throws while a part of what this peer has is missing */
  #whole(): this {
    const error = this.#lacks();
    if (error) throw error;
    return this;
  }

  /** Of a bucket with the policy `siblings`. */
  siblings(bucket: Bucket, key: string): Siblings {
    const cell = this.#whole().cell(bucket, key);
    const values = cell.flatMap((entry) => (entry.value ? [{ value: entry.value, ...namesOf(entry) }] : []));
    return { values, context: contextTextOf(bucket, cell) };
  }

  /** Of a bucket with the policy `set` or `leader`. */
  members(bucket: Bucket, key: string, range: MemberRange): Page<string> {
    if (bucket.policy.storesMembers) return this.#whole().#sets.members(bucket, key, range);
    const { after, limit } = range;
    const page = new PageBuilder<string>(limit, Infinity);
    // Any array of strings may have been set there.
    for (const member of new Set(membersIn(key, this.#visible(bucket, key)?.value).sort(compareUtf8)))
      if ((after === undefined || compareUtf8(member, after) > 0) && !page.add(member, member, 0))
        return page.part;
    return page.last;
  }

  /** The cells of a set's members, dead ones too. */
  memberCells(bucket: Bucket, key: string, after?: string): Iterable<{ member: string; cell: Cell }> {
    return this.#sets.memberCells(bucket, key, after);
  }

  scan(bucket: Bucket, range: ScanRange): Soon<Page<Row>> {
    this.#whole();
    const { firstKey, storesMembers } = bucket.policy;
    if ((range.from ?? '') < firstKey) return this.#values(bucket, { ...range, from: firstKey });
    if (!storesMembers || range.conflicts === true) return this.#values(bucket, range);
    return range.keysOnly === true
      ? this.#sets.keys(bucket, range)
      : this.#slow.run(this.#readAtOneMoment(bucket, (sets) => sets.entries(bucket, range)));
  }

  #values(bucket: Bucket, range: ScanRange): Page<Row> {
    const page = new PageBuilder<Row>(range.limit, range.maxBytes ?? Infinity);
    for (const cell of this.#cells(bucket, range)) {
      const [key, row] = [keyOf(cell), this.#row(bucket.policy, cell, range)];
      const goesOn = row
        ? page.add(row, key, Buffer.byteLength(key) + Buffer.byteLength(row.value) + measureTags(row))
        : page.pass(key);
      if (!goesOn) return page.part;
    }
    return page.last;
  }

  #cells({ name, conflicts }: Bucket, range: ScanRange): Iterable<Cell> {
    const view = this.#checked();
    if (range.conflicts !== true) return view.cells(name, excludeIdempotencyRecords(range));
    return conflicts?.cells(range, (key) => view.get(name, key)) ?? [];
  }

  /** Values lie on the disk: none is read that is not wanted. */
  #row(policy: Policy, cell: Cell, range: ScanRange): Row | undefined {
    const { keysOnly = false, withExpired = false, maxValueBytes } = range;
    if (keysOnly || maxValueBytes !== undefined) {
      const named = namedIn(policy, cell, keysOnly && withExpired ? () => -Infinity : this.#now);
      if (!named || keysOnly) return named && shownRow(keyOf(cell), named);
      const omitted = omittedOf(policy, named.entry, maxValueBytes);
      if (omitted !== undefined) return addTags({ ...shownRow(keyOf(cell), named), omitted }, named.entry);
    }
    const visible = visibleOf(policy, cell, this.#now);
    return visible && addTags(shownRow(keyOf(cell), visible), visible.entry);
  }

  /** The view, asked for in each turn in which it is read: it may have been closed since the last one. */
  #checked(): View {
    const error = this.#over();
    if (error) throw error;
    return this.#view;
  }
}

/** What a write names that has seen this cell; `undefined` where there is nothing to name. */
export const contextTextOf = ({ policy }: Bucket, cell: Cell): string | undefined =>
  policy.keepsSiblings && cell.length > 0 ? contextToText(buildReadContext(cell)) : undefined;

/** The same as `visibleOf`, without the value. */
function namedIn(policy: Policy, cell: Cell, now: Clock): Visible | undefined {
  const shown = shownIn(cell, now);
  const entry = shown.at(-1);
  const siblings = policy.keepsSiblings ? shown.length : 1;
  return entry && { value: '', entry, siblings, endsAt: findLastExpiry(shown) };
}

function shownRow(key: string, { value, entry, siblings, endsAt }: Visible): Row {
  const row = rowOf(key, value, entry);
  if (siblings === 1 && endsAt === Infinity) return row;
  return {
    ...row,
    ...(siblings > 1 ? { siblings } : {}),
    ...(endsAt < Infinity ? { expiresAt: endsAt } : {}),
  };
}
