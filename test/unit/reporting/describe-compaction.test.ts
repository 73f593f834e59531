import { expect, test } from '@jest/globals';
import type { CompactionResult } from '../../../src/contract/schemas/compaction.ts';
import { listCompactionNotes } from '../../../src/reporting/describe-compaction.ts';

test.each([
  ['keys', 'kept 1 deleted key in bucket points for up to gossip.evictAfterMs (7 days by default)'],
  ['errors', 'kept 1 stored error message in bucket points for about 10 min, for a retry of the call'],
] as const)('a note about kept %s names the time that applies', (kind, note) => {
  const result: Partial<CompactionResult> = {
    kept: [{ bucket: 'points', kind, count: 1, reason: 'retention', waitingFor: [] }],
    damagedFiles: 0,
  };
  expect(listCompactionNotes(result as CompactionResult)).toEqual([note]);
});
