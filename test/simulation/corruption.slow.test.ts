import { describe, expect, test } from '@jest/globals';
import type { BucketName } from '../../src/model/base/ids.ts';
import { runPlan, runSeed } from './run-plan.ts';
import { tryPlan } from './try-seed.ts';
import { isolate, planPeers, scriptPlan } from './mutants/mutant.ts';
import type { PlanAction } from './plan/plan.ts';
import { isLong } from '../tools/long.ts';

const TRIES = isLong ? 20 : 7;
/** Positions in the log, as fractions from 0 to 1. Each run corrupts a different position. */
const POSITIONS = Array.from({ length: TRIES }, (_, i) => i / TRIES);

/** Plans four writes, distributed round-robin over the first `peers` peers. */
const writes = (peers: number): PlanAction[] =>
  ['k0', 'k1', 'k2', 'k3'].map((key, n): PlanAction => {
    return { at: 1000 + 100 * n, peer: n % peers, bucket: 'a', do: 'set', key, n };
  });

/**
 * Runs the actions once for each value in `POSITIONS`. At time `at`, each run corrupts the log of `peer` at
 * that position.
 */
function expectRecovery(
  { peers, at, peer }: { peers: number; at: number; peer: number },
  actions: readonly PlanAction[],
): void {
  const outcomes = POSITIONS.map((position) => {
    const corruption: PlanAction = { at, peer, do: 'corrupt', position, length: 20 };
    const all = [...actions, corruption].sort((a, b) => a.at - b.at);
    const planForSeed = scriptPlan(all, { peers: planPeers(peers) });
    const result = tryPlan(planForSeed(1), 0);
    return result.ok ? 'ok' : `${result.finding.kind} at ${position}: ${result.finding.message}`;
  });
  expect(outcomes).toEqual(POSITIONS.map(() => 'ok'));
}

describe('salvage of a corrupted store loses no recoverable write and restores no deleted value', () => {
  test('on a single peer', () => {
    expectRecovery({ peers: 1, at: 4000, peer: 0 }, [
      ...writes(1),
      { at: 2000, peer: 0, bucket: 'a', do: 'delete', key: 'k1' },
    ]);
  });

  test('when the only copy of a write is corrupted after its flush and before its acknowledgement', () => {
    const peers = planPeers(1).map((peer) => ({ ...peer, flushMs: [1000, 1000] as const }));
    const batch = ['k0', 'k1'].map((key, i) => ({ do: 'set', key, n: i + 1 }) as const);
    const actions: PlanAction[] = [
      { at: 5000, peer: 0, bucket: 'a', do: 'batch', writes: batch, padding: 70_000 },
      { at: 6500, peer: 0, do: 'corrupt', position: 0.8, length: 20 },
      { at: 12_000, peer: 0, bucket: 'a', do: 'set', key: 'k2', n: 3 },
      { at: 16_000, do: 'heal' },
    ];
    const { world, observer } = runPlan(scriptPlan(actions, { peers })(1));
    const stored = ['k0', 'k1', 'k2'].map((key) => world.peers[0]?.view.get('a' as BucketName, key).length);
    // The corruption destroys only `k1`, the second write of the batch.
    expect(stored).toEqual([1, 0, 1]);
    expect(observer.acknowledgedWrites.all.map(({ entry }) => entry.key)).toContain('k2');
  });

  test('while other peers delete keys and collect the tombstones', () => {
    expectRecovery({ peers: 3, at: 3000, peer: 2 }, [
      ...writes(2),
      { at: 3100, peer: 0, bucket: 'a', do: 'delete', key: 'k0' },
      { at: 3200, peer: 2, do: 'crash', kept: 1, silent: false },
      { at: 3300, peer: 1, bucket: 'a', do: 'delete', key: 'k1' },
      { at: 3400, peer: 2, do: 'start' },
    ]);
  });

  test('on an evicted peer that missed a delete which all other peers have garbage-collected', () => {
    expectRecovery({ peers: 3, at: 9000, peer: 2 }, [
      ...writes(2),
      isolate(3000, 2),
      { at: 4000, peer: 0, do: 'evict', other: 2 },
      { at: 5000, peer: 2, bucket: 'a', do: 'set', key: 'k9', n: 9 },
      { at: 6000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
      { at: 12_000, do: 'heal' },
    ]);
  });

  test('when a store is corrupted again during salvage, and two peers are corrupted at once', () => {
    expectRecovery({ peers: 3, at: 3000, peer: 2 }, [
      ...writes(2),
      isolate(2000, 2),
      { at: 2500, peer: 2, bucket: 'a', do: 'set', key: 'k9', n: 9 },
      { at: 4000, peer: 1, do: 'corrupt', position: 0.4, length: 20 },
      { at: 4000, peer: 2, do: 'crash', kept: 1, silent: false },
      { at: 4010, peer: 2, do: 'start' },
      { at: 4200, peer: 2, do: 'corrupt', position: 0.5, length: 20 },
      { at: 5000, peer: 2, do: 'crash', kept: 0, silent: false },
      { at: 5010, peer: 2, do: 'start' },
      { at: 7000, do: 'heal' },
    ]);
  });
});

test('compaction of a frame that is not yet written never copies corrupt bytes to a new segment', () => {
  expect(() => runSeed(30_483)).not.toThrow();
});
