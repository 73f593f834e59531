/**
 * Reports the expiries that a durable consumer has missed. An expiry is not a write, so a version vector
 * cannot record it. The cursor of a consumer therefore also holds a time, and the feed scans the stored
 * values that have expired since. The consumer's hold keeps those values.
 */
import type { RowChange } from '../../contract/types/watch-and-topic-events.js';
import { WRITERS_BUCKET, type WriterId } from '../../model/base/ids.js';
import { type ConsumerHold, parseHolds, toHoldPrefix } from '../../model/consumer-holds.js';
import type { Entry } from '../../model/entry.js';
import { isIdempotencyRecordKey } from '../../model/idempotency-record-keys.js';
import { withoutShadowed } from '../../model/renewals-and-invalidations.js';
import { getExpiry, MIN_RETENTION_MS } from '../../model/ttl.js';
import type { Dot } from '../../model/vector/dot.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { StoreView } from '../../replica/state/store-interface.js';
import { findKeyExpiry } from '../kv/ttl-tracker.js';
import { type ConsumerPosition, createCursorExpiredError } from './cursor-codec.js';
import { toExpiryRow } from './row-change.js';

const MAX_SCANNED_PER_PAGE = 1000;

/** The state of a bucket at the time `now`, in milliseconds since 1970. */
interface ExpiryState {
  readonly view: StoreView;
  readonly bucket: BucketState;
  readonly now: number;
}

export const listHolds = ({ view, bucket, now }: ExpiryState): ConsumerHold[] =>
  parseHolds(view.cells(WRITERS_BUCKET, { prefix: toHoldPrefix(bucket.name) }), now);

/** Returns a time such that this peer still stores every value that has expired after it. */
export function findRetainedSince(state: ExpiryState): number {
  if (!state.bucket.policy.canExpire || state.bucket.gcWatermark.size === 0) return 0;
  return Math.min(state.now - MIN_RETENTION_MS, ...listHolds(state).map((hold) => hold.expiredUpTo));
}

/** Advances the times in the cursor of one durable consumer. */
export class ConsumerProgress {
  position: ConsumerPosition;
  #isScanDue = false;

  constructor(position: ConsumerPosition) {
    this.position = position;
  }

  get hasMore(): boolean {
    return this.#isScanDue || this.position.scan !== undefined;
  }

  /**
   * Returns the next missed expiries. The caller must report them together with the buffered ones.
   * @param emittedUpTo see `TtlTracker.emittedUpTo`
   * @param hasGap whether the buffer has missed expiries since the previous call
   * @throws `CURSOR_EXPIRED`
   */
  take(state: ExpiryState, prefix: string, emittedUpTo: number | undefined, hasGap: boolean): RowChange[] {
    this.#isScanDue ||= hasGap;
    const { caughtUpAt, expiredUpTo } = this.position;
    if (!this.hasMore) {
      this.position = { caughtUpAt, expiredUpTo: emittedUpTo ?? expiredUpTo };
      return [];
    }
    if (expiredUpTo < state.now - MIN_RETENTION_MS && expiredUpTo < findRetainedSince(state))
      throw createCursorExpiredError('collected', 'values that expired after it may have been removed');
    let { scan } = this.position;
    if (!scan) {
      // The tracker emits every expiry that follows the scan only once it has loaded the stored TTLs.
      if (emittedUpTo === undefined) return [];
      this.#isScanDue = false;
      scan = { upTo: state.now, next: { writerId: '' as WriterId, seq: 1 } };
    }
    const rows: RowChange[] = [];
    let left = MAX_SCANNED_PER_PAGE;
    for (const entry of scanTombstones(state, scan.next)) {
      if (left-- === 0) {
        const next = { writerId: entry.writerId, seq: entry.seq };
        this.position = { caughtUpAt, expiredUpTo, scan: { upTo: scan.upTo, next } };
        return rows;
      }
      const at = getExpiry(entry);
      if (at > expiredUpTo && at <= scan.upTo && entry.key.startsWith(prefix))
        rows.push(...toKeyExpiry(state, entry.key, at));
    }
    this.position = { caughtUpAt, expiredUpTo: scan.upTo };
    return rows;
  }
}

/** Values with a TTL are stored as tombstones. The order is the same at every peer. */
function* scanTombstones({ view, bucket }: ExpiryState, from: Dot): Iterable<Entry> {
  if (!bucket.policy.canExpire || bucket.tombstones === 0) return;
  for (const writerId of Array.from(bucket.vector.entries(), ([id]) => id).sort()) {
    const first = writerId === from.writerId ? from.seq : 1;
    if (writerId >= from.writerId)
      yield* view.tombstones(bucket.name, writerId, first, Number.MAX_SAFE_INTEGER);
  }
}

/** Returns the expiry of a key, if its last value expires at the time `at`. */
function toKeyExpiry({ view, bucket }: ExpiryState, key: string, at: number): RowChange[] {
  if (isIdempotencyRecordKey(key) || bucket.policy.isReserved?.(key) === true) return [];
  const cell = view.get(bucket.name, key);
  const latest = withoutShadowed(cell).at(-1);
  return latest && findKeyExpiry(cell) === at ? [toExpiryRow(bucket.name, latest, at)] : [];
}
