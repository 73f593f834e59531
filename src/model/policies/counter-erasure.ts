/*
 * A total includes all earlier increments of its writer. A writer that is cut off therefore notes its earlier totals,
 * so that an erasure which it has missed removes only the increments before it. See "Erasure" in
 * docs/internals/replication.md.
 */
import type { Cell } from '../cell.ts';
import { type Entry, sealEntry } from '../entry.ts';
import { buildMeta, type EarlierTotal, type EntryMeta, MAX_EARLIER_TOTALS } from '../entry-metadata.ts';
import { createStamp, type Stamp, stampMillis } from '../timestamp.ts';
import { getExpiry, hasValue } from '../ttl.ts';
import type { Erasure } from '../write-op.ts';
import { prepareTombstone, readDeletedTotals, subtractDeleted } from './counter-deletes.ts';
import { formatTotal, readTotal, ZERO } from './counter-total.ts';
import type { WriteContent } from './policy.ts';

/** The usual window of a rate limit is at most this long. */
const SHORT_WINDOW_MS = 900_000;
/** Each write repeats its history. A counter that has exceeded `MAX_EARLIER_TOTALS` is hot, and keeps only this many. */
export const MAX_THINNED_TOTALS = 8;

type History = Pick<EntryMeta, 'earlierTotals' | 'isThinned'>;

/** A history doubles the cost of an increment, and the amounts of such a total vanish without it. */
export const expiresSoon = (total: Entry): boolean =>
  getExpiry(total) <= stampMillis(total.stamp) + SHORT_WINDOW_MS;

/** Returns the earlier totals of the write that follows `previous`, whose total is `total`. */
export function extendHistory(previous: Entry, total: number): History {
  const latest: EarlierTotal = [stampMillis(previous.stamp), previous.seq, total];
  const earlierTotals = [...(previous.meta?.earlierTotals ?? []), latest];
  const isComplete = !previous.meta?.isThinned && earlierTotals.length <= MAX_EARLIER_TOTALS;
  if (isComplete) return { earlierTotals };
  while (earlierTotals.length > MAX_THINNED_TOTALS) earlierTotals.splice(findShortestLived(earlierTotals), 1);
  return { earlierTotals, isThinned: true };
}

/** Returns the index of the total that was replaced soonest. It is the least likely one to precede an erasure. */
function findShortestLived(history: readonly EarlierTotal[]): number {
  const times = history.map(([time]) => time);
  const lifetimes = times.slice(1).map((time, i) => time - (times[i] as number));
  return lifetimes.indexOf(Math.min(...lifetimes));
}

export function getOldestStamp({ meta, stamp }: Entry): Stamp {
  const oldest = meta?.earlierTotals?.[0];
  return oldest ? createStamp(oldest[0]) : stamp;
}

/** Implements `erase`. A total that continues an erased one becomes a survivor of the tombstone. */
export function eraseTotals(cell: Cell, selected: Cell, { before }: Erasure): WriteContent | undefined {
  const erased = selected.flatMap((entry) =>
    entry.stamp < before ? entry : (findErasedPart(cell, entry, before) ?? []),
  );
  if (erased.length === 0) return undefined;
  // The new tombstone may supersede the earlier ones, so it takes over their rows.
  const tombstones = cell.filter((entry) => !hasValue(entry) && entry.stamp < before);
  return prepareTombstone(cell, [...tombstones, ...erased]);
}

/** Rebuilds the last total of a writer that precedes a timestamp, unless readers already subtract it. */
function findErasedPart(cell: Cell, entry: Entry, before: Stamp): Entry | undefined {
  const { key, writerId, meta } = entry;
  const earlier = meta?.earlierTotals?.findLast(
    ([time, seq]) => createStamp(time) < before && seq < entry.seq,
  );
  if (!earlier) return undefined;
  const [time, seq, total] = earlier;
  const { offsets } = subtractDeleted(entry, readTotal(entry), readDeletedTotals(cell));
  const isSubtracted = offsets?.some((offset) => offset.writerId === writerId && offset.seq >= seq);
  if (isSubtracted) return undefined;
  const value = formatTotal({ ...ZERO, total });
  return sealEntry({ key, writerId, seq, stamp: createStamp(time), value, meta: buildMeta(meta?.expiresAt) });
}
