import { withoutShadowed } from '../../model/renewals-and-invalidations.js';
import type { WriterId } from '../../model/base/ids.js';
import type { Cell } from '../../model/cell.js';
import { dotFromText, isSameDot } from '../../model/vector/dot.js';
import { compareWrites, type Entry } from '../../model/entry.js';
import type { ReadClock } from '../../model/ttl.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import { buildClaims, scanMissing } from '../../replica/anti-entropy/delta-source.js';
import type { RecentTombstones } from '../../replica/state/recently-purged-tombstones.js';
import type { StoreView } from '../../replica/state/store-interface.js';
import { BatchCutter } from '../../protocol/atomic-batch-size.js';
import { readRowChange, toRowChange } from './row-change.js';
import { measureTags } from '../kv/reads/rows.js';
import type { RowChange } from '../../contract/types/watch-and-topic-events.js';
import type { BufferedChanges } from './dirty-key-buffer.js';
import { createCursorExpiredError, type FeedCursor, type FeedScope } from './cursor-codec.js';
import { FeedProgress } from './feed-progress.js';
import { VisibilityChanges, type VisibilitySource } from './visibility-changes.js';
import type { WriterTables } from './cursor-base-vectors.js';

/**
 * The limits of one page: the number of writes scanned, and the number of characters returned. A page is read
 * synchronously.
 */
const [MAX_PAGE_WRITES, MAX_PAGE_CHARACTERS] = [1000, 2 ** 16];
const CHANGE_CHARACTERS = 100;

/** The state of a bucket. It is valid only until control returns to the event loop. */
export interface FeedState {
  readonly view: StoreView;
  readonly bucket: BucketState;
  /**
   * The number of times that this peer has removed versions from its version vectors. A removed version may
   * later be assigned to a different write, so each removal invalidates the reader's position.
   */
  readonly vectorRollbacks: number;
  /** The number of values that this peer has purged during repair. */
  readonly repairRemoved: number;
  readonly now: ReadClock;
  /** See `TtlTracker.emittedUpTo`. */
  readonly emittedUpTo?: number | undefined;
}

/** The changes returned by one read, in the order of their writes. */
export interface FeedPage {
  readonly rows: readonly RowChange[];
  /** Whether the reader is now up to date. */
  readonly isLast: boolean;
}

/**
 * Reads the change feed of a bucket for one client, using the same scan as anti-entropy between peers. The
 * reader's position is a version vector, so the feed needs no change log and a slow reader uses no memory. A
 * write is scanned before the writes that it supersedes. The cursor expires if the reader may have missed a
 * delete whose tombstone was garbage-collected.
 *
 * It relies on the rules "fresh scan", "bounded claims", "final claim", "total order", "oldest first" and
 * "watermark check" in docs/internals/replication.md.
 */
export class FeedReader {
  readonly #scope: FeedScope;
  readonly #progress: FeedProgress;
  readonly #tables: WriterTables | undefined;
  readonly #visibility: VisibilityChanges | undefined;
  /**
   * The `BucketState` object that the last read used, if that read reached the end of the feed. A reopened
   * store has new `BucketState` objects, so comparing by identity detects a reopen.
   */
  #caughtUpWith: BucketState | undefined;
  #vectorRollbacks: number | undefined;
  /**
   * Two counts from the time of the last read: the tombstones that this peer had garbage-collected, and the
   * values that it had purged during repair.
   */
  #lastRead:
    { readonly of: RecentTombstones; readonly count: number; readonly repairRemoved: number } | undefined;

  /** Garbage-collected deletes that must be reported in a later page. */
  #deferredDeletes: readonly Entry[] = [];

  /**
   * @param since `now`, `start` or a cursor
   * @throws `ARGUMENT_INVALID`
   */
  constructor(
    bucket: BucketState,
    prefix: string,
    since: string,
    tables?: WriterTables,
    ephemeral?: VisibilitySource,
  ) {
    this.#scope = { bucket: bucket.name, prefix };
    this.#tables = tables;
    this.#visibility = ephemeral && new VisibilityChanges(ephemeral, since !== 'now' && since !== 'start');
    this.#progress = new FeedProgress(this.#scope, bucket, since, tables);
  }

  get #position(): FeedCursor {
    return this.#progress.position;
  }

  /** Whether the reader is a durable consumer. It is known once `isAheadOf` has returned `false`. */
  get isDurable(): boolean {
    return this.#progress.consumer !== undefined;
  }

  /** The cursor from which another reader can resume. */
  get cursor(): string {
    return this.#progress.toText();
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
   */
  isAheadOf({ vector }: BucketState): boolean {
    if (!this.#progress.resolve()) return true;
    const { covered, initial, scans = [] } = this.#position;
    return [covered, initial, ...scans.map((scan) => scan.vector)].some((known) => !known.within(vector));
  }

  /** @throws `CURSOR_EXPIRED` */
  read(state: FeedState, buffered: BufferedChanges = UNKNOWN_CHANGES): FeedPage {
    const { keys } = buffered;
    const { view, bucket, vectorRollbacks } = state;
    this.#progress.resume(view, bucket);
    const { covered } = this.#position;
    // If the reader has a key prefix, look up only the changed keys with that prefix when possible. This
    // avoids scanning the writes to all other keys.
    const useDirtyKeys = keys && this.#scope.prefix !== '' && this.#caughtUpWith === bucket;
    this.#caughtUpWith = undefined;
    const writes = useDirtyKeys
      ? listNewWrites(state, keys, covered)
      : scanMissing(view, bucket, covered, NO_SCAN_PROGRESS);
    if (!this.#canReportAllDeletes(state))
      throw createCursorExpiredError(
        'collected',
        'deletions made after the cursor have been garbage-collected',
      );
    if (vectorRollbacks !== (this.#vectorRollbacks ??= vectorRollbacks))
      throw createCursorExpiredError('rollback', 'two peers have written with the same writer id');
    const expired = this.#takeExpiries(state, buffered);
    const hiddenOrShown = this.#takeVisibilityChanges(state);
    const collected = this.#listCollectedDeletes(state);
    const [rows, dots]: [RowChange[], Entry[]] = [[], []];
    const cutter = new BatchCutter();
    let left = MAX_PAGE_CHARACTERS;
    let isLast = true;
    for (const entry of writes) {
      if (cutter.endsBefore(dots.at(-1), entry, dots.length >= MAX_PAGE_WRITES || left <= 0)) {
        isLast = false;
        break;
      }
      dots.push(entry);
      const row = this.#toChange(state, entry);
      if (!row) continue;
      rows.push(row);
      left -= CHANGE_CHARACTERS + row.key.length + (row.value?.length ?? 0) + measureTags(row);
    }
    const delivered = VersionVector.fromDots(dots);
    const claims = buildClaims(bucket, covered, dots, isLast);
    covered.merge(delivered);
    covered.merge(claims);
    this.#progress.advance(bucket, isLast ? undefined : dots.at(-1));
    if (isLast) this.#caughtUpWith = bucket;
    const removals = [
      ...expired,
      ...this.#takeCollectedDeletes(state, collected, isLast ? undefined : dots.at(-1)),
    ];
    if (bucket.policy.superseder === 'newer') rows.reverse();
    const { consumer } = this.#progress;
    isLast &&= !this.#visibility?.hasMore && !consumer?.hasMore;
    if (isLast && consumer) consumer.position = { ...consumer.position, caughtUpAt: Math.floor(state.now()) };
    return { rows: [...removals, ...hiddenOrShown, ...rows], isLast };
  }

  #takeExpiries(state: FeedState, { expirations, hasGap }: BufferedChanges): RowChange[] {
    const { view, bucket, now, emittedUpTo } = state;
    const missed = this.#progress.consumer?.take(
      { view, bucket, now: Math.floor(now()) },
      this.#scope.prefix,
      emittedUpTo,
      hasGap,
    );
    return [...expirations, ...(missed ?? [])].filter((row) => this.#isUnreportedExpiry(state, row));
  }

  #takeVisibilityChanges({ view, bucket, now }: FeedState): RowChange[] {
    const toRow = (key: string): RowChange | undefined => {
      const row = readRowChange(view, bucket, key, now);
      // The normal scan reports a visible value that the reader has not received yet.
      return row?.value && !this.#position.covered.covers(dotFromText(row.version)) ? undefined : row;
    };
    return this.#visibility?.take(bucket.name, this.#scope.prefix, toRow) ?? [];
  }

  /**
   * Whether an expiry needs its own change event. An event is needed if the reader has received the value and
   * the value has not been overwritten since. In all other cases, the normal scan reports the key.
   */
  #isUnreportedExpiry({ view, bucket }: FeedState, expiration: RowChange): boolean {
    const dot = dotFromText(expiration.version);
    const latest = withoutShadowed(view.get(bucket.name, expiration.key)).at(-1);
    const { covered, initial } = this.#position;
    // A compact cursor can omit a received value, and the scan skips expiries in `initial`.
    const mayHaveValue = covered.covers(dot) || (this.isDurable && initial.covers(dot));
    return mayHaveValue && (!latest || isSameDot(latest, dot));
  }

  /** Whether every delete that the reader may have missed can still be reported. */
  #canReportAllDeletes({ bucket: { recentTombstones }, repairRemoved }: FeedState): boolean {
    const { covered, gcWatermark, initial } = this.#position;
    const lastRead = this.#lastRead;
    // The reader cannot have missed a delete if the local peer still remembers every tombstone that it has
    // garbage-collected since the last read. The GC watermark does not matter in this case. It may have
    // advanced only because the local peer adopted a remote peer's watermark, which every new peer does.
    if (
      lastRead?.of === recentTombstones &&
      lastRead.repairRemoved === repairRemoved &&
      recentTombstones.remembersAfter(lastRead.count)
    )
      return true;
    return recentTombstones.unknown.minus(covered).minus(initial).within(gcWatermark);
  }

  /** Lists the deletes that the reader has not received, and whose tombstones have been garbage-collected. */
  #listCollectedDeletes({ view, bucket, repairRemoved }: FeedState): Entry[] {
    const { name, recentTombstones } = bucket;
    const { covered, initial } = this.#position;
    const lastRead = this.#lastRead?.of === recentTombstones ? this.#lastRead.count : 0;
    this.#lastRead = { of: recentTombstones, count: recentTombstones.count, repairRemoved };
    return [...this.#deferredDeletes, ...recentTombstones.after(lastRead)].filter(
      (entry) => !covered.covers(entry) && !initial.covers(entry) && view.get(name, entry.key).length === 0,
    );
  }

  /**
   * Takes the deletes whose tombstones were garbage-collected, and returns those that belong in this page of
   * the feed. The rest are saved for later pages, because a delete must be in the same page as the other
   * writes of its atomic batch.
   * @param end the last write of the page in scan order, or `undefined` if this is the last page
   */
  #takeCollectedDeletes(
    { bucket, now }: FeedState,
    deletes: readonly Entry[],
    end: Entry | undefined,
  ): RowChange[] {
    const isDue = (entry: Entry): boolean =>
      end === undefined || this.#position.covered.covers(entry) || compareWrites(entry, end) > 0;
    this.#deferredDeletes = deletes.filter((entry) => !isDue(entry));
    const { name, policy } = bucket;
    return deletes
      .filter(isDue)
      .flatMap(
        (entry) => toRowChange(policy, { bucket: name, entry, cell: [] }, now, this.#scope.prefix) ?? [],
      );
  }

  /**
   * Converts a write to the resulting change of its key. Returns `undefined` if the reader does not need it.
   */
  #toChange({ view, bucket, now }: FeedState, entry: Entry): RowChange | undefined {
    const stored = view.get(bucket.name, entry.key);
    const newest = this.#findNewestUnreported(stored);
    if (!newest || !isSameDot(newest, entry)) return undefined;
    // The scan has loaded the frame of `entry`, whereas the value in `stored` needs another disk read.
    const cell = stored.length === 1 ? [entry] : stored;
    const row = toRowChange(bucket.policy, { bucket: bucket.name, entry, cell }, now, this.#scope.prefix);
    if (!row) return undefined;
    const isRemoval = row.member ? !row.member.added : row.value === null;
    return isRemoval && this.#position.initial.covers(entry) ? undefined : row;
  }

  /** If a key has several new writes, only the newest one produces a change. */
  #findNewestUnreported(cell: Cell): Entry | undefined {
    return cell.findLast((entry) => !this.#position.covered.covers(entry));
  }
}

/** Returns the new writes of the given keys, in the order in which `scanMissing` would find them. */
function listNewWrites({ view, bucket }: FeedState, keys: Iterable<string>, covered: VersionVector): Entry[] {
  const all = [...keys].flatMap((key) => view.get(bucket.name, key));
  const rising = all.filter((entry) => !covered.covers(entry)).sort(compareWrites);
  return bucket.policy.superseder === 'newer' ? rising.reverse() : rising;
}

const UNKNOWN_CHANGES: BufferedChanges = { expirations: [], hasGap: true, keys: undefined };
const NO_SCAN_PROGRESS: ReadonlyMap<WriterId, number> = new Map();
