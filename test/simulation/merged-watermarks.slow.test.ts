import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.js';
import { World } from '../../simulator/world.js';
import { isLive } from '../../src/model/cell.js';
import type { PeerMessage } from '../../src/protocol/messages.js';
import { getOnlyBucket, planPeers, rewriteMessages, scriptPlan } from './mutants/mutant.js';
import { PlanExecutor } from './plan-executor.js';
import type { PlannedPeer, Write } from './plan/plan.js';

const SEED = 1;
const KEPT_KEYS = 12;
/** Long enough for an automatic eviction, several dials and several rounds of anti-entropy. */
const WAIT_MS = 40_000;

const storesSecret = (peer: SimPeer): boolean =>
  peer.view.get(getOnlyBucket(peer).name, 'secret').some(isLive);

function createScenario() {
  const { setup } = scriptPlan([], { evictAfterMs: 3_000 })(SEED);
  const world = new World(SEED, { policies: setup.policies });
  const executor = new PlanExecutor(world, setup);
  return {
    world,
    runUntil: (done?: () => boolean): boolean => world.run(world.now + WAIT_MS, done),
    join: (...seeds: number[]): SimPeer => {
      executor.join({ ...(planPeers(1)[0] as PlannedPeer), seeds });
      world.run(world.now + 2_000);
      return world.peers.at(-1) as SimPeer;
    },
    write: (peer: SimPeer, action: Write): void => {
      executor.execute({ at: 0, peer: world.peers.indexOf(peer), bucket: 'a', ...action });
      world.run(world.now + 500);
    },
    dropIf: (isLost: (message: PeerMessage, to: SimPeer) => boolean): void =>
      rewriteMessages((message, _from, to) => (isLost(message, to) ? undefined : message))(world),
  };
}

const isLaterChunk = (message: PeerMessage): boolean => message.type === 'chunk' && message.n > 0;

test('a sync restores no deleted value after two GC watermarks have merged', () => {
  const { world, join, write, dropIf, runUntil } = createScenario();
  const source = join();
  const outdated = join(0);
  const isolated = join(0);
  world.network.split(new Set([isolated]));
  write(isolated, { do: 'delete', key: 'unrelated' });
  write(source, { do: 'set', key: 'secret', n: 1 });
  for (let n = 0; n < KEPT_KEYS; n++) write(source, { do: 'set', key: `k${n}`, n: 1 });
  outdated.crash();
  write(source, { do: 'delete', key: 'secret' });
  runUntil();
  expect(getOnlyBucket(source).tombstones).toBe(0);
  expect(getOnlyBucket(isolated).tombstones).toBe(0);

  dropIf((message, to) => isLaterChunk(message) || (message.type === 'chunk' && to === source));
  world.network.heal();
  expect(runUntil(() => getOnlyBucket(isolated).keys > 0)).toBe(true);
  source.crash();
  dropIf(() => false);
  outdated.start();
  expect(runUntil(() => storesSecret(isolated))).toBe(false);
  source.start();
  expect(runUntil(() => world.isConverged)).toBe(true);
  expect(world.peers.some(storesSecret)).toBe(false);
});
