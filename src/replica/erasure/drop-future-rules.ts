import { toUserName } from '../../model/placement/stored-names.ts';
import { stampMillis } from '../../model/timestamp.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { CLOCK_JUMP_MS, computeMedianOffset, listClockOffsets } from '../core/clock-offset.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { removeRuleEntry } from '../state/collect-rules.ts';
import { readRules } from './rule-pages.ts';

/**
 * Drops the rules that a wrong clock has dated in the future, because they would erase every matching write until
 * then. Call it when a link opens or the clock jumps, before any further write arrives.
 */
export function dropFutureRules(core: ReplicaCore, turn: Turn, buckets: Iterable<BucketState>): void {
  const limit = findLatestPlausibleTime(core, turn);
  for (const bucket of buckets) {
    const { rules } = bucket;
    if (rules.latest <= limit) continue;
    for (const source of rules.sources.values()) {
      if (stampMillis(source.stamp) <= limit) continue;
      const isFuture = readRules(turn, bucket, source).some(({ before }) => before > limit);
      if (isFuture) removeRuleEntry(turn, bucket, source.key);
    }
    rules.dropLaterThan(limit);
    const message = `a clear or invalidate in bucket '${toUserName(bucket.name)}' was made while the clock was ahead, and will not reach the writes of other peers; repeat it`;
    turn.log('warn', 'future-erasure-dropped', message);
  }
}

/** Returns `Infinity` unless two clocks agree, because this peer's own clock may be behind. */
function findLatestPlausibleTime(core: ReplicaCore, turn: Turn): number {
  const { maxClockDriftMs } = core.options;
  const offsets = listClockOffsets(core, turn);
  const median = computeMedianOffset(offsets);
  const agreeing = [0, ...offsets].filter((offset) => Math.abs(offset - median) <= maxClockDriftMs);
  if (agreeing.length < 2) return Infinity;
  return Math.ceil(turn.wall + Math.max(...agreeing) + maxClockDriftMs + CLOCK_JUMP_MS);
}
