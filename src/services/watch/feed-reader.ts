import { has, highest } from '../../model/base/intervals.ts';
import type { Cell } from '../../model/cell.ts';
import { dotFromText, isSameDot } from '../../model/vector/dot.ts';
import { compareWrites, type Entry } from '../../model/entry.ts';
import type { Removal } from '../../model/removal.ts';
import { getExpiry } from '../../model/ttl.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { buildClaims } from '../../replica/anti-entropy/delta-source.ts';
import { MissingEntries } from '../../replica/anti-entropy/missing-entries.ts';
import { BatchCutter } from '../../protocol/atomic-batch-size.ts';
import { isDelete, measureChange, readRowChange, toRemovalRow, toRowChange } from './row-change.ts';
import type { RowChange } from '../../contract/types/watch-and-topic-events.ts';
import type { BufferedChanges } from './change-buffer.ts';
import { createCursorExpiredError, type FeedScope, type ReaderKind } from './cursor-codec.ts';
import type { ExpiryState } from './expiry-progress.ts';
import { FeedProgress, type FeedStart, type WritePosition } from './feed-progress.ts';
import type { BatchArrivals } from './open-batches.ts';
import { type ListingUsage, PrefixListing } from './prefix-listing.ts';
import { VisibilityChanges, type VisibilitySource } from './visibility-changes.ts';
import type { WriterTables } from './writer-tables.ts';

/**
 * The limits of one page: the number of writes scanned, and the number of characters returned. A page is read
 * synchronously.
 */
const MAX_PAGE_WRITES = 1000;
const MAX_PAGE_CHARACTERS = 2 ** 16;
/** A page may exceed its limits by this factor, to reach the rest of a batch that it has shown in part. */
const MAX_PAGE_GROWTH = 32;

/** The state of a bucket. It is valid only until control returns to the event loop. */
export interface FeedState extends ExpiryState, Pick<BatchArrivals, 'awaitsRepair' | 'canFetchAny'> {
  /**
   * The number of times that this peer has removed versions from its version vectors. A removed version may
   * later be assigned to a different write, so each removal invalidates the reader's position.
   */
  readonly vectorRollbacks: number;
}

/** The changes returned by one read, in the order of their writes. */
export interface FeedPage {
  readonly rows: readonly RowChange[];
  /** Whether the reader is now up to date. */
  readonly isLast: boolean;
}

/**
 * Reads the change feed of a bucket for one client, using the same scan as anti-entropy between peers. The
 * reader's position is a version vector, so the feed needs no change log and a slow reader needs no queue. A
 * write is scanned before the writes that it supersedes. The cursor expires if the reader may have missed a
 * removal that the bucket's removal history has forgotten.
 *
 * It relies on the rules "fresh scan", "bounded claims", "final claim", "total order", "oldest first" and
 * "watermark check" in docs/internals/replication.md.
 */
export class FeedReader {
  readonly #scope: FeedScope;
  readonly #progress: FeedProgress;
  readonly #tables: WriterTables | undefined;
  readonly #visibility: VisibilityChanges | undefined;
  readonly #isResumed: boolean;
  /** Whether the last read has left changes for a later page. */
  #hasMore = false;
  /** The time of the latest expiry that a page reflects. */
  #lastExpiredAt = 0;
  #vectorRollbacks: number | undefined;
  /** The `count` of the removal history at the last read. A reopened store has a new `BucketState`. */
  #lastRead: { readonly bucket: BucketState; readonly count: number } | undefined;
  /** Whether the buffer has recorded every repair that removed a value which the reader had received. */
  #hasSeenAllRepairs = false;
  /** Garbage-collected deletes that must be reported in a later page. */
  #deferredDeletes: readonly Removal[] = [];
  readonly #listingUsage: ListingUsage | undefined;
  #listing: PrefixListing | undefined;

  /**
   * @param since `now`, `start` or a cursor
   * @throws `ARGUMENT_INVALID`
   */
  constructor(
    bucket: BucketState,
    prefix: string,
    since: string,
    start: FeedStart & { readonly ephemeral?: VisibilitySource; readonly listings?: ListingUsage } = {},
  ) {
    this.#scope = { bucket: bucket.name, prefix };
    this.#tables = start.tables;
    this.#listingUsage = start.listings;
    this.#isResumed = since !== 'now' && since !== 'start';
    this.#visibility = start.ephemeral && new VisibilityChanges(start.ephemeral, this.#isResumed);
    this.#progress = new FeedProgress(this.#scope, bucket, since, start);
  }

  get #position(): WritePosition {
    return this.#progress.position;
  }

  /** It is known once `isAheadOf` has returned `false`. */
  get kind(): ReaderKind['kind'] {
    return this.#progress.reader.kind;
  }

  /** The cursor from which another reader can resume. */
  get cursor(): string {
    return this.#progress.toText();
  }

  /** Whether the reader may have received only a part of an atomic batch. */
  get isPartial(): boolean {
    return this.#progress.open !== undefined;
  }

  /**
   * Resolves when the writer tables that `cursor` refers to are stored. It is `undefined` if they are stored
   * already.
   */
  get storing(): Promise<void> | undefined {
    return this.#tables?.writing;
  }

  /**
   * Whether the client has seen writes that this peer lacks. Reading from this peer would then return older
   * state than the client already has.
   * @throws `CURSOR_EXPIRED` if a leader bucket has lost those writes
   */
  isAheadOf(bucket: BucketState): boolean {
    if (!this.#progress.resolve()) return true;
    if (mayHaveSeenLostWrites(this.#progress, bucket)) {
      throw createCursorExpiredError(
        'rollback',
        'the bucket was recovered, and may have lost writes that its reader has received',
      );
    }
    const { vector } = bucket;
    const { floor, position } = this.#progress;
    if (floor && !isWithin(floor, vector)) return true;
    return !isWithin(position, vector);
  }

  /** Frees the reader's share of `listings`. */
  close(): void {
    this.#dropListing();
  }

  #dropListing(): void {
    this.#listing?.close();
    this.#listing = undefined;
  }

  /** @throws `CURSOR_EXPIRED` */
  read(state: FeedState, buffered = UNKNOWN_CHANGES): FeedPage {
    const { view, bucket, vectorRollbacks } = state;
    const progress = this.#progress;
    progress.resume(view, bucket);
    this.#vectorRollbacks ??= vectorRollbacks;
    if (vectorRollbacks !== this.#vectorRollbacks) {
      throw createCursorExpiredError('rollback', 'two peers have written with the same writer id');
    }
    // The buffered rows follow the reader's position only if the last read has left nothing.
    const page =
      buffered.rows && !this.#hasMore ? this.#passOn(state, buffered.rows) : this.#readStore(state, buffered);
    this.#hasMore = !page.isLast;
    if (page.isLast) this.#dropListing();
    this.#lastRead = { bucket, count: bucket.removals.count };
    if (page.isLast && this.kind === 'consumer') {
      progress.reader = { kind: 'consumer', caughtUpAt: Math.floor(state.now()) };
    }
    return page;
  }

  /** Moves a watch to the present, because `rows` are all changes that follow its position. */
  #passOn(state: FeedState, rows: readonly RowChange[]): FeedPage {
    const { covered } = this.#position;
    covered.merge(state.bucket.vector.minus(covered));
    this.#progress.advance(state.bucket, undefined);
    this.#progress.expiry.take(state, NO_GAP);
    this.#visibility?.skip();
    return { rows, isLast: true };
  }

  #readStore(state: FeedState, buffered: BufferedChanges): FeedPage {
    const { bucket } = state;
    const { covered, initial } = this.#position;
    const { expiry } = this.#progress;
    const collected = this.#readHistory(bucket, buffered.hasGap);
    const collectedExpiries = collected.filter(({ expiredAt }) => expiredAt > expiry.position.upTo);
    for (const { expiredAt } of buffered.removals) this.#recordExpiry(state, expiredAt);
    const storedExpiries = expiry.take(state, buffered);
    const removed = this.#toRemovalRows(state, [
      ...buffered.removals,
      ...collectedExpiries,
      ...storedExpiries,
    ]);
    const hiddenOrShown = this.#takeVisibilityChanges(state);
    const needsOwnRow = (removal: Removal): boolean => {
      // The reader has received the delete, or has never seen the value.
      if (covered.covers(removal) || initial.covers(removal)) return false;
      if (removed.has(removal.key)) return false;
      // The scan reports a key that has a new write.
      const cell = state.view.get(bucket.name, removal.key);
      const hasNewWrite = this.#findNewestUnreported(cell) !== undefined;
      return !hasNewWrite;
    };
    const deletes = [...this.#deferredDeletes, ...collected].filter(needsOwnRow);
    const isListing = this.#advanceListing(state);
    if (isListing) {
      // The scan must wait. The reader still follows the removals, because the history could forget them.
      this.#deferredDeletes = deletes;
      if (state.awaitsRepair) this.#progress.batches.endPage(state, undefined);
      return { rows: [...removed.values(), ...hiddenOrShown], isLast: false };
    }
    const { rows, end } = this.#scanWrites(state, buffered.keys);
    const deleted = this.#toRemovalRows(state, this.#takeDueDeletes(deletes, end));
    const hasOtherChanges = expiry.hasMore || this.#awaitsExpiries(state) || this.#visibility?.hasMore;
    const isLast = end === undefined && !hasOtherChanges;
    return { rows: [...removed.values(), ...deleted.values(), ...hiddenOrShown, ...rows], isLast };
  }

  #recordExpiry({ now }: FeedState, at: number): void {
    if (at > this.#lastExpiredAt && at <= Math.ceil(now())) this.#lastExpiredAt = at;
  }

  /** The values of a batch can expire at the same moment, and the peer may need several turns to report them. */
  #awaitsExpiries({ expiries, now }: FeedState): boolean {
    const { nextAt = Infinity } = expiries;
    // After the clock was set back, the next expiry may be far away.
    return nextAt <= this.#lastExpiredAt && nextAt <= now();
  }

  /** Runs one step of listing the writes of the prefix. Returns whether more steps must follow. */
  #advanceListing(state: FeedState): boolean {
    const { covered } = this.#position;
    if (!this.#lastRead && this.#listingUsage) {
      this.#listing ??= PrefixListing.start(state, this.#scope.prefix, covered, this.#listingUsage);
    }
    const outcome = this.#listing?.build(state, covered);
    if (outcome === 'unusable') this.#dropListing();
    return outcome === 'building';
  }

  /** Reads the next writes. `end` is the last one in scan order, or `undefined` if no more follow. */
  #scanWrites(
    state: FeedState,
    keys: BufferedChanges['keys'],
  ): { rows: RowChange[]; end: Entry | undefined } {
    const { view, bucket } = state;
    const { covered } = this.#position;
    const rows: RowChange[] = [];
    const scanned: Entry[] = [];
    const { batches } = this.#progress;
    const cutter = new BatchCutter();
    let characters = 0;
    let end: Entry | undefined;
    for (const entry of this.#findWrites(state, keys)) {
      const previous = scanned.at(-1);
      const growth = batches.mayFollow(previous) ? MAX_PAGE_GROWTH : 1;
      const isFull = scanned.length >= growth * MAX_PAGE_WRITES || characters >= growth * MAX_PAGE_CHARACTERS;
      if (cutter.endsBefore(previous, entry, isFull)) {
        end = previous;
        break;
      }
      scanned.push(entry);
      if (!entry.key.startsWith(this.#scope.prefix)) continue;
      const stored = view.get(bucket.name, entry.key);
      const row = this.#toChange(state, entry, stored);
      // A batch can expire during the scan, after some of its values have been delivered.
      if (!row?.value) this.#recordExpiry(state, getExpiry(entry));
      if (!row) continue;
      rows.push(row);
      characters += measureChange(row);
      batches.recordChange(entry, stored, covered, bucket.vector);
    }
    const isScanComplete = end === undefined;
    const claims = buildClaims(bucket, covered, scanned, isScanComplete);
    covered.merge(VersionVector.fromDots(scanned));
    covered.merge(claims);
    this.#progress.advance(bucket, end);
    batches.endPage(state, end);
    if (bucket.policy.superseder === 'newer') rows.reverse();
    return { rows, end };
  }

  /** Returns at least the unreported writes of the prefix, in scan order. */
  #findWrites(state: FeedState, keys: BufferedChanges['keys']): Iterable<Entry> {
    const { covered } = this.#position;
    if (this.#listing) return this.#listing.scan(state.view, covered);
    // If the reader has a key prefix, look up only the changed keys with that prefix when possible. This
    // avoids scanning the writes to all other keys.
    const hasPrefix = this.#scope.prefix !== '';
    if (keys !== undefined && hasPrefix && !this.#hasMore) return listNewWrites(state, keys, covered);
    return new MissingEntries(state.view, state.bucket, covered).scan();
  }

  #takeVisibilityChanges({ view, bucket, now }: FeedState): RowChange[] {
    const toRow = (key: string): RowChange | undefined => {
      const row = readRowChange(view, bucket, key, now);
      if (!row?.value) return row;
      // The normal scan reports a visible value that the reader has not received yet.
      const isReceived = this.#position.covered.covers(dotFromText(row.version));
      return isReceived ? row : undefined;
    };
    return this.#visibility?.take(bucket.name, this.#scope.prefix, toRow) ?? [];
  }

  /**
   * Returns the removals that the history has gained since the last read.
   * @throws `CURSOR_EXPIRED` if the reader may need a removal that the history has forgotten
   */
  #readHistory(bucket: BucketState, hasGap: boolean): readonly Removal[] {
    const { removals } = bucket;
    const { covered, gcWatermark, initial } = this.#position;
    const lastCount = this.#lastRead?.bucket === bucket ? this.#lastRead.count : undefined;
    if (hasGap) {
      // The buffer may have missed a repair. That is harmless only if the reader has not received any value.
      const isNewReader = !this.#isResumed && !this.#lastRead;
      this.#hasSeenAllRepairs = isNewReader || covered.size === 0;
    }
    const added = removals.after(lastCount ?? 0);
    const isHistoryComplete = lastCount !== undefined && removals.remembersAfter(lastCount);
    // This reader has followed every removal from this copy. It needs none from other copies.
    if (this.#hasSeenAllRepairs && isHistoryComplete) {
      return added.filter((removal) => !removals.isAdopted(removal));
    }
    const { dots, expiredUpTo } = removals.forgotten;
    const missedDeletes = dots.minus(covered).minus(initial);
    if (!missedDeletes.within(gcWatermark)) {
      throw createCursorExpiredError(
        'collected',
        'deletions made after the cursor have been garbage-collected',
      );
    }
    const { expiry } = this.#progress;
    const mayLackExpiries = hasGap || expiry.hasMore;
    if (mayLackExpiries && expiredUpTo > expiry.position.upTo) {
      throw createCursorExpiredError('collected', 'values that expired after it have been garbage-collected');
    }
    return added;
  }

  /** Returns the current state of each affected key, by store key, unless the scan of the writes reports it. */
  #toRemovalRows({ view, bucket, now }: FeedState, removals: readonly Removal[]): Map<string, RowChange> {
    const rows = new Map<string, RowChange>();
    for (const removal of removals) {
      const cell = view.get(bucket.name, removal.key);
      const row = toRemovalRow(bucket, removal, cell, now, this.#scope.prefix);
      if (!row) continue;
      const unreported = this.#findNewestUnreported(cell);
      if (!unreported) {
        rows.set(removal.key, row);
        continue;
      }
      const isOmittedByScan = isDelete(row) && this.#position.initial.covers(unreported);
      if (!isOmittedByScan) continue;
      // An earlier page may have delivered the value with another write of the key, as in a counter.
      const wasDelivered = cell.some((entry) => this.#position.covered.covers(entry));
      // A resumed reader may also need the delete: a compact cursor can omit a value that was received.
      if (wasDelivered || this.#isResumed) rows.set(removal.key, row);
    }
    return rows;
  }

  /**
   * Returns the garbage-collected deletes that belong in this page. The rest are saved for later pages,
   * because a delete must be in the same page as the other writes of its atomic batch.
   * @param end the last write of the page in scan order, or `undefined` if this is the last page
   */
  #takeDueDeletes(deletes: readonly Removal[], end: Entry | undefined): Removal[] {
    const isDue = (removal: Removal): boolean => {
      if (end === undefined) return true;
      if (this.#position.covered.covers(removal)) return true;
      // A scan that runs newest first has already passed everything that is newer than `end`.
      const isNewerThanEnd = compareWrites(removal, end) > 0;
      return isNewerThanEnd;
    };
    this.#deferredDeletes = deletes.filter((removal) => !isDue(removal));
    return deletes.filter(isDue);
  }

  /**
   * Converts a write to the resulting change of its key. Returns `undefined` if the reader does not need it.
   */
  #toChange({ bucket, now }: FeedState, entry: Entry, stored: Cell): RowChange | undefined {
    const newest = this.#findNewestUnreported(stored);
    if (!newest || !isSameDot(newest, entry)) return undefined;
    // The scan has loaded the frame of `entry`, whereas the value in `stored` needs another disk read.
    const cell = stored.length === 1 ? [entry] : stored;
    const row = toRowChange(bucket.policy, { bucket: bucket.name, entry, cell }, now, this.#scope.prefix);
    if (!row) return undefined;
    const deletesUnseenValue = isDelete(row) && this.#position.initial.covers(entry);
    return deletesUnseenValue ? undefined : row;
  }

  /** If a key has several new writes, only the newest one produces a change. */
  #findNewestUnreported(cell: Cell): Entry | undefined {
    return cell.findLast((entry) => !this.#position.covered.covers(entry));
  }
}

const listSeen = ({ covered, initial, scans = [] }: WritePosition): VersionVector[] => [
  covered,
  initial,
  ...scans.map((scan) => scan.vector),
];

const isWithin = (position: WritePosition, vector: VersionVector): boolean =>
  listSeen(position).every((seen) => seen.within(vector));

function mayHaveSeenLostWrites({ position, floor, reader }: FeedProgress, bucket: BucketState): boolean {
  if (!bucket.skippedIndexes) return false;
  const { writerId, baseIndex, lost } = bucket.skippedIndexes;
  const seen = floor ? [...listSeen(position), ...listSeen(floor)] : listSeen(position);
  const lastIndex = Math.max(...seen.map((vector) => highest(vector.get(writerId))));
  if (has(lost, lastIndex)) return true;
  // The stored cursor of a durable consumer may have been rolled back too, unlike its target.
  const hasSkipped = highest(bucket.vector.get(writerId)) >= baseIndex;
  return reader.kind === 'consumer' && hasSkipped && lastIndex < baseIndex;
}

/** Returns the new writes of the given keys, in the order in which `MissingEntries` would find them. */
function listNewWrites({ view, bucket }: FeedState, keys: Iterable<string>, covered: VersionVector): Entry[] {
  const all = [...keys].flatMap((key) => view.get(bucket.name, key));
  const rising = all.filter((entry) => !covered.covers(entry)).sort(compareWrites);
  return bucket.policy.superseder === 'newer' ? rising.reverse() : rising;
}

const NO_GAP = { hasGap: false };
const UNKNOWN_CHANGES: BufferedChanges = { removals: [], hasGap: true };
