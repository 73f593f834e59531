/**
 * A `member` with modified code forges writes in its own bucket. That must not harm the other buckets.
 * A real rollback leaves the same evidence, and must lose no write in the other buckets.
 */
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { type BucketName, CATALOG_BUCKET, type WriterId } from '../../../src/model/base/ids.js';
import { highest } from '../../../src/model/base/intervals.js';
import { listStoredNames } from '../../../src/model/placement/stored-names.js';
import { counterValue } from '../../../src/model/policies/counter.js';
import { getMessageType } from '../../../simulator/sim-network.js';
import { activeLinks } from '../../../src/replica/core/replica-core.js';
import { getCatalog } from '../buckets/bucket-cluster.js';
import { Violation } from '../violation.js';
import { startSecure } from './scenarios.js';
import { COUNTS, POLICIES, WriterWorld } from './writer-world.js';

const ROUNDS = 4;
const SYNC_MS = 60_000;
const INCREMENT = { key: 'key', increment: 1 };
const VALUES = 'default' as BucketName;
const PUT = { key: 'key', value: '1' };

function expectTotal(peer: SimPeer, name: BucketName, expected: number): void {
  const total = counterValue(peer.view.get(name, 'key'));
  if (total !== expected) throw new Violation('total', `the counter in ${name} is ${total}, not ${expected}`);
}

class ShopCluster {
  readonly world: WriterWorld;
  readonly lender: SimPeer;
  readonly pod: SimPeer;
  readonly addAdmin: () => SimPeer;
  /** The only bucket that the `member` holds. */
  readonly shop: BucketName;
  readonly member: SimPeer;

  constructor() {
    const { world, lender, admit } = startSecure({ policies: { ...POLICIES, [CATALOG_BUCKET]: 'lww' } });
    // The usual checks reject the sequence numbers that a victim skips.
    world.observer = {};
    this.world = world;
    this.lender = lender;
    this.addAdmin = () => admit('admin', false);
    this.member = admit('member', false);
    lender.take({
      kind: 'changeBucket',
      request: 1,
      change: { do: 'create', name: 'shop', policy: 'counter' },
    });
    this.pod = admit('admin', true);
    world.advance(SYNC_MS);
    this.shop = getCatalog(lender).find('shop').flatMap(listStoredNames)[0] as BucketName;
  }

  /** Increments a counter in both buckets. */
  count(peer: SimPeer): void {
    for (const name of [COUNTS, this.shop]) peer.write(name, INCREMENT);
    this.world.advance(SYNC_MS);
  }

  /** Claims a write of the id. By default, it leaves a gap after the real writes. */
  forge(writerId: WriterId, seq?: number): void {
    const { vector } = this.member.getBucket(this.shop);
    const forged = seq ?? highest(vector.get(writerId)) + 2;
    vector.add(writerId, forged, forged);
    this.world.advance(SYNC_MS);
  }

  /** Deploys the pod several times, and forges a write each time its id is in the pool. */
  forgePooledId(seq?: number): void {
    for (let round = 0; round < ROUNDS; round++) {
      this.count(this.pod);
      const { writerId } = this.pod.replica.core;
      this.stopPod();
      this.forge(writerId, seq);
      this.pod.start();
    }
  }

  /** Lets the lender count twice, and rolls its disk back to the first count. The lender stays stopped. */
  rollBack(afterBackup?: () => void): void {
    const { lender } = this;
    this.count(lender);
    lender.leave();
    lender.backUp();
    afterBackup?.();
    lender.start();
    this.count(lender);
    lender.leave();
    const isUnnoticed = true;
    lender.restore(isUnnoticed);
  }

  /** Starts the lender, and returns before the first vectors of its first link arrive. */
  linkLender(): void {
    const { world, lender } = this;
    lender.start();
    world.run(world.now + SYNC_MS, () => activeLinks(lender.replica.core).length > 0);
  }

  stopPod(): void {
    this.pod.take({ kind: 'releaseWriterIds', request: 0, includesOwn: true });
    this.pod.leave();
    this.world.advance(SYNC_MS);
  }

  expectIds(limit: number): void {
    const { size } = this.lender.getBucket(COUNTS).vector;
    if (size > limit) throw new Violation('piled up', `${size} writer ids, not ${limit}`);
  }

  expectTotal(name: BucketName, expected: number): void {
    expectTotal(this.lender, name, expected);
  }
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
export function rollBackWithOutdatedNeighbour(writeLost: (victim: SimPeer) => void): RolledBackCluster {
  const world = new WriterWorld(1);
  world.observer = {};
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

export const FORGERY_SCENARIOS: Readonly<Record<string, () => void>> = {
  'forged writes do not use up a pooled id'() {
    const run = new ShopCluster();
    run.forgePooledId();
    run.expectIds(1);
    for (const name of [COUNTS, run.shop]) run.expectTotal(name, ROUNDS);
  },

  'a forged write with the last sequence number stops only its own bucket'() {
    const run = new ShopCluster();
    run.forgePooledId(Number.MAX_SAFE_INTEGER);
    run.expectIds(1);
    run.expectTotal(COUNTS, ROUNDS);
    run.expectTotal(run.shop, 1);
  },

  'forged writes make a durable peer replace its id only once'() {
    const run = new ShopCluster();
    for (let round = 0; round < ROUNDS; round++) {
      run.count(run.lender);
      run.forge(run.lender.replica.core.writerId);
    }
    run.expectIds(2);
    for (const name of [COUNTS, run.shop]) run.expectTotal(name, ROUNDS);
  },

  'a forgery reissues no write that has spread in another bucket'() {
    const run = new ShopCluster();
    run.count(run.lender);
    run.forge(run.lender.replica.core.writerId);
    run.expectIds(1);
  },

  'forged writes do not use up a borrowed id'() {
    const run = new ShopCluster();
    for (let round = 0; round < ROUNDS; round++) {
      run.count(run.pod);
      if (round > 0) run.forge(run.pod.replica.core.writerId);
      run.count(run.pod);
      run.stopPod();
      run.pod.start();
    }
    run.expectIds(1);
    for (const name of [COUNTS, run.shop]) run.expectTotal(name, 2 * ROUNDS);
  },

  'a forgery repeats no increment that has spread in another bucket'() {
    const run = new ShopCluster();
    const { world, lender, member } = run;
    run.stopPod();
    const admin = run.addAdmin();
    run.count(lender);
    lender.leave();
    member.leave();
    admin.write(COUNTS, INCREMENT);
    // The link ends before any vector of the admin arrives.
    const carriesVector = (bytes: Uint8Array): boolean =>
      ['vectors', 'deltaRequest'].includes(getMessageType(bytes));
    world.network.tamper = (from, _to, bytes) => (from === admin && carriesVector(bytes) ? undefined : bytes);
    run.linkLender();
    lender.write(COUNTS, INCREMENT);
    world.run(world.now + SYNC_MS, () => counterValue(admin.view.get(COUNTS, 'key')) === 3);
    expectTotal(admin, COUNTS, 3);
    admin.leave();
    world.network.tamper = undefined;
    member.start();
    run.forge(lender.replica.core.writerId);
    admin.start();
    world.advance(SYNC_MS);
    run.expectTotal(COUNTS, 3);
  },

  'a forgery does not let an unsent write replace a later one'() {
    const run = new ShopCluster();
    const { world, lender } = run;
    run.stopPod();
    const admin = run.addAdmin();
    run.count(lender);
    for (const peer of [lender, admin]) peer.leave();
    lender.start();
    lender.write(VALUES, PUT);
    world.advance(SYNC_MS);
    admin.start();
    admin.write(VALUES, { ...PUT, value: '2' });
    admin.leave();
    run.forge(lender.replica.core.writerId);
    admin.start();
    world.advance(SYNC_MS);
    const [winner] = lender.view.get(VALUES, 'key');
    if (winner?.value !== '2') throw new Violation('stamp', 'the earlier write has won');
  },

  'a real rollback loses no write that precedes the first vectors of a link'() {
    const run = new ShopCluster();
    const { world, lender } = run;
    run.stopPod();
    run.addAdmin();
    run.rollBack();
    run.member.leave();
    run.linkLender();
    lender.write(COUNTS, INCREMENT);
    world.advance(SYNC_MS);
    run.expectTotal(COUNTS, 3);
  },

  'a real rollback counts each increment once if the new writes outnumber the lost ones'() {
    const run = new ShopCluster();
    const { world, lender } = run;
    run.stopPod();
    run.addAdmin();
    run.rollBack();
    run.member.leave();
    run.linkLender();
    for (let round = 0; round < ROUNDS; round++) lender.write(COUNTS, INCREMENT);
    world.advance(SYNC_MS);
    run.expectTotal(COUNTS, 2 + ROUNDS);
  },

  'a real rollback repeats no increment in a bucket that lost nothing'() {
    const { victim, reveal } = rollBackWithOutdatedNeighbour((peer) => peer.write(VALUES, PUT));
    victim.write(COUNTS, INCREMENT);
    reveal();
    expectTotal(victim, COUNTS, 1);
  },

  'a real rollback repeats no increment that has spread in its own bucket'() {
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

  'a real rollback loses no new write in a bucket that shows no evidence'() {
    const { world, victim, reveal } = rollBackWithOutdatedNeighbour((peer) => {
      peer.write(VALUES, PUT);
      for (let round = 0; round < 2; round++) peer.write(COUNTS, { ...INCREMENT, key: 'other' });
    });
    for (const key of ['key', 'last']) victim.write(COUNTS, { ...INCREMENT, key });
    reveal();
    for (const peer of world.peers) expectTotal(peer, COUNTS, 1);
  },

  'a real rollback loses no write in a bucket that the restored store had never written'() {
    const { victim, outdated, reveal } = rollBackWithOutdatedNeighbour((peer) =>
      peer.write(COUNTS, INCREMENT),
    );
    outdated.leave();
    victim.write(COUNTS, INCREMENT);
    reveal();
    expectTotal(victim, COUNTS, 2);
  },

  'a real rollback loses no offline write that follows a link to an outdated peer'() {
    const run = new ShopCluster();
    const { world, lender, member } = run;
    run.stopPod();
    const outdated = run.addAdmin();
    const current = run.addAdmin();
    run.rollBack(() => outdated.leave());
    for (const peer of [member, current]) peer.leave();
    for (const peer of [lender, outdated]) peer.start();
    world.advance(SYNC_MS);
    outdated.leave();
    world.advance(SYNC_MS);
    lender.write(COUNTS, INCREMENT);
    for (const peer of [member, current]) {
      peer.start();
      world.advance(SYNC_MS);
    }
    run.expectTotal(COUNTS, 3);
  },
};
