import type { BucketState } from '../core/bucket-state.ts';
import type { Turn } from '../core/turn.ts';
import type { RuleSource } from './bucket-rules.ts';

const MAX_COLLECTED_PER_TURN = 1_000;

export function removeRuleEntry(turn: Turn, bucket: BucketState, key: string): void {
  for (const entry of turn.get(bucket, key)) turn.remove(bucket, entry);
}

/**
 * Removes the rule entries for which `mayCollect` holds, oldest first, unless a rule is still pending. A rule hides
 * no value, so the GC watermark stays as it is.
 * @returns whether more may remain
 */
export function collectRules(
  turn: Turn,
  bucket: BucketState,
  mayCollect: (source: RuleSource) => boolean,
): boolean {
  const { rules } = bucket;
  // A page that took over its predecessor again and again would keep the first rule forever.
  if (rules.openPage && mayCollect(rules.openPage.first)) rules.openPage = undefined;
  const isApplied = rules.selectApplied();
  let collected = 0;
  for (const source of rules.sources.values()) {
    if (!mayCollect(source) || !isApplied(source)) continue;
    if (collected === MAX_COLLECTED_PER_TURN) return true;
    removeRuleEntry(turn, bucket, source.key);
    collected++;
  }
  return false;
}
