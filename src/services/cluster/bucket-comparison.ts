import { dotToText } from '../../model/vector/dot.ts';
import { splitSetMemberKey } from '../../model/policies/set.ts';
import type { VerifyResult, EntryDifference, RepairReport } from '../../replica/core/repair-result.ts';
import type { BucketComparison, DifferentWrite, PeerInfo } from '../../contract/schemas/status.ts';
import type { PeerRef } from '../../contract/schemas/shared-reply-fields.ts';
import type { Policy } from '../../model/policies/policy.ts';

/**
 * Converts the replica's result to the public type.
 * @param peers the rows of `getPeers`
 */
export function toBucketComparison(
  compared: VerifyResult,
  policy: Policy | undefined,
  { name }: PeerRef,
  peers: readonly PeerInfo[],
): BucketComparison {
  const { peer, bucket, outcome, report } = compared;
  const result = classifyResult(outcome, report);
  const row = peers.find(({ id }) => id === peer);
  const lag = report?.lag;
  const examples = report?.examples ?? [];
  return {
    peer,
    name,
    url: row?.url ?? null,
    bucket,
    result,
    reason: explainOutcome(compared),
    behind: lag?.behind ?? null,
    ahead: lag?.ahead ?? null,
    blocks: report?.blocks ?? 0,
    differences: report?.differences ?? 0,
    examples: examples.map((difference) => toDifferentWrite(policy, difference)),
    inconclusive: report?.inconclusive ?? 0,
    roundTrips: report?.roundTrips ?? 0,
    bytes: report?.bytes ?? 0,
    ms: Math.round(report?.ms ?? 0),
  };
}

function classifyResult(
  outcome: VerifyResult['outcome'],
  report: RepairReport | undefined,
): BucketComparison['result'] {
  if (outcome === 'refused') return 'refused';
  if (outcome !== 'done' || !report?.lag) return 'failed';
  if (report.differences > 0) return 'different';
  const { behind, ahead } = report.lag;
  const isLagging = behind > 0 || ahead > 0 || report.inconclusive > 0;
  return isLagging ? 'lagging' : 'equal';
}

function explainOutcome({ outcome, report }: VerifyResult): string | null {
  if (outcome !== 'cancelled') return REASONS[outcome];
  return `the other peer cancelled the comparison: ${report?.reason ?? ''}`;
}

const REASONS: Readonly<Record<Exclude<VerifyResult['outcome'], 'cancelled'>, string | null>> = {
  done: null,
  refused: 'only one of the two peers has this bucket, or its policy differs between them',
  busy: 'a repair of this bucket was running for the whole time',
  linkDown: 'the connection to the other peer closed',
  stalled: 'the other peer did not respond in time',
  overdue: 'there is too much data to compare in one run',
  interrupted: 'repairs of this bucket repeatedly interrupted the comparison',
  deferred: 'some received writes were deferred',
  concurrentWrites: 'new writes kept arriving during the comparison',
};

const DIFFERENCE_LABELS = {
  absent: 'only-here',
  superseded: 'replaced-there',
  missing: 'only-there',
  content: 'content',
} as const satisfies Record<EntryDifference['kind'], DifferentWrite['where']>;

function toDifferentWrite(
  policy: Policy | undefined,
  { key, writerId, seq, kind }: EntryDifference,
): DifferentWrite {
  const named = policy?.storesSetMembers ? splitSetMemberKey(key) : { key };
  return { ...named, version: dotToText({ writerId, seq }), where: DIFFERENCE_LABELS[kind] };
}
