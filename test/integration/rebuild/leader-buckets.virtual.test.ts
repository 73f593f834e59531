import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import type { ReplicaSettings } from '../../../src/replica/replica.ts';
import { getRaftGroup, LeaderCluster } from '../../simulation/leader/cluster.ts';
import { backUp, restartEmpty } from './simulated-backup.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LOCK = { do: 'lock', mode: 'exclusive', ttlMs: 600_000, waitMs: 0, waitedMs: 0, by: 'test' } as const;

/** Starts three voters and a non-voter, and takes a backup while the lock `held` is held. */
function startCluster(seed: number, settings: Partial<ReplicaSettings> = {}) {
  const cluster = new LeaderCluster(seed);
  const { world } = cluster;
  for (let i = 0; i < 4; i++) cluster.add([0, 1, 2], { peers: [0, 1, 2, 3].map(buildPeerUrl), settings });
  let idCount = 0;
  const createId = (): string => String(idCount++);
  /** Acquires a lock, by default a new one, and returns its fencing token. */
  const lock = (name = `lock ${createId()}`): number => {
    expect(cluster.within(10_000, () => cluster.leaders.length > 0)).toBe(true);
    cluster.within(500);
    const id = createId();
    const result = cluster.execute(cluster.leaders[0] as SimPeer, { ...LOCK, name, id });
    expect(result).toHaveProperty('held');
    return (result as { held: { fencingToken: number } }).held.fencingToken;
  };
  lock('held');
  const ops = Array.from({ length: 20 }, (_, i) => ({ key: `key ${i}`, value: '1' }));
  cluster.execute(cluster.leaders[0] as SimPeer, { do: 'write', ops, leaderOnlyAck: false });
  const restore = backUp(cluster.leaders[0] as SimPeer, world.time);
  const rebuild = (restoring: readonly number[]): void => {
    for (const peer of world.peers) peer.wipe();
    for (const index of restoring) restore(world.peers[index] as SimPeer);
    for (const peer of world.peers.filter(({ running }) => !running)) {
      restartEmpty(peer);
      cluster.within(world.random.integer(0, 20));
    }
  };
  return { cluster, world, lock, rebuild };
}

const CASES = [[0], [2], [3], [0, 1, 2, 3]].flatMap((peers) =>
  [1, 2, 3, 4].map((seed) => [peers, seed] as const),
);

test.each(CASES)('a leader bucket continues after the peers %j restore it (seed %i)', (restoring, seed) => {
  // Even seeds configure the number of voters instead of their addresses.
  const buckets = { default: { policy: 'leader', voters: 3 } } as const;
  const settings = seed % 2 === 0 ? { buckets } : {};
  const { cluster, world, lock, rebuild } = startCluster(seed, settings);
  const lostToken = lock();
  rebuild(restoring);
  expect(lock('held')).toBeGreaterThan(lostToken);
  expect(cluster.within(20_000, () => world.isConverged)).toBe(true);
  for (const peer of world.peers) {
    expect(peer.bucket.permanentKeys).toBe(20);
    expect(peer.bucket.vector.size).toBe(1);
    expect(getRaftGroup(peer).context.log.voters).toHaveLength(3);
    expect(peer.hasLogged('group-id-mismatch')).toBe(false);
    // A feed cursor of the lost cluster expires, because it lacks a part of this watermark.
    const { writerId } = getRaftGroup(peer).context.log;
    expect(peer.bucket.removals.forgotten.dots.covers({ writerId, seq: lostToken + 100 })).toBe(true);
  }
});

test('fencing tokens increase through quorum recoveries and repeated rebuilds from one backup', () => {
  const { cluster, world, lock, rebuild } = startCluster(1);
  const tokens = [lock()];
  for (let round = 0; round < 3; round++) {
    const [survivor, ...others] = world.peers as [SimPeer, ...SimPeer[]];
    for (const peer of others) peer.crash();
    cluster.within(3000);
    expect(cluster.recoverQuorum(survivor)).toMatchObject({ kind: 'quorumRecovered' });
    tokens.push(lock());
    rebuild([0, 1, 2, 3]);
    tokens.push(lock());
  }
  const strictlyAscending = [...new Set(tokens)].sort((a, b) => a - b);
  expect(tokens).toEqual(strictlyAscending);
  expect(tokens.every(Number.isSafeInteger)).toBe(true);
});

test('the other voters elect no leader while they lack the indexes that the bootstrap skipped', () => {
  const { cluster, world, lock, rebuild } = startCluster(1);
  const lostToken = lock();
  rebuild([0, 1, 2, 3]);
  const [first, second] = world.peers as [SimPeer, SimPeer];
  const isBootstrapped = () => getRaftGroup(second).context.log.hardState.bootstrapConfig !== null;
  world.run(world.now + 5000, isBootstrapped);
  first.crash();
  expect(cluster.within(3000, () => cluster.leaders.length > 0)).toBe(false);
  first.start();
  expect(lock()).toBeGreaterThan(lostToken);
});
