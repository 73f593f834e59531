/** A rolled-back disk makes its peer reuse versions. The peer must neither lose nor repeat a write. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import { counterValue } from '../../../src/model/policies/counter.ts';
import { activeLinks } from '../../../src/replica/core/replica-core.ts';
import { Violation } from '../violation.ts';
import { COUNTS, WriterWorld } from './writer-world.ts';

const ROUNDS = 4;
const SYNC_MS = 60_000;
const INCREMENT = { key: 'key', increment: 1 };
const VALUES = 'default' as BucketName;
const PUT = { key: 'key', value: '1' };

function expectTotal(peer: SimPeer, name: BucketName, expected: number): void {
  const total = counterValue(peer.view.get(name, 'key'));
  if (total !== expected) throw new Violation('total', `the counter in ${name} is ${total}, not ${expected}`);
}

/** Lets a peer count twice, and rolls its disk back to the first count. The peer stays stopped. */
function rollBack(world: WriterWorld, victim: SimPeer, afterBackup?: () => void): void {
  const countAndLeave = (): void => {
    victim.write(COUNTS, INCREMENT);
    world.advance(SYNC_MS);
    victim.leave();
  };
  countAndLeave();
  victim.backUp();
  afterBackup?.();
  victim.start();
  countAndLeave();
  const isUnnoticed = true;
  victim.restore(isUnnoticed);
}

function createWorld(): WriterWorld {
  const world = new WriterWorld(1);
  // The usual checks reject reused versions.
  world.observer = {};
  return world;
}

/** Lets a rolled-back peer count after its first link has opened, and before the vectors of that link arrive. */
function countBeforeFirstVectors(increments: number): void {
  const world = createWorld();
  const victim = world.add([]);
  world.add([victim]);
  rollBack(world, victim);
  victim.start();
  world.run(world.now + SYNC_MS, () => activeLinks(victim.replica.core).length > 0);
  for (let round = 0; round < increments; round++) victim.write(COUNTS, INCREMENT);
  world.advance(SYNC_MS);
  expectTotal(victim, COUNTS, 2 + increments);
}

interface RolledBackCluster {
  readonly world: WriterWorld;
  readonly victim: SimPeer;
  readonly outdated: SimPeer;
  readonly reveal: () => void;
}

/**
 * Rolls a peer back to before `writeLost`, and starts it with an outdated neighbour. `reveal` starts the only peer
 * that has the lost writes.
 */
function rollBackWithOutdatedNeighbour(writeLost: (victim: SimPeer) => void): RolledBackCluster {
  const world = createWorld();
  const victim = world.add([]);
  const outdated = world.add([victim]);
  const current = world.add([victim]);
  victim.write(VALUES, PUT);
  world.advance(SYNC_MS);
  for (const peer of [victim, outdated]) peer.leave();
  victim.backUp();
  victim.start();
  writeLost(victim);
  world.advance(SYNC_MS);
  for (const peer of [victim, current]) peer.leave();
  const isUnnoticed = true;
  victim.restore(isUnnoticed);
  for (const peer of [victim, outdated]) peer.start();
  const reveal = (): void => {
    world.advance(SYNC_MS);
    current.start();
    world.advance(SYNC_MS);
  };
  return { world, victim, outdated, reveal };
}

export const ROLLBACK_SCENARIOS: Readonly<Record<string, () => void>> = {
  'a rollback loses no write that precedes the first vectors of a link'() {
    countBeforeFirstVectors(1);
  },

  'a rollback counts each increment once if the new writes outnumber the lost ones'() {
    countBeforeFirstVectors(ROUNDS);
  },

  'a rollback in another bucket does not let a write replace a later one'() {
    const { world, victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) =>
      peer.write(COUNTS, INCREMENT),
    );
    outdated.leave();
    victim.write(VALUES, PUT);
    world.advance(SYNC_MS);
    outdated.start();
    outdated.write(VALUES, { ...PUT, value: '2' });
    outdated.leave();
    reveal();
    outdated.start();
    world.advance(SYNC_MS);
    const [winner] = victim.view.get(VALUES, 'key');
    if (winner?.value !== '2') throw new Violation('stamp', 'the earlier write has won');
  },

  'a rollback repeats no increment in a bucket that lost nothing'() {
    const { victim, reveal } = rollBackWithOutdatedNeighbour((peer) => peer.write(VALUES, PUT));
    victim.write(COUNTS, INCREMENT);
    reveal();
    expectTotal(victim, COUNTS, 1);
  },

  'a rollback repeats no increment that has spread in its own bucket'() {
    const { world, victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) => {
      for (let round = 0; round < ROUNDS; round++) peer.write(COUNTS, { ...INCREMENT, key: 'other' });
    });
    victim.write(COUNTS, INCREMENT);
    world.advance(SYNC_MS);
    // A repair removes the original later, so the final value alone would prove nothing.
    world.observer = { handled: () => expectTotal(outdated, COUNTS, 1) };
    reveal();
    for (const peer of world.peers) expectTotal(peer, COUNTS, 1);
  },

  'peers agree on a counter that was deleted while its increment was reissued'() {
    const { world, victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) =>
      peer.write(VALUES, PUT),
    );
    victim.write(COUNTS, INCREMENT);
    world.advance(SYNC_MS);
    world.network.split(new Set([outdated]));
    outdated.write(COUNTS, { key: 'key', value: null });
    reveal();
    world.network.heal();
    world.advance(SYNC_MS);
    // The reissued copy may outlive the delete, which is a limit of the supported range.
    const total = counterValue(victim.view.get(COUNTS, 'key'));
    if (total > 1) throw new Violation('total', 'the increment counts twice');
    for (const peer of world.peers) expectTotal(peer, COUNTS, total);
  },

  'a rollback loses no new write in a bucket that shows no evidence'() {
    const { world, victim, reveal } = rollBackWithOutdatedNeighbour((peer) => {
      peer.write(VALUES, PUT);
      for (let round = 0; round < 2; round++) peer.write(COUNTS, { ...INCREMENT, key: 'other' });
    });
    for (const key of ['key', 'last']) victim.write(COUNTS, { ...INCREMENT, key });
    reveal();
    for (const peer of world.peers) expectTotal(peer, COUNTS, 1);
  },

  'a rollback loses no write in a bucket that the restored store had never written'() {
    const { victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) =>
      peer.write(COUNTS, INCREMENT),
    );
    outdated.leave();
    victim.write(COUNTS, INCREMENT);
    reveal();
    expectTotal(victim, COUNTS, 2);
  },

  'a rollback loses no first write to a bucket that follows a link to an outdated peer'() {
    const { world, victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) =>
      peer.write(COUNTS, INCREMENT),
    );
    world.advance(SYNC_MS);
    outdated.leave();
    world.advance(SYNC_MS);
    victim.write(COUNTS, INCREMENT);
    reveal();
    expectTotal(victim, COUNTS, 2);
  },

  'a rollback loses no offline write that follows a link to an outdated peer'() {
    const world = createWorld();
    const victim = world.add([]);
    const outdated = world.add([victim]);
    const current = world.add([victim]);
    rollBack(world, victim, () => outdated.leave());
    current.leave();
    for (const peer of [victim, outdated]) peer.start();
    world.advance(SYNC_MS);
    outdated.leave();
    world.advance(SYNC_MS);
    victim.write(COUNTS, INCREMENT);
    current.start();
    world.advance(SYNC_MS);
    expectTotal(victim, COUNTS, 3);
  },
};
