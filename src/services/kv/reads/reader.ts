import { Buffer } from 'node:buffer';
import { compareUtf8 } from '../../../model/base/bytes.js';
import { MAX_PAGE_BYTES } from '../../../contract/limits.js';
import { RumeurError } from '../../../model/base/errors.js';
import { type Cell, getCellKey } from '../../../model/cell.js';
import type { Entry } from '../../../model/entry.js';
import { EPHEMERAL_EXPIRY, isRelease } from '../../../model/ephemeral-keys.js';
import { excludeIdempotencyRecords, toRecordId } from '../../../model/idempotency-record-keys.js';
import { type ReadClock, findLastExpiry, filterVisible } from '../../../model/ttl.js';
import { withoutRestoredCopies } from '../../../model/policies/restored-siblings.js';
import { contextToText, buildReadContext } from '../../../model/policies/client-causal-context.js';
import { parseSetMembers } from '../../../model/policies/leader.js';
import type { BucketState } from '../../../replica/core/bucket-state.js';
import type { ChangeList } from '../../../replica/core/inputs-and-effects.js';
import type { StoreView } from '../../../replica/state/store-interface.js';
import {
  addMetadata,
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
import type { BucketName } from '../../../model/base/ids.js';
import type { RenewalCheck } from './partial-batches.js';

/** When `readMany` reads sets, it yields to the event loop each time it has read this many bytes. */
const MAX_SET_BYTES_PER_TURN = 16 * 1024;

type FindError = (bucket?: BucketName) => RumeurError | undefined;

/** Reads the store, and interprets each key's entries according to the bucket's policy. */
export class Reader {
  readonly #view: StoreView;
  readonly #sets = new SetReader((bucket, range) =>
    this.#getView(bucket.name).cells(bucket.name, excludeIdempotencyRecords(range)),
  );
  readonly #slicedReads = new SlicedReadRunner();
  /**
   * The copy-on-write views that are currently in use for reading large sets. Maps each view to its bucket
   * name.
   */
  readonly #frozen = new Map<SnapshotView, string>();
  readonly #now: ReadClock;
  readonly #findReadError: FindError;
  readonly #findIncompleteError: FindError;
  readonly #checkRenewal: RenewalCheck;

  /**
   * @param now returns the time in milliseconds since 1970
   * @param findReadError returns an error once the view, or the given bucket in it, must no longer be read
   * @param findIncompleteError returns an error while recovery may still restore missing keys
   * @param checkRenewal is called for each key of a read of several keys
   */
  constructor(
    view: StoreView,
    now: ReadClock,
    findReadError: FindError = () => undefined,
    findIncompleteError: FindError = () => undefined,
    checkRenewal: RenewalCheck = () => undefined,
  ) {
    this.#view = view;
    this.#now = now;
    this.#findReadError = findReadError;
    this.#findIncompleteError = findIncompleteError;
    this.#checkRenewal = checkRenewal;
  }

  /**
   * Returns a view of the whole store. The view is valid only until control returns to the event loop.
   * @throws while the store is recovering, or if `bucket` is given and cannot be read
   */
  completeView(bucket?: BucketName): StoreView {
    return this.#checkComplete().#getView(bucket);
  }

  /** Returns the current writes of a store key. */
  cell({ name, policy }: BucketState, key: string): Cell {
    return policy.isReserved?.(key) === true ? [] : this.#getView(name).get(name, key);
  }

  /** Returns the records stored for an idempotency key. */
  readRecords({ name }: BucketState, idempotencyKey: string): Entry[] {
    return [...this.#getView(name).cells(name, { prefix: toRecordId(idempotencyKey) })].flat();
  }

  read(bucket: BucketState, key: string): MaybePromise<string | undefined> {
    if (bucket.policy.storesMembers) return andThen(this.#readSet(bucket, key), (row) => row?.value);
    return this.#readVisible(bucket, key)?.value;
  }

  /** @throws `BATCH_TOO_LARGE` as soon as the values exceed `MAX_PAGE_BYTES` */
  async readMany(bucket: BucketState, keys: readonly string[]): Promise<(string | undefined)[]> {
    let size = 0;
    const count = (text: string | undefined): string | undefined => {
      if ((size += Buffer.byteLength(text ?? '')) <= MAX_PAGE_BYTES) return text;
      throw new RumeurError('BATCH_TOO_LARGE', `the values exceed ${MAX_PAGE_BYTES} bytes in total`, {
        hint: 'read fewer keys at once',
      });
    };
    const readValue = (key: string): string | undefined => {
      const cell = this.cell(bucket, key);
      this.#checkRenewal(bucket, cell);
      return count(this.#readVisible(bucket, key, cell)?.value);
    };
    if (!bucket.policy.storesMembers) return keys.map(readValue);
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
    return this.#checkComplete().#slicedReads.run(this.#readAtomically(bucket, readSets));
  }

  /** Returns a value with its version and timestamp. */
  entry(bucket: BucketState, key: string): MaybePromise<Row | undefined> {
    if (bucket.policy.storesMembers) return this.#readSet(bucket, key);
    const visible = this.#readVisible(bucket, key);
    return visible && addMetadata(toVisibleRow(key, visible), visible.entry);
  }

  #readSet(bucket: BucketState, key: string): MaybePromise<Row | undefined> {
    return this.#checkComplete().#slicedReads.run(
      this.#readAtomically(bucket, (sets) => sets.entry(bucket, key)),
    );
  }

  /**
   * Runs a read that may yield to the event loop. If the read does yield, it continues on a copy-on-write
   * view, so that it never sees only part of an atomic batch.
   */
  *#readAtomically<T>(bucket: BucketState, read: (sets: SetReader) => SlicedRead<T>): SlicedRead<T> {
    let frozen: SnapshotView | undefined = undefined;
    const work = read(new SetReader(({ name }, range) => (frozen ?? this.#getView(name)).cells(name, range)));
    const first = work.next();
    if (first.done === true) return first.value;
    frozen = new SnapshotView(() => this.#getView(bucket.name));
    this.#frozen.set(frozen, bucket.name);
    try {
      yield;
      return yield* work;
    } finally {
      this.#frozen.delete(frozen);
    }
  }

  /** Must be called after each commit. */
  recordChanges(list: ChangeList): void {
    for (const [view, bucket] of this.#frozen) {
      if (bucket === list.bucket) {
        for (const change of list.changes) view.recordChange(change);
      }
    }
  }

  #readVisible(bucket: BucketState, key: string, cell = this.cell(bucket, key)): VisibleValue | undefined {
    const { policy } = bucket;
    const visible = readVisibleValue(policy, cell, this.#now);
    // During recovery, throw instead of reporting that the key is missing. A client that sees a missing key
    // might write a default value, and so overwrite the value that recovery is about to restore.
    if (!visible || policy.aggregate) this.#checkComplete();
    return visible;
  }

  /** @throws while the store is recovering */
  #checkComplete(): this {
    const error = this.#findIncompleteError();
    if (error) throw error;
    return this;
  }

  /** Returns the concurrent values of a key. The bucket must have the policy `siblings`. */
  siblings(bucket: BucketState, key: string): Siblings {
    const cell = this.#checkComplete().cell(bucket, key);
    const current = withoutRestoredCopies(cell.filter(({ value }) => value !== null));
    const values = current.map((entry) => ({ value: entry.value as string, ...formatWriteId(entry) }));
    return { values, context: encodeReadContext(bucket, cell) };
  }

  /** Returns one page of a set's members. The bucket must have the policy `set` or `leader`. */
  members(bucket: BucketState, key: string, range: MemberRange): Page<string> {
    if (bucket.policy.storesMembers) return this.#checkComplete().#sets.members(bucket, key, range);
    const { after, limit } = range;
    const page = new PageBuilder<string>(limit, Infinity);
    // In a leader bucket, a set is stored as an ordinary array. A client may have written that array
    // directly, so sort it and remove duplicates.
    for (const member of new Set(
      parseSetMembers(key, this.#readVisible(bucket, key)?.value).sort(compareUtf8),
    )) {
      if ((after === undefined || compareUtf8(member, after) > 0) && !page.add(member, member, 0)) {
        return page.partialPage;
      }
    }
    return page.lastPage;
  }

  /** Returns the stored entries of each member of a set, including removed members. */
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
      : this.#slicedReads.run(this.#readAtomically(bucket, (sets) => sets.entries(bucket, range)));
  }

  #scanValues(bucket: BucketState, range: ScanRange): Page<Row> {
    const page = new PageBuilder<Row>(range.limit, range.maxBytes ?? Infinity);
    for (const cell of this.#cells(bucket, range)) {
      const key = getCellKey(cell);
      const row = this.#buildRow(bucket.policy, cell, range);
      if (row && !range.withExpired) this.#checkRenewal(bucket, cell);
      const hasRoom = row
        ? page.add(row, key, Buffer.byteLength(key) + Buffer.byteLength(row.value) + measureTags(row))
        : page.skip(key);
      if (!hasRoom) return page.partialPage;
    }
    return page.lastPage;
  }

  #cells({ name, conflicts }: BucketState, range: ScanRange): Iterable<Cell> {
    const view = this.#getView(name);
    if (range.conflicts !== true) return view.cells(name, excludeIdempotencyRecords(range));
    return conflicts?.cells(range, (key) => view.get(name, key)) ?? [];
  }

  /**
   * Builds the row for a key. Reading the value may need disk access, so the value is read only if the row
   * must include it.
   */
  #buildRow(policy: Policy, cell: Cell, range: ScanRange): Row | undefined {
    const { keysOnly = false, withExpired = false, maxValueBytes } = range;
    if (keysOnly && withExpired && cell[0] && isRelease(cell[0])) return toRow(cell[0].key, '', cell[0]);
    if (keysOnly || maxValueBytes !== undefined) {
      const metadata = readVisibleMetadata(
        policy,
        cell,
        keysOnly && withExpired ? () => -Infinity : this.#now,
      );
      if (!metadata || keysOnly) return metadata && toVisibleRow(getCellKey(cell), metadata);
      const omittedBytes = measureOversizedValue(policy, metadata.entry, maxValueBytes);
      if (omittedBytes !== undefined) {
        return addMetadata(
          { ...toVisibleRow(getCellKey(cell), metadata), omitted: omittedBytes },
          metadata.entry,
        );
      }
    }
    const visible = readVisibleValue(policy, cell, this.#now);
    return visible && addMetadata(toVisibleRow(getCellKey(cell), visible), visible.entry);
  }

  /**
   * Returns the store view. Call this again after yielding to the event loop, because the view may have been
   * closed in the meantime.
   */
  #getView(bucket: BucketName | undefined): StoreView {
    const error = this.#findReadError(bucket);
    if (error) throw error;
    return this.#view;
  }
}

/**
 * Encodes the causal context of a key's entries. Returns `undefined` if the key has no entries or the policy
 * keeps no siblings.
 */
export const encodeReadContext = ({ policy }: BucketState, cell: Cell): string | undefined =>
  policy.keepsSiblings && cell.length > 0 ? contextToText(buildReadContext(cell)) : undefined;

/** The same as `readVisibleValue`, without the value. */
function readVisibleMetadata(policy: Policy, cell: Cell, now: ReadClock): VisibleValue | undefined {
  const visible = filterVisible(cell, now);
  const entry = visible.at(-1);
  const siblings = policy.keepsSiblings ? withoutRestoredCopies(visible).length : 1;
  return entry && { value: '', entry, siblings, expiresAt: findLastExpiry(visible) };
}

function toVisibleRow(key: string, { value, entry, siblings, expiresAt }: VisibleValue): Row {
  const row = toRow(key, value, entry);
  if (siblings === 1 && expiresAt === Infinity) return row;
  return {
    ...row,
    ...(siblings > 1 ? { siblings } : {}),
    ...(expiresAt < EPHEMERAL_EXPIRY ? { expiresAt } : {}),
  };
}
