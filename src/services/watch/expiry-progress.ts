/**
 * Finds the expiries that a feed reader has missed. An expiry is not a write, so a version vector cannot
 * record it. Every cursor therefore also holds a time, and the feed scans the stored values that have expired
 * since. The bucket's removal history lists the values that are no longer stored.
 */
import type { WriterId } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import { type Removal, toRemoval } from '../../model/removal.ts';
import { getExpiry, type ReadClock } from '../../model/ttl.ts';
import type { Dot } from '../../model/vector/dot.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import type { ExpiryTimes } from '../kv/ttl-tracker.ts';
import type { ExpiryPosition } from './cursor-codec.ts';
import type { BufferedChanges } from './change-buffer.ts';

const MAX_SCANNED_PER_PAGE = 1000;
/** While nothing expires, the time in a cursor advances in steps, so that an idle cursor rarely changes. */
const IDLE_STEP_MS = 10_000;
const MAX_IDLE_LAG_MS = 2 * IDLE_STEP_MS;
const FIRST_DOT: Dot = { writerId: '' as WriterId, seq: 1 };

/** The state of a bucket. It is valid only until control returns to the event loop. */
export interface ExpiryState {
  readonly view: StoreView;
  readonly bucket: BucketState;
  readonly now: ReadClock;
  readonly expiries: ExpiryTimes;
}

/** Returns the time for the cursor of a reader that starts now. */
export function findStartTime({ emittedUpTo, lastExpiredAt }: ExpiryTimes): number {
  const roundedDown = Math.floor(emittedUpTo / IDLE_STEP_MS) * IDLE_STEP_MS;
  // Rounding must not move the time before an expiry, or the feed would report that expiry.
  const startTime = Math.max(roundedDown, lastExpiredAt);
  return Math.min(emittedUpTo, startTime);
}

/** Advances the time in the cursor of one reader. */
export class ExpiryProgress {
  position: ExpiryPosition;
  #isScanDue = false;

  constructor(position: ExpiryPosition) {
    this.position = position;
  }

  get hasMore(): boolean {
    return this.#isScanDue || this.position.scan !== undefined;
  }

  /**
   * Returns the next missed expiries. The caller must report them together with the buffered ones.
   * With `hasGap`, the buffer may have missed expiries since the previous call.
   */
  take(state: ExpiryState, { hasGap }: Pick<BufferedChanges, 'hasGap'>): Removal[] {
    const { emittedUpTo, lastExpiredAt } = state.expiries;
    const now = Math.floor(state.now());
    // The cursor may come from a faster clock. This peer still delivers values that expire before its time.
    const upTo = Math.min(this.position.upTo, now);
    const hasExpiries = lastExpiredAt > upTo;
    if (hasGap && hasExpiries) this.#isScanDue = true;
    if (this.hasMore) return this.#scan(state, upTo, now);
    const isOutdated = hasExpiries || emittedUpTo - upTo > MAX_IDLE_LAG_MS;
    const nextUpTo = isOutdated ? Math.max(upTo, emittedUpTo) : upTo;
    this.position = { upTo: nextUpTo };
    return [];
  }

  #scan(state: ExpiryState, after: number, now: number): Removal[] {
    const { scan } = this.position;
    // A resumed scan keeps its original end time, so only a new scan finds the expiries that the buffer missed.
    if (!scan) this.#isScanDue = false;
    const upTo = Math.min(scan?.upTo ?? now, now);
    const expired: Removal[] = [];
    const from = scan?.next ?? FIRST_DOT;
    let scanned = 0;
    for (const entry of scanCollectable(state, from)) {
      if (scanned === MAX_SCANNED_PER_PAGE) {
        const next = { writerId: entry.writerId, seq: entry.seq };
        this.position = { upTo: after, scan: { upTo, next } };
        return expired;
      }
      scanned++;
      const at = getExpiry(entry);
      if (at > after && at <= upTo) expired.push(toRemoval(entry, at));
    }
    this.position = { upTo };
    return expired;
  }
}

/** Yields the values with a TTL and the tombstones, in the same order at every peer. */
function* scanCollectable({ view, bucket }: ExpiryState, from: Dot): Iterable<Entry> {
  if (!bucket.policy.canExpire || bucket.collectable === 0) return;
  const writerIds = Array.from(bucket.vector.entries(), ([id]) => id).sort();
  for (const writerId of writerIds) {
    if (writerId < from.writerId) continue;
    const first = writerId === from.writerId ? from.seq : 1;
    yield* view.collectable(bucket.name, writerId, first, Number.MAX_SAFE_INTEGER);
  }
}
