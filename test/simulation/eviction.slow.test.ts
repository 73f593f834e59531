import { describe, expect, test } from '@jest/globals';
import { tryPlan } from './try-seed.ts';
import { isolate, scriptPlan } from './mutants/mutant.ts';
import type { PlanAction } from './plan/plan.ts';

const SEEDS = [1, 2, 3, 4, 5];

/**
 * Runs the actions once with each seed. A seed passes only if all tombstones are garbage-collected in time.
 */
function runAllSeeds(actions: readonly PlanAction[]): string[] {
  return SEEDS.map((seed) => {
    const result = tryPlan(scriptPlan(actions)(seed), 0);
    return result.ok ? 'ok' : `${result.finding.kind}: ${result.finding.message}`;
  });
}

describe('tombstones are collected after an eviction', () => {
  test('when the evicted peer returns, and becomes a member again only after a new announcement', () => {
    const outcomes = runAllSeeds([
      { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      isolate(3000, 2),
      { at: 4000, peer: 0, do: 'evict', other: 2 },
      { at: 5000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
      { at: 8000, do: 'heal' },
      { at: 12_000, peer: 2, bucket: 'a', do: 'set', key: 'k1', n: 2 },
      { at: 14_000, peer: 0, bucket: 'a', do: 'delete', key: 'k1' },
    ]);
    expect(outcomes).toEqual(SEEDS.map(() => 'ok'));
  });

  test("when the evicted peer's last announcement arrives after the eviction", () => {
    const outcomes = runAllSeeds([
      { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      isolate(3000, 0),
      // Peer 2 announces its write only to peer 1, then loses its disk. At the end, peer 0 evicts peer 2 from
      // the cluster.
      { at: 4000, peer: 2, bucket: 'a', do: 'set', key: 'k1', n: 2 },
      { at: 6000, peer: 2, do: 'wipe' },
      { at: 7000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
    ]);
    expect(outcomes).toEqual(SEEDS.map(() => 'ok'));
  });
});
