import { describe, expect, test } from '@jest/globals';
import { tryPlan } from './try-seed.ts';
import { scriptPlan } from './mutants/mutant.ts';
import type { PlanAction } from './plan/plan.ts';

const SEEDS = [1, 2, 3, 4, 5];

/**
 * Runs the actions once with each seed. A seed passes only if all tombstones are garbage-collected within
 * about 15 s.
 */
function runAllSeeds(actions: readonly PlanAction[]): string[] {
  return SEEDS.map((seed) => {
    const result = tryPlan(scriptPlan(actions)(seed), 0);
    return result.ok ? 'ok' : `${result.finding.kind}: ${result.finding.message}`;
  });
}

describe('tombstones are collected soon after a clock is corrected', () => {
  test('when the clock was behind, so the peer ignored announcements as coming from the future', () => {
    const outcomes = runAllSeeds([
      { at: 2000, peer: 2, do: 'skew', ms: -64_000 },
      { at: 13_000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      { at: 14_000, peer: 0, bucket: 'a', do: 'delete', key: 'k0' },
      // By now, the other peers have announced that they have stored the delete. Nothing changes afterwards.
      { at: 15_000, do: 'resetClocks' },
    ]);
    expect(outcomes).toEqual(SEEDS.map(() => 'ok'));
  });

  test('when the clock first ran ahead, so new announcements must exceed the earlier ones', () => {
    const outcomes = runAllSeeds([
      { at: 2000, peer: 2, do: 'skew', ms: 55_000 },
      { at: 3000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      { at: 5000, peer: 2, do: 'skew', ms: -4_000_000 },
      { at: 6000, peer: 0, bucket: 'a', do: 'delete', key: 'k0' },
      // The clocks are corrected before the other peers announce that they have stored the delete. Peer 2 has
      // therefore not ignored any announcement.
      { at: 6010, do: 'resetClocks' },
    ]);
    expect(outcomes).toEqual(SEEDS.map(() => 'ok'));
  });
});
