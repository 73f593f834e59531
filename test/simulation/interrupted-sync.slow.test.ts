import { describe, expect, test } from '@jest/globals';
import { getMessageType } from '../../simulator/sim-network.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { isPermanent } from '../../src/model/cell.ts';
import { getOnlyBucket, override, planPeers, scriptPlan } from './mutants/mutant.ts';
import { PlanExecutor } from './plan-executor.ts';
import type { PlannedPeer, Write } from './plan/plan.ts';

const SEEDS = [1, 2, 3];
const KEPT_KEYS = 12;
const EVICT_AFTER_MS = 3_000;
/** Long enough for an automatic eviction, several dials and several rounds of anti-entropy. */
const WAIT_MS = 40_000;

const storesSecret = (peer: SimPeer): boolean =>
  peer.view.get(getOnlyBucket(peer).name, 'secret').some(isPermanent);

/**
 * `outdated` misses a delete, and `source` collects the tombstone. `source` then crashes after `fresh` has
 * received one chunk of its first sync, and `outdated` returns.
 */
function interruptFirstSync(seed: number) {
  const { setup } = scriptPlan([], { evictAfterMs: EVICT_AFTER_MS })(seed);
  const world = new World(seed, { policies: setup.policies });
  const executor = new PlanExecutor(world, setup);
  const runUntil = (done?: () => boolean): boolean => world.run(world.now + WAIT_MS, done);
  const join = (...seeds: number[]): SimPeer => {
    executor.join({ ...(planPeers(1)[0] as PlannedPeer), seeds });
    return world.peers.at(-1) as SimPeer;
  };
  const write = (action: Write): void => {
    executor.execute({ at: 0, peer: 0, bucket: 'a', ...action });
    world.run(world.now + 500);
  };
  const source = join();
  const outdated = join(0);
  write({ do: 'set', key: 'secret', n: 1 });
  for (let n = 0; n < KEPT_KEYS; n++) write({ do: 'set', key: `k${n}`, n: 1 });
  outdated.crash();
  write({ do: 'delete', key: 'secret' });
  runUntil();
  expect(getOnlyBucket(source).collectable).toBe(0);

  let chunks = 0;
  world.network.tamper = (_from, _to, bytes) => {
    if (getMessageType(bytes) !== 'chunk') return bytes;
    chunks++;
    return chunks === 1 ? bytes : undefined;
  };
  const fresh = join(0, 1);
  world.run(world.now + 2_000);
  expect(getOnlyBucket(fresh).permanentKeys).toBeGreaterThan(0);
  expect(getOnlyBucket(fresh).permanentKeys).toBeLessThan(KEPT_KEYS);
  source.crash();
  world.network.tamper = (_from, _to, bytes) => bytes;
  outdated.start();
  return { world, source, outdated, fresh, runUntil };
}

describe.each(SEEDS)('an interrupted first sync (seed %i)', (seed) => {
  test('takes no deleted value from an outdated peer, and ends when the source returns', () => {
    const { world, source, fresh, runUntil } = interruptFirstSync(seed);
    expect(runUntil(() => storesSecret(fresh))).toBe(false);
    expect(fresh.logEvents.map(({ event }) => event)).toContain('outdated-neighbour');
    source.start();
    expect(runUntil(() => world.isConverged)).toBe(true);
    expect(world.peers.some(storesSecret)).toBe(false);
  });

  test('takes no deleted value after a restart', () => {
    const { fresh, runUntil } = interruptFirstSync(seed);
    fresh.crash();
    fresh.start();
    expect(runUntil(() => storesSecret(fresh))).toBe(false);
  });

  test('does not make the outdated peer cover the delete', () => {
    const { outdated, runUntil } = interruptFirstSync(seed);
    const before = getOnlyBucket(outdated).vector.toText();
    runUntil();
    expect(getOnlyBucket(outdated).vector.toText()).toBe(before);
  });

  test('continues from the outdated peer once an operator has evicted the source', () => {
    const { source, fresh, runUntil } = interruptFirstSync(seed);
    runUntil();
    fresh.request({ kind: 'evict', target: source.replica.peerId });
    expect(runUntil(() => getOnlyBucket(fresh).permanentKeys >= KEPT_KEYS)).toBe(true);
  });

  test('restores the value in a mutant that stops waiting for a silent member', () => {
    const { fresh, runUntil } = interruptFirstSync(seed);
    const { members } = fresh.replica;
    override(members, { all: () => members.listActive() });
    expect(runUntil(() => storesSecret(fresh))).toBe(true);
  });
});
