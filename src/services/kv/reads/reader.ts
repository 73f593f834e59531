import { Buffer } from 'node:buffer';
import { compareUtf8 } from '../../../model/base/compare-utf8.ts';
import { MAX_PAGE_BYTES } from '../../../contract/limits.ts';
import type { StoredValue } from '../../../model/base/stored-value.ts';
import { FrameEntry } from '../../../protocol/frame/frame.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import { type Cell, getCellKey, hasPermanent } from '../../../model/cell.ts';
import { type Entry, isSameWrite } from '../../../model/entry.ts';
import type { IndexRange } from '../../../model/base/key-range.ts';
import { EPHEMERAL_EXPIRY, getOwner, isRelease } from '../../../model/ephemeral-keys.ts';
import { excludeIdempotencyRecords, toRecordId } from '../../../model/idempotency-record-keys.ts';
import { type ReadClock, filterVisible, freezeClock, getExpiry } from '../../../model/ttl.ts';
import { withoutRestoredCopies } from '../../../model/policies/without-restored-copies.ts';
import { contextToText, buildReadContext } from '../../../model/policies/client-causal-context.ts';
import { hasMember, measureSet, type ParsedSet, ParsedSets } from '../../../model/consensus/parsed-sets.ts';
import { listMembers, resolveLayers } from '../../../model/consensus/set-layers.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import { FrameUpdate } from '../../../replica/core/frame-update.ts';
import type { ChangeList } from '../../../replica/core/inputs-and-effects.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';
import {
  addMetadata,
  setWrittenAt,
  formatWriteId,
  isListed,
  measureCell,
  measureEntries,
  measureOversizedValue,
  measureRow,
  measureValue,
  readVisibleMetadata,
  readVisibleValue,
  toRow,
  type VisibleValue,
} from './rows.ts';
import { type Candidates, excludeReserved, type FindTagged, MAX_TAG_TESTS_PER_TURN } from './candidates.ts';
import { PageBuilder } from './page-builder.ts';
import { chargeCells, type ReadBudget, SET_VALUE_COST } from './read-budget.ts';
import type {
  CountRange,
  SetMemberRange,
  Page,
  Row,
  ScanRange,
  Siblings,
} from '../../../contract/types/rows.ts';
import type { KeySize } from '../../../contract/schemas/kv-replies.ts';
import { type MaybePromise, andThen } from '../../../plumbing/async/maybe-promise.ts';
import { MAX_PARSED_SET_BYTES } from '../../../runtime/js-heap.ts';
import { countCells, type CountSlice, type CountTask, RunningCounts } from './running-counts.ts';
import { hasTag } from '../tags/tag-index.ts';
import { findMemberPrefix, SetReader, type SlicedRead, SlicedReadRunner } from './set-reader.ts';
import { SetSizes } from './set-sizes.ts';
import { SnapshotView } from '../snapshots/snapshot-view.ts';
import type { Policy } from '../../../model/policies/policy.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import type { RenewalCheck } from './partial-batches.ts';
import { ValueCache } from './value-cache.ts';
import type { Mutable } from '../../../contract/shared-arguments.ts';

/** When `readMany` reads sets, it yields to the event loop each time it has read this many bytes. */
const MAX_SET_BYTES_PER_TURN = 16 * 1024;

/** By this clock, no value has expired. */
const BEFORE_ALL_EXPIRIES: ReadClock = () => -Infinity;

type FindError = (bucket?: BucketName) => RumeurError | undefined;

/** Reads the store, and interprets each key's entries according to the bucket's policy. */
export class Reader {
  readonly parsedSets = new ParsedSets(MAX_PARSED_SET_BYTES);
  readonly setSizes = new SetSizes();
  readonly #view: StoreView;
  readonly #sets = new SetReader((bucket, range) => this.#readRange(bucket.name, range));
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
  readonly #cache: ValueCache;
  readonly #findTagged: FindTagged;
  readonly #counts = new RunningCounts();
  /** Set only during the synchronous part of `withBudget`. */
  #budget: ReadBudget | undefined;

  /**
   * @param now returns the time in milliseconds since 1970
   * @param findReadError returns an error once the view, or the given bucket in it, must no longer be read
   * @param findIncompleteError returns an error while recovery may still find missing keys
   * @param checkRenewal is called for each key of a read of several keys
   * @param cache serves reads by key, but not scans. It must not be used with another view.
   */
  constructor(
    view: StoreView,
    now: ReadClock,
    findReadError: FindError = () => undefined,
    findIncompleteError: FindError = () => undefined,
    checkRenewal: RenewalCheck = () => undefined,
    cache = new ValueCache(0),
    findTagged: FindTagged = () => undefined,
  ) {
    this.#view = view;
    this.#now = now;
    this.#findReadError = findReadError;
    this.#findIncompleteError = findIncompleteError;
    this.#checkRenewal = checkRenewal;
    this.#cache = cache;
    this.#findTagged = findTagged;
  }

  /**
   * Returns a view of the whole store. The view is valid only until control returns to the event loop.
   * @throws while the store is recovering, or if `bucket` is given and cannot be read
   */
  completeView(bucket?: BucketName): StoreView {
    this.#checkComplete();
    return this.#getView(bucket);
  }

  /** Runs a read of this reader, and charges what it visits to `budget`. @throws `RATE_LIMITED` */
  withBudget<T>(budget: ReadBudget, read: () => T): T {
    budget.check();
    this.#budget = budget;
    try {
      return read();
    } finally {
      this.#budget = undefined;
    }
  }

  /** Returns the current writes of a store key. */
  cell({ name, policy }: BucketState, key: string): Cell {
    if (policy.isReserved?.(key)) return [];
    return this.#getView(name).get(name, key);
  }

  /** Returns the records stored for an idempotency key. */
  readRecords({ name }: BucketState, idempotencyKey: string): Entry[] {
    const cells = this.#getView(name).cells(name, { prefix: toRecordId(idempotencyKey) });
    return [...cells].flat();
  }

  /** @param minBytes a value of at least this size may be returned as its bytes */
  read(bucket: BucketState, key: string, minBytes = Infinity): MaybePromise<StoredValue | undefined> {
    if (bucket.policy.storesSetMembers) return andThen(this.#readSet(bucket, key), (row) => row?.value);
    const position = this.#findCachePosition(bucket, key);
    const cached = this.#readCache(position);
    if (cached !== undefined) return cached;
    const cell = this.cell(bucket, key);
    const isLarge = position !== undefined && cell.some((stored) => measureValue(stored) >= minBytes);
    const entry = isLarge ? filterVisible(bucket.policy.resolve(cell), this.#now)[0] : undefined;
    if (!(entry instanceof FrameEntry)) return this.#readAndCache(bucket, key, position, cell)?.value;
    // The system's page cache returns these bytes almost as fast as the value cache would.
    this.#budget?.spend(entry.valueBytes);
    return entry.readBytes();
  }

  #readValue(bucket: BucketState, key: string, cell?: Cell): string | undefined {
    const position = this.#findCachePosition(bucket, key);
    return this.#readCache(position) ?? this.#readAndCache(bucket, key, position, cell)?.value;
  }

  /** Returns `undefined` unless the value of the key is that of a single write. */
  #findCachePosition({ name, policy }: BucketState, key: string): number | undefined {
    if (policy.aggregate) return undefined;
    return this.#getView(name).findPosition?.(name, key);
  }

  #readCache(position: number | undefined): string | undefined {
    if (position === undefined) return undefined;
    const value = this.#cache.get(position, this.#now);
    this.#budget?.spend(value?.length ?? 0);
    return value;
  }

  #readAndCache(
    bucket: BucketState,
    key: string,
    position: number | undefined,
    cell?: Cell,
  ): VisibleValue | undefined {
    const visible = this.#readVisible(bucket, key, cell);
    if (!visible || position === undefined) return visible;
    // An ephemeral value disappears with its host, without a new write.
    if (getOwner(visible.entry)) return visible;
    this.#cache.set(position, visible.value, visible.expiresAt);
    return visible;
  }

  /** Reads no value. */
  has(bucket: BucketState, key: string): MaybePromise<boolean> {
    if (bucket.policy.storesSetMembers) {
      this.#checkComplete();
      return this.#runSetRead(bucket, (sets) => sets.has(bucket, key));
    }
    const isFound = isListed(bucket.policy, this.cell(bucket, key), this.#now);
    if (!isFound) this.#checkComplete();
    return isFound;
  }

  /** @throws `TOO_LARGE` as soon as the values exceed `MAX_PAGE_BYTES` */
  async readMany(bucket: BucketState, keys: readonly string[]): Promise<(string | undefined)[]> {
    let size = 0;
    const addToSize = (text = ''): void => {
      size += Buffer.byteLength(text);
      if (size <= MAX_PAGE_BYTES) return;
      throw new RumeurError('TOO_LARGE', `the values exceed ${MAX_PAGE_BYTES} bytes in total`, {
        hint: 'read fewer keys at once',
      });
    };
    const readValue = (key: string): string | undefined => {
      const cell = this.cell(bucket, key);
      this.#checkRenewal(bucket, cell);
      const value = this.#readValue(bucket, key, cell);
      addToSize(value);
      return value;
    };
    if (!bucket.policy.storesSetMembers) return keys.map(readValue);
    function* readSets(sets: SetReader): SlicedRead<(string | undefined)[]> {
      const values: (string | undefined)[] = [];
      let sizeAtPause = 0;
      for (const key of keys) {
        if (size - sizeAtPause > MAX_SET_BYTES_PER_TURN) {
          sizeAtPause = size;
          yield;
        }
        const row = yield* sets.entry(bucket, key);
        addToSize(row?.value);
        values.push(row?.value);
      }
      return values;
    }
    this.#checkComplete();
    return this.#runSetRead(bucket, readSets);
  }

  /** Returns a value with its version and timestamp. */
  entry(bucket: BucketState, key: string): MaybePromise<Row | undefined> {
    if (bucket.policy.storesSetMembers) return this.#readSet(bucket, key);
    const visible = this.#readWithMetadata(bucket, key);
    return visible && addMetadata(toVisibleRow(key, visible), bucket.policy, visible.entry);
  }

  #readWithMetadata(bucket: BucketState, key: string): VisibleValue | undefined {
    const position = this.#findCachePosition(bucket, key);
    const value = this.#readCache(position);
    if (value === undefined) return this.#readAndCache(bucket, key, position);
    const entry = this.cell(bucket, key)[0] as Entry;
    return { value, entry, siblings: 1, expiresAt: getExpiry(entry) };
  }

  #readSet(bucket: BucketState, key: string): MaybePromise<Row | undefined> {
    this.#checkComplete();
    return this.#runSetRead(bucket, (sets) => sets.entry(bucket, key));
  }

  #runSetRead<T>(bucket: BucketState, read: (sets: SetReader) => SlicedRead<T>): MaybePromise<T> {
    return this.#slicedReads.run(this.#readAtomically(bucket, read), this.#budget?.callerId);
  }

  /**
   * Runs a read that may yield to the event loop. If the read does yield, it continues on a copy-on-write
   * view, so that it never sees only part of an atomic batch.
   */
  *#readAtomically<T>(bucket: BucketState, read: (sets: SetReader) => SlicedRead<T>): SlicedRead<T> {
    // The first step reads the live store. `frozen` replaces that view only if a second step is needed.
    let frozen: SnapshotView | undefined = undefined;
    const budget = this.#budget;
    const sets = new SetReader(({ name }, range) => {
      const view = frozen ?? this.#getView(name);
      return chargeCells(view.cells(name, range), budget);
    });
    const work = read(sets);
    const first = work.next();
    if (first.done) return first.value;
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
    this.#counts.recordChanges(list);
    this.setSizes.recordChanges(list);
    for (const [view, bucket] of this.#frozen) {
      if (bucket === list.bucket) {
        for (const change of list.changes) view.recordChange(change);
      }
    }
  }

  /** Caches the values of a commit while they are still in memory. A web session is usually read next. */
  cacheChanges({ name, policy }: BucketState, list: ChangeList): void {
    if (policy.aggregate || policy.storesSetMembers) return;
    // Reading `changes` would decode the whole frame.
    const count = list instanceof FrameUpdate ? list.changeCount : list.changes.length;
    if (!this.#cache.acceptsWrites(count)) return;
    for (const { entry } of list.changes) {
      const isAdmitted = this.#cache.admitWrite(measureValue(entry));
      if (!isAdmitted || getOwner(entry)) continue;
      const cell = this.#view.get(name, entry.key);
      const position = this.#view.findPosition?.(name, entry.key);
      // The change may have removed the entry, or a later one of the same commit may have replaced it.
      if (position === undefined || !isSameWrite(cell[0] as Entry, entry)) continue;
      const visible = readVisibleValue(policy, cell, BEFORE_ALL_EXPIRIES);
      if (visible) this.#cache.insert(position, visible.value, visible.expiresAt);
    }
  }

  #readVisible(bucket: BucketState, key: string, cell = this.cell(bucket, key)): VisibleValue | undefined {
    const { policy } = bucket;
    const visible = readVisibleValue(policy, cell, this.#now);
    this.#budget?.spend(visible?.value.length ?? 0);
    // During recovery, throw instead of reporting that the key is missing. A client that sees a missing key
    // might write a default value, and so overwrite the value that recovery is about to find.
    // Likewise, the sum of a counter could lack some increments.
    if (!visible || policy.aggregate) this.#checkComplete();
    return visible;
  }

  /** @throws while the store is recovering */
  #checkComplete(): void {
    const error = this.#findIncompleteError();
    if (error) throw error;
  }

  /** Returns the concurrent values of a key. The bucket must have the policy `siblings`. */
  siblings(bucket: BucketState, key: string): Siblings {
    this.#checkComplete();
    const cell = this.cell(bucket, key);
    this.#budget?.spend(measureEntries(cell));
    const current = withoutRestoredCopies(cell.filter(({ value }) => value !== null));
    const values = current.map((entry) => {
      const sibling = { value: entry.value as string, ...formatWriteId(entry) };
      return setWrittenAt(sibling, bucket.policy, entry);
    });
    return { values, context: encodeReadContext(bucket, cell) };
  }

  /** Returns one page of a set's members. The bucket must have the policy `set` or `leader`. */
  members(bucket: BucketState, key: string, range: SetMemberRange): Page<string> {
    if (bucket.policy.storesSetMembers) {
      this.#checkComplete();
      return this.#sets.members(bucket, key, range);
    }
    const { after, limit } = range;
    const page = new PageBuilder<string>(limit, Infinity);
    const set = this.#findLeaderSet(bucket, key);
    if (!set) return page.lastPage;
    this.#chargeParsing(set);
    for (const element of listMembers(set)) {
      if (after !== undefined && compareUtf8(element, after) <= 0) continue;
      const hasRoom = page.add(element, element, 0);
      if (!hasRoom) return page.partialPage;
    }
    return page.lastPage;
  }

  /** Returns the resolved entry of a key in a leader bucket, and reads no value. */
  #findLeaderSet(bucket: BucketState, key: string): Entry | undefined {
    const visible = readVisibleMetadata(bucket.policy, this.cell(bucket, key), this.#now);
    if (!visible) this.#checkComplete();
    return visible?.entry;
  }

  #chargeParsing(entry: Entry): void {
    this.#budget?.spend(SET_VALUE_COST * measureValue(entry));
  }

  #parseSet({ name }: BucketState, set: Entry | undefined): ParsedSet {
    return this.parsedSets.read(name, set, (entry) => this.#chargeParsing(entry));
  }

  /** The bucket must have the policy `set` or `leader`. */
  hasMember(bucket: BucketState, key: string, member: string): boolean {
    if (!bucket.policy.storesSetMembers) {
      const set = this.#findLeaderSet(bucket, key);
      return hasMember(this.#parseSet(bucket, set), member);
    }
    const prefix = findMemberPrefix(key);
    const isMember = prefix !== undefined && this.#hasPermanent(bucket.name, prefix + member);
    if (!isMember) this.#checkComplete();
    return isMember;
  }

  #hasPermanent(bucket: BucketName, key: string): boolean {
    const view = this.#getView(bucket);
    return view.hasPermanent?.(bucket, key) ?? hasPermanent(view.get(bucket, key));
  }

  /** The bucket must have the policy `set` or `leader`. */
  countMembers(bucket: BucketState, key: string): MaybePromise<number> {
    if (!bucket.policy.storesSetMembers) {
      const set = this.#findLeaderSet(bucket, key);
      return measureSet(set, this.#parseSet(bucket, set)).count;
    }
    const prefix = findMemberPrefix(key);
    if (prefix === undefined) return 0;
    const countSlice = (rest: IndexRange) => countCells(this.#readRange(bucket.name, rest), hasPermanent);
    const task = {
      bucket: bucket.name,
      range: { prefix, ignoresDeleted: true },
      countSlice,
      isCounted: hasPermanent,
    };
    // A known size must not hide that the copy cannot be read.
    this.completeView(bucket.name);
    return this.setSizes.get(bucket.name, key, () => this.#runCount(task));
  }

  /** Counts the keys that `scan` lists. */
  count(bucket: BucketState, { tag, ...requested }: CountRange): MaybePromise<number> {
    const { name, policy } = bucket;
    if (policy.storesSetMembers) {
      const countSets = (rest: IndexRange) => this.#sets.countSets(bucket, rest);
      return this.#runCount({ bucket: name, range: requested, countSlice: countSets });
    }
    const now = freezeClock(this.#now);
    const isFound = (cell: Cell, wanted: string | undefined): boolean =>
      isListed(policy, cell, now) && hasTag(policy, cell, wanted);
    const countSlice = (rest: IndexRange): CountSlice => {
      let plainKeys = 0;
      const addPlainKeys = (count: number): void => {
        plainKeys += count;
      };
      const onPlainKeys = tag === undefined ? addPlainKeys : undefined;
      const candidates = this.#findCandidates(bucket, { ...rest, tag, onPlainKeys });
      const isCounted = (cell: Cell): boolean => {
        if (!isFound(cell, candidates.tag)) return false;
        this.#checkRenewal(bucket, cell);
        return true;
      };
      const { count, after } = countCells(candidates.cells, isCounted, candidates.maxVisited);
      return { count: count + plainKeys, after };
    };
    const range = excludeIdempotencyRecords(excludeReserved(policy, requested));
    return this.#runCount({ bucket: name, range, countSlice, isCounted: (cell) => isFound(cell, tag) });
  }

  #runCount(task: CountTask): MaybePromise<number> {
    this.#checkComplete();
    const budget = this.#budget;
    if (!budget) return this.#counts.run(task);
    const countSlice = (rest: IndexRange) => this.withBudget(budget, () => task.countSlice(rest));
    return this.#counts.run({ ...task, countSlice });
  }

  /** Returns the stored entries of each member of a set, including removed members. */
  setMemberCells(bucket: BucketState, key: string, after?: string): Iterable<{ member: string; cell: Cell }> {
    return this.#sets.setMemberCells(bucket, key, after);
  }

  scan(bucket: BucketState, range: ScanRange): MaybePromise<Page<Row>> {
    this.#checkComplete();
    const listsSets = bucket.policy.storesSetMembers && !range.conflicts;
    if (!listsSets) return this.#scanValues(bucket, excludeReserved(bucket.policy, range));
    if (range.keysOnly) return this.#sets.keys(bucket, range);
    return this.#runSetRead(bucket, (sets) => sets.entries(bucket, range));
  }

  /** @param after a member, if the key is a set */
  measure(bucket: BucketState, key: string, after?: string): KeySize {
    this.#checkComplete();
    if (bucket.policy.storesSetMembers) return this.#sets.measure(bucket, key, after);
    const visible = filterVisible(resolveLayers(this.cell(bucket, key)), this.#now);
    return { key, bytes: measureCell(visible) };
  }

  scanSizes(bucket: BucketState, range: Omit<ScanRange, 'from'>): Page<KeySize> {
    this.#checkComplete();
    const { firstKey, storesSetMembers } = bucket.policy;
    if (storesSetMembers) return this.#sets.sizes(bucket, range);
    const page = new PageBuilder<KeySize>(range.limit, range.maxBytes ?? Infinity);
    for (const cell of this.#readRange(bucket.name, { ...range, from: firstKey })) {
      const key = getCellKey(cell);
      const bytes = measureCell(filterVisible(resolveLayers(cell), this.#now));
      const hasRoom = bytes > 0 ? page.add({ key, bytes }, key, key.length) : page.skip(key);
      if (!hasRoom) return page.partialPage;
    }
    return page.lastPage;
  }

  #scanValues(bucket: BucketState, range: ScanRange): Page<Row> {
    const { cells, tag, maxVisited } = this.#findCandidates(bucket, range);
    const page = new PageBuilder<Row>(range.limit, range.maxBytes ?? Infinity, maxVisited);
    for (const cell of cells) {
      const key = getCellKey(cell);
      const row = hasTag(bucket.policy, cell, tag) ? this.#buildRow(bucket.policy, cell, range) : undefined;
      this.#budget?.spend(row?.value.length ?? 0);
      if (row && !range.withExpired) this.#checkRenewal(bucket, cell);
      const hasRoom = row ? page.add(row, key, measureRow(row)) : page.skip(key);
      if (!hasRoom) return page.partialPage;
    }
    return page.lastPage;
  }

  #findCandidates({ name, conflicts }: BucketState, range: Omit<ScanRange, 'limit'>): Candidates {
    const { tag } = range;
    const view = this.#getView(name);
    if (range.conflicts) return { cells: conflicts?.cells(range, (key) => view.get(name, key)) ?? [], tag };
    // A bulk delete must also find the releases of ephemeral values, which are tombstones.
    const scanned = { ...range, ignoresDeleted: !range.withExpired };
    if (tag === undefined) return { cells: this.#readRange(name, scanned) };
    const tagged = this.#findTagged(name, tag, excludeIdempotencyRecords(range));
    if (tagged) return { cells: chargeCells(tagged, this.#budget) };
    return { cells: this.#readRange(name, scanned), tag, maxVisited: MAX_TAG_TESTS_PER_TURN };
  }

  #readRange(bucket: BucketName, range: IndexRange): Iterable<Cell> {
    const cells = this.#getView(bucket).cells(bucket, excludeIdempotencyRecords(range));
    return chargeCells(cells, this.#budget);
  }

  /**
   * Builds the row for a key. Reading the value may need disk access, so the value is read only if the row
   * must include it.
   */
  #buildRow(policy: Policy, cell: Cell, range: ScanRange): Row | undefined {
    const { keysOnly = false, withExpired = false, maxValueBytes } = range;
    if (keysOnly) return this.#buildKeyRow(policy, cell, withExpired);
    const key = getCellKey(cell);
    if (maxValueBytes !== undefined) {
      const metadata = readVisibleMetadata(policy, cell, this.#now);
      if (!metadata) return undefined;
      const omitted = measureOversizedValue(policy, metadata.entry, maxValueBytes);
      if (omitted !== undefined) {
        const row = { ...toVisibleRow(key, metadata), omitted };
        return addMetadata(row, policy, metadata.entry);
      }
    }
    const visible = readVisibleValue(policy, cell, this.#now);
    return visible && addMetadata(toVisibleRow(key, visible), policy, visible.entry);
  }

  #buildKeyRow(policy: Policy, cell: Cell, withExpired: boolean): Row | undefined {
    const first = cell[0] as Entry;
    // A bulk delete must also find a released ephemeral value, which its owner could otherwise write again.
    if (withExpired && isRelease(first)) return toRow(first.key, '', first);
    const clock = withExpired ? BEFORE_ALL_EXPIRIES : this.#now;
    const metadata = readVisibleMetadata(policy, cell, clock);
    return metadata && toVisibleRow(first.key, metadata);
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
export function encodeReadContext({ policy }: BucketState, cell: Cell): string | undefined {
  if (!policy.keepsSiblings || cell.length === 0) return undefined;
  return contextToText(buildReadContext(cell));
}

function toVisibleRow(key: string, { value, entry, siblings, expiresAt }: VisibleValue): Row {
  const row: Mutable<Row> = toRow(key, value, entry);
  if (siblings > 1) row.siblings = siblings;
  if (expiresAt < EPHEMERAL_EXPIRY) row.expiresAt = expiresAt;
  return row;
}
