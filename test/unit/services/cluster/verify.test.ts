import { describe, expect, test } from '@jest/globals';
import type { PeerId, BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { toSetMemberKey } from '../../../../src/model/policies/set.ts';
import {
  type VerifyResult,
  createRepairStats,
  type RepairReport,
} from '../../../../src/replica/core/repair-result.ts';
import type { BucketComparison } from '../../../../src/contract/schemas/status.ts';
import { toBucketComparison } from '../../../../src/services/cluster/bucket-comparison.ts';
import { getPolicy } from '../../../../src/model/policies/get-policy.ts';

const PEER = 'peer-peer-peer-peer-1' as PeerId;
const WRITER_ID = 'writer-writer-writer1' as WriterId;

const buildReport = (change: Partial<RepairReport> = {}): RepairReport => ({
  mode: 'verify',
  outcome: 'done',
  reason: undefined,
  ...createRepairStats(),
  ms: 1.6,
  lag: { behind: 0, ahead: 0 },
  ...change,
});

function buildComparison(
  outcome: VerifyResult['outcome'],
  report?: RepairReport,
  policy: PolicyName = 'lww',
): BucketComparison {
  const compared = { peer: PEER, bucket: 'b' as BucketName, outcome, report };
  return toBucketComparison(compared, getPolicy(policy), { id: PEER, name: 'other' }, []);
}

describe('toBucketComparison', () => {
  test.each<[BucketComparison['result'], VerifyResult['outcome'], RepairReport | undefined]>([
    ['equal', 'done', buildReport()],
    ['lagging', 'done', buildReport({ lag: { behind: 1, ahead: 0 } })],
    ['lagging', 'done', buildReport({ lag: { behind: 0, ahead: 1 } })],
    ['lagging', 'done', buildReport({ inconclusive: 1 })],
    ['different', 'done', buildReport({ differences: 1, lag: { behind: 5, ahead: 5 } })],
    ['refused', 'refused', undefined],
    ['failed', 'busy', undefined],
    ['failed', 'linkDown', undefined],
    ['failed', 'stalled', buildReport({ lag: undefined })],
    ['failed', 'overdue', buildReport()],
  ])('reports %s for the outcome %s', (result, outcome, report) => {
    const comparison = buildComparison(outcome, report);
    expect(comparison).toMatchObject({ peer: PEER, name: 'other', url: null, bucket: 'b', result });
    const hasReason = result === 'refused' || result === 'failed';
    const explained = hasReason ? expect.any(String) : null;
    expect(comparison.reason).toEqual(explained);
  });

  test('includes the reason for which the other peer cancelled', () => {
    const { result, reason } = buildComparison('cancelled', buildReport({ reason: 'busy' }));
    expect(result).toBe('failed');
    expect(reason).toBe('the other peer cancelled the comparison: busy');
  });

  test('identifies each difference by its version, and set members by name', () => {
    const kinds = ['absent', 'superseded', 'missing', 'content'] as const;
    const examples = kinds.map((kind, i) => ({ writerId: WRITER_ID, seq: i + 1, key: 'k', kind }));
    const { examples: named } = buildComparison('done', buildReport({ differences: 4, examples }));
    expect(named.map(({ where }) => where)).toEqual(['only-here', 'replaced-there', 'only-there', 'content']);
    expect(named[0]).toEqual({ key: 'k', version: `${WRITER_ID}.1`, where: 'only-here' });
    const setDifference = {
      writerId: WRITER_ID,
      seq: 1,
      key: toSetMemberKey('k', 'm'),
      kind: 'missing',
    } as const;
    const ofSet = buildComparison('done', buildReport({ differences: 1, examples: [setDifference] }), 'set');
    expect(ofSet.examples).toEqual([
      { key: 'k', member: 'm', version: `${WRITER_ID}.1`, where: 'only-there' },
    ]);
  });
});
