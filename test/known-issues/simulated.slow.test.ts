import { expect } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.js';
import { World } from '../../simulator/world.js';
import { isLive } from '../../src/model/cell.js';
import type { PeerMessage } from '../../src/protocol/messages.js';
import { getOnlyBucket, planPeers, rewriteMessages, scriptPlan } from '../simulation/mutants/mutant.js';
import { PlanExecutor } from '../simulation/plan-executor.js';
import type { PlannedPeer, Write } from '../simulation/plan/plan.js';
import { describeKnownIssue } from './known-issue.js';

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

describeKnownIssue('whether a sync restores a deleted value outside the GC watermark', false, () => {
  const { join, write, dropIf, runUntil } = createScenario();
  const source = join();
  const outdated = join(0);
  const lagging = join(0);
  // `lagging` receives the delete but not the value, so the watermark omits the value.
  const { writerId } = outdated.replica.core;
  dropIf((message, to) => {
    if (to !== lagging) return false;
    return message.type === 'chunk' || (message.type === 'push' && message.frame.writerId === writerId);
  });
  write(outdated, { do: 'set', key: 'secret', n: 1 });
  expect(storesSecret(source)).toBe(true);
  outdated.crash();
  for (let n = 0; n < KEPT_KEYS; n++) write(source, { do: 'set', key: `k${n}`, n: 1 });
  write(source, { do: 'delete', key: 'secret' });
  expect(runUntil(() => getOnlyBucket(source).tombstones === 0)).toBe(true);
  lagging.crash();

  dropIf(isLaterChunk);
  const fresh = join(0, 1, 2);
  source.crash();
  dropIf(() => false);
  lagging.start();
  runUntil();
  lagging.crash();
  outdated.start();
  return runUntil(() => storesSecret(fresh));
});
