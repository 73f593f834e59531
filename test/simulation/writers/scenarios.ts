/** Cases that random faults rarely reach, or in which the number of writer ids is exact. Each throws a `Violation`. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { getMessageType } from '../../../simulator/sim-network.ts';
import { Violation } from '../violation.ts';
import { COUNTS, WriterWorld } from './writer-world.ts';

const SETTLE_MS = 300;
const COLLECTION_MS = 60_000;
const NO_DISCOVERY = { discovery: false };

function expectIds({ checks: { writerIds } }: WriterWorld, limit: number): void {
  if (writerIds.size > limit) throw new Violation('piled up', `${writerIds.size} writer ids, not ${limit}`);
}

/** Starts the peers, lets them write at once, and stops them. */
function deploy(world: WriterWorld, ...pods: SimPeer[]): void {
  for (const pod of pods) {
    if (!pod.running) pod.start();
    world.writeAll(pod);
  }
  for (const pod of pods) world.finishWrites(pod);
  world.advance(SETTLE_MS);
  for (const pod of pods) world.stop(pod);
  world.advance(SETTLE_MS);
}

/** Returns a member with one pooled id, and the stopped peer that has handed it in. */
function startWithPool(): { world: WriterWorld; lender: SimPeer; pod: SimPeer } {
  const world = new WriterWorld(1);
  const lender = world.add([]);
  const pod = world.addTemporary([lender]);
  deploy(world, pod);
  return { world, lender, pod };
}

/** Lets one of two outdated peers purge a deleted value. Its source is lost before it sends the delta. */
function loseSourceAfterPurge(): void {
  const world = new WriterWorld(1);
  const source = world.add([]);
  const purged = world.addTemporary([source]);
  const outdated = world.addTemporary([source, purged]);
  const hasValue = (peer: SimPeer): boolean => peer.view.get(COUNTS, 'key').length > 0;
  source.write(COUNTS, { key: 'key', increment: 1 });
  world.advance(SETTLE_MS);
  for (const peer of [purged, outdated]) peer.leave();
  source.write(COUNTS, { key: 'key', value: null });
  world.advance(COLLECTION_MS);
  purged.start();
  world.run(world.now + COLLECTION_MS, () => !hasValue(purged));
  source.leave();
  outdated.start();
  world.advance(COLLECTION_MS);
  if (hasValue(purged) || hasValue(outdated)) throw new Violation('diverged', 'the deleted value remains');
}

function blockSync(world: WriterWorld, peer: SimPeer): void {
  const carriesWrites = (bytes: Uint8Array): boolean => ['chunk', 'push'].includes(getMessageType(bytes));
  world.network.tamper = (_from, to, bytes) => (to === peer && carriesWrites(bytes) ? undefined : bytes);
}

export const SCENARIOS: Readonly<Record<string, () => void>> = {
  'a purge without its delta spreads, and is no divergence': loseSourceAfterPurge,

  'peers that start together find the ids at all members'() {
    const world = new WriterWorld(1);
    const seed = world.add([]);
    world.add([seed]);
    world.add([seed]);
    world.advance(SETTLE_MS);
    const pods = Array.from({ length: 6 }, () => world.addTemporary([seed], { durable: false }));
    for (let i = 0; i < 5; i++) deploy(world, ...pods);
    // A peer may miss an id that is moving between two members.
    expectIds(world, pods.length + 2);
  },

  'ids return to a member that has restarted'() {
    const world = new WriterWorld(1);
    const lender = world.add([], NO_DISCOVERY);
    world.add([lender], NO_DISCOVERY);
    const pod = world.addTemporary([lender], NO_DISCOVERY);
    for (let i = 0; i < 5; i++) {
      deploy(world, pod);
      world.stop(lender);
      lender.start();
      world.advance(6_000);
    }
    expectIds(world, 2);
  },

  'an old disk does not revive a deleted counter'() {
    const { world, lender, pod } = startWithPool();
    const deleter = world.addTemporary([lender]);
    world.advance(SETTLE_MS);
    // Without offers, the delete gets another writer id than the total.
    world.network.partition(deleter, lender);
    world.advance(SETTLE_MS);
    deleter.write(COUNTS, { key: 'key', value: null });
    world.finishWrites(deleter);
    // These peers collect the tombstone without a grace period.
    for (const peer of [lender, deleter]) peer.take({ kind: 'memory', state: 'full' });
    world.network.heal();
    world.advance(60_000);
    deploy(world, pod);
    expectIds(world, 2);
    world.checkFinalState();
  },

  'a write does not wait for a frozen lender'() {
    const { world, lender, pod } = startWithPool();
    pod.start();
    world.advance(SETTLE_MS);
    lender.stop(10_000);
    world.writeAll(pod);
    world.advance(2_001);
    if (world.checks.isWriting(pod)) throw new Violation('hang', 'the write still waits');
  },

  'a peer that cannot sync sets values under the borrowed id, and counts under a new one'() {
    const { world, lender } = startWithPool();
    const pod = world.addTemporary([lender]);
    blockSync(world, pod);
    pod.set('key', 'value');
    world.finishWrites(pod);
    expectIds(world, 1);
    deploy(world, pod);
    world.network.tamper = undefined;
    deploy(world, pod, world.addTemporary([lender]));
    expectIds(world, 2);
  },

  'a new member with a slow clock continues the id after a restart, before it has synced'() {
    const { world, lender } = startWithPool();
    const member = world.add([lender], { skewMs: -10_000 });
    blockSync(world, member);
    world.advance(SETTLE_MS);
    world.stop(member);
    member.start();
    member.set('key', 'value');
    world.finishWrites(member);
    expectIds(world, 1);
  },

  'an id with lost writes is not lent'() {
    const { world, lender, pod } = startWithPool();
    pod.start();
    world.advance(SETTLE_MS);
    world.network.tamper = (_from, _to, bytes) => (getMessageType(bytes) === 'push' ? undefined : bytes);
    world.writeAll(pod);
    world.stop(pod);
    world.network.tamper = undefined;
    world.advance(SETTLE_MS);
    deploy(world, world.addTemporary([lender]));
    if (world.checks.loans > 1) throw new Violation('lent', 'a peer has borrowed an id that it cannot use');
  },

  'a borrower pushes its writes, although it has received those of the last holder'() {
    const world = new WriterWorld(1);
    const first = world.add([]);
    const second = world.add([first], { durable: false });
    const leaver = world.add([first], { durable: false });
    world.advance(SETTLE_MS);
    deploy(world, leaver);
    world.writeAll(second);
    world.finishWrites(second);
    expectIds(world, 1);
    if (second.replica.core.counters.pushesSent === 0) {
      throw new Violation('not pushed', 'all links are lazy');
    }
  },
};
