import { describe, expect, test } from '@jest/globals';
import { buildLossRates, type BroadcastMode } from '../../simulator/experiment/cluster-setup.ts';
import { runCrash } from '../../simulator/experiment/mass-crash.ts';
import { runSteady } from '../../simulator/experiment/steady-state.ts';
import { isLong } from '../tools/long.ts';

const TREES: BroadcastMode = { kind: 'tree' };
/**
 * An anti-entropy interval long enough that no round runs before the last write. The first round starts after
 * at least half of the interval.
 */
const NO_ROUND_MS = 60_000;

/** Checks the gossip goals of docs/internals/benchmarks.md in small clusters. */
describe('broadcast trees', () => {
  test('deliver each write about once per peer in a full mesh of 12, after one warm-up write', () => {
    const mesh = {
      seed: 1,
      strategy: TREES,
      peers: 12,
      degree: 'mesh',
      writers: 6,
      warmUp: 1,
      writes: 2,
    } as const;
    const { steady } = runSteady(mesh);
    expect(steady.reached).toBe(1);
    expect(steady.window.redundancy).toBeLessThanOrEqual(0.1);
    expect(steady.window.needed).toBe(mesh.writers * mesh.writes * (mesh.peers - 1));
  });

  test('have few duplicates and short paths in a sparse graph, after the warm-up', () => {
    const graph = { seed: 1, peers: 60, degree: 6, writers: 6, writes: 2 };
    const { steady } = runSteady({ ...graph, strategy: TREES, warmUp: 5 });
    expect(steady.reached).toBe(1);
    expect(steady.window.redundancy).toBeLessThanOrEqual(0.1);
    expect(steady.window.hops.last).toBeLessThan(8);
    const flooded = runSteady({ ...graph, peers: 30, strategy: { kind: 'flood' }, warmUp: 0 });
    // Flooding sends each write over every link in both directions. The only exception is that a peer does
    // not send a write back over the link on which it first arrived.
    expect(flooded.steady.window.redundancy).toBeGreaterThan(3.9);
  });

  test('deliver 99.9% of writes without anti-entropy when 2% of broadcast messages are lost', () => {
    const graph = { seed: 1, strategy: TREES, peers: 60, degree: 6, writers: 6, warmUp: 4, writes: 4 };
    const { steady, convergenceMs } = runSteady({
      ...graph,
      lost: buildLossRates(0.02),
      antiEntropyMs: NO_ROUND_MS,
    });
    expect(steady.reached).toBeGreaterThanOrEqual(0.999);
    expect(steady.traffic.messages['graft']).toBeGreaterThan(0);
    expect(convergenceMs).not.toBeNull();
  });

  test('converge when all announcements, grafts and prunes and 10% of pushes are lost', () => {
    const graph = { seed: 1, strategy: TREES, peers: 30, degree: 5, writers: 6, warmUp: 2, writes: 2 };
    const { convergenceMs } = runSteady({ ...graph, lost: { have: 1, graft: 1, prune: 1, push: 0.1 } });
    expect(convergenceMs).not.toBeNull();
  });

  test('deliver writes to all survivors within two anti-entropy rounds when half of a partial view crashes', () => {
    const options = {
      seed: 1,
      strategy: TREES,
      peers: isLong ? 36 : 24,
      fullMeshMaxPeers: 16,
      crash: 0.5,
      silent: false,
    };
    const { reached, healed } = runCrash(options);
    expect(reached.at(-1)).toEqual({ afterMs: 2000, share: 1 });
    expect(healed).toEqual({ pushed: 1, share: 1 });
  });
});
