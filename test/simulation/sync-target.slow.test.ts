import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { isPermanent } from '../../src/model/cell.ts';
import type { PeerMessage } from '../../src/protocol/messages.ts';
import { flushedVector } from './checks/tombstones.ts';
import { getOnlyBucket, planPeers, rewriteMessages, scriptPlan } from './mutants/mutant.ts';
import { PlanExecutor } from './plan-executor.ts';
import type { PlannedPeer, Write } from './plan/plan.ts';

const SEED = 1;
const KEPT_KEYS = 12;
/** Long enough for an automatic eviction, several dials and several rounds of anti-entropy. */
const WAIT_MS = 40_000;

const storesSecret = (peer: SimPeer): boolean =>
  peer.view.get(getOnlyBucket(peer).name, 'secret').some(isPermanent);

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
    dropIf: (isLost: (message: PeerMessage, to: SimPeer) => boolean): void => {
      const installFilter = rewriteMessages((message, _from, to) =>
        isLost(message, to) ? undefined : message,
      );
      installFilter(world);
    },
  };
}

type SyncScenario = ReturnType<typeof createScenario>;

/** Selects every chunk for `source`, and all but the first chunk of any other delta. */
const interruptDeltas =
  (source: SimPeer) =>
  (message: PeerMessage, to: SimPeer): boolean => {
    if (to === source) return message.type === 'chunk';
    return isLaterChunk(message);
  };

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
  expect(getOnlyBucket(source).collectable).toBe(0);
  expect(getOnlyBucket(isolated).collectable).toBe(0);

  dropIf(interruptDeltas(source));
  world.network.heal();
  expect(runUntil(() => getOnlyBucket(isolated).permanentKeys > 0)).toBe(true);
  source.crash();
  dropIf(() => false);
  outdated.start();
  expect(runUntil(() => storesSecret(isolated))).toBe(false);
  source.start();
  expect(runUntil(() => world.isConverged)).toBe(true);
  expect(world.peers.some(storesSecret)).toBe(false);
});

/** Interrupts a sync whose GC watermark includes a tombstone, but not the value that it deleted. */
function omitValueFromWatermark({ join, write, dropIf, runUntil }: SyncScenario) {
  const source = join();
  const outdated = join(0);
  const lagging = join(0);
  // `lagging` receives the delete but not the value, so the watermark omits the value.
  const { writerId } = outdated.replica.core;
  dropIf((message, to) => {
    if (to !== lagging) return false;
    if (message.type === 'push') return message.frame.writerId === writerId;
    return message.type === 'chunk';
  });
  write(outdated, { do: 'set', key: 'secret', n: 1 });
  expect(storesSecret(source)).toBe(true);
  outdated.crash();
  for (let n = 0; n < KEPT_KEYS; n++) write(source, { do: 'set', key: `k${n}`, n: 1 });
  write(source, { do: 'delete', key: 'secret' });
  expect(runUntil(() => getOnlyBucket(source).collectable === 0)).toBe(true);
  lagging.crash();

  dropIf(isLaterChunk);
  const fresh = join(0, 1, 2);
  source.crash();
  dropIf(() => false);
  lagging.start();
  runUntil();
  lagging.crash();
  return { syncing: fresh, outdated };
}

/** Interrupts a sync after which the source and the outdated peer each lack a part of the merged watermark. */
function splitMergedWatermark({ world, join, write, dropIf, runUntil }: SyncScenario) {
  const source = join();
  const outdated = join(0);
  const syncing = join(0);
  dropIf((message, to) => to === syncing && ['chunk', 'push'].includes(message.type));
  write(source, { do: 'set', key: 'secret', n: 1 });
  for (let n = 0; n < KEPT_KEYS; n++) write(source, { do: 'set', key: `k${n}`, n: 1 });
  world.network.split(new Set([source]));
  write(syncing, { do: 'delete', key: 'unrelated' });
  const hasOutdatedFlushed = (): boolean => {
    const { name, vector } = getOnlyBucket(syncing);
    return vector.within(flushedVector(outdated, name));
  };
  expect(runUntil(hasOutdatedFlushed)).toBe(true);
  outdated.crash();
  write(source, { do: 'delete', key: 'secret' });
  runUntil();
  expect(getOnlyBucket(source).collectable).toBe(0);
  expect(getOnlyBucket(syncing).collectable).toBe(0);

  dropIf(interruptDeltas(source));
  world.network.heal();
  expect(runUntil(() => getOnlyBucket(syncing).permanentKeys > 0)).toBe(true);
  source.crash();
  dropIf(() => false);
  runUntil();
  return { syncing, outdated };
}

describe.each([
  ['omits the deleted value', omitValueFromWatermark],
  ['has a part that only the outdated peer covers', splitMergedWatermark],
])('an interrupted sync whose watermark %s', (_, interrupt) => {
  function prepare() {
    const scenario = createScenario();
    return { ...scenario, ...interrupt(scenario) };
  }

  test('restores no deleted value, and ends when the source returns', () => {
    const { world, syncing, outdated, runUntil } = prepare();
    outdated.start();
    expect(runUntil(() => storesSecret(syncing))).toBe(false);
    for (const peer of world.peers) {
      if (!world.running.includes(peer)) peer.start();
    }
    expect(runUntil(() => world.isConverged)).toBe(true);
    expect(world.peers.some(storesSecret)).toBe(false);
    expect(getOnlyBucket(syncing).syncTarget).toBeUndefined();
  });

  test('restores no deleted value after a restart', () => {
    const { syncing, outdated, runUntil } = prepare();
    syncing.crash();
    syncing.start();
    outdated.start();
    expect(runUntil(() => storesSecret(syncing))).toBe(false);
  });

  test('serves a new peer only after an operator has evicted the lost peers', () => {
    const { world, syncing, join, runUntil } = prepare();
    const added = join(world.peers.indexOf(syncing));
    expect(runUntil(() => getOnlyBucket(added).permanentKeys > 0)).toBe(false);
    expect(syncing.logEvents.map(({ event }) => event)).toContain('outdated-neighbour');
    for (const { peer } of [...syncing.replica.members.all()]) {
      const isRunning = world.running.some(({ replica }) => replica.peerId === peer);
      if (!isRunning) syncing.request({ kind: 'evict', target: peer });
    }
    expect(runUntil(() => getOnlyBucket(added).permanentKeys > 0)).toBe(true);
  });

  test('restores the value in a mutant whose target is its own watermark', () => {
    const { syncing, outdated, runUntil } = prepare();
    const bucket = getOnlyBucket(syncing);
    bucket.syncTarget = { collected: bucket.gcWatermark, awaited: bucket.gcWatermark };
    outdated.start();
    expect(runUntil(() => storesSecret(syncing))).toBe(true);
  });
});
