import { beforeEach, describe, expect, test } from '@jest/globals';
import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import type { CommandResult } from '../../../src/model/consensus/leader-command-types.ts';
import { decodeMessage } from '../../../src/protocol/codec.ts';
import { activeLinks } from '../../../src/replica/core/replica-core.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

// `cluster.add` takes the configured voters: either their number, or a list of peer indexes.

const SETTLE_MS = 10_000;
const LOCK = { do: 'lock', mode: 'exclusive', ttlMs: 100, waitMs: 0, waitedMs: 0, by: 'test' } as const;

let cluster: LeaderCluster;
beforeEach(() => {
  cluster = new LeaderCluster(1);
});

const withSeeds = (...indexes: number[]): Partial<SimPeerOptions> => ({ peers: indexes.map(buildPeerUrl) });

const getGroupId = (peer: SimPeer): string | undefined =>
  getRaftGroup(peer).context.log.hardState.bootstrapConfig?.writerId;

/** Checks that `added` starts no group while `firstVoter` is down, and joins its group when it returns. */
function expectToWaitFor(firstVoter: SimPeer, added: SimPeer): void {
  cluster.within(SETTLE_MS);
  expect(getGroupId(added)).toBeUndefined();
  firstVoter.start();
  cluster.within(SETTLE_MS);
  expect(getGroupId(added)).toBeDefined();
  expect(getGroupId(added)).toBe(getGroupId(firstVoter));
}

function stopAfterBootstrap(firstVoter: SimPeer): SimPeer {
  cluster.within(2 * SETTLE_MS);
  firstVoter.leave();
  return firstVoter;
}

describe('a new peer does not bootstrap', () => {
  test.each([
    ['a number', 1],
    ['a list', [1]],
  ])('with %s of voters, while a seed is unreachable', (_name, voters) => {
    const firstVoter = stopAfterBootstrap(cluster.add(1));
    expectToWaitFor(firstVoter, cluster.add(voters, withSeeds(0)));
  });

  test('while the seed of its seed is unreachable', () => {
    const firstVoter = stopAfterBootstrap(cluster.add(1));
    const added = cluster.add(1, withSeeds(2));
    cluster.add(1, withSeeds(0));
    expectToWaitFor(firstVoter, added);
  });

  test('while its seed lacks the bucket, and a holder is unreachable', () => {
    const firstVoter = cluster.add(1);
    cluster.add(undefined, { ...withSeeds(0), settings: { buckets: { other: { policy: 'lww' } } } });
    stopAfterBootstrap(firstVoter);
    expectToWaitFor(firstVoter, cluster.add([2], withSeeds(1)));
  });
});

test('the status names an unreachable seed, and removing that seed ends the wait', () => {
  const peer = cluster.add(1, withSeeds(1));
  cluster.within(SETTLE_MS);
  expect(getRaftGroup(peer).leadership.warning).toContain(`removePeer ${buildPeerUrl(1)}`);
  peer.request({ kind: 'removePeer', target: buildPeerUrl(1) });
  cluster.within(SETTLE_MS);
  expect(getRaftGroup(peer).role).toBe('leader');
});

test('a config needs voters only while all seeds answer, and are too few to vote', () => {
  const peer = cluster.add(undefined, withSeeds(1));
  const seed = cluster.add(undefined);
  cluster.within(SETTLE_MS);
  expect(getRaftGroup(peer).bootstrapper.needsVoters).toBe(true);
  seed.leave();
  cluster.within(SETTLE_MS);
  expect(getRaftGroup(peer).bootstrapper.needsVoters).toBe(false);
});

test('an unreachable IPv6 address of a dual-stack name does not block the bootstrap', () => {
  const peers = [0, 1].map(() => cluster.add(1, { settings: { usesDns: true } }));
  const urls = [buildPeerUrl(0), buildPeerUrl(1), 'http://[::2]:3001'];
  for (const peer of peers) peer.take({ kind: 'resolved', urls });
  cluster.within(SETTLE_MS);
  expect(cluster.leaders).toHaveLength(1);
});

test('peers with a partial view bootstrap one group', () => {
  const settings = { fullMeshMaxPeers: 6, activeViewSize: 4 };
  const seeds = Array.from({ length: 10 }, (_, index) => index);
  // The last peer starts two seconds after the others.
  for (let i = 0; i < seeds.length - 1; i++) cluster.add(3, { ...withSeeds(...seeds), settings });
  cluster.within(2_000);
  cluster.add(3, { ...withSeeds(...seeds), settings });
  cluster.within(SETTLE_MS, () => cluster.world.peers.every(getGroupId));
  cluster.within(1_000);
  expect(new Set(cluster.world.peers.map(getGroupId)).size).toBe(1);
  expect(cluster.leaders).toHaveLength(1);
});

describe.each([1, 2, 3])('voters link to each other in a partial view (seed %i)', (seed) => {
  const settings = { fullMeshMaxPeers: 6, activeViewSize: 4 };
  const voters = [13, 14, 15];

  test.each([
    ['lists them', voters],
    ['has only seeds', undefined],
  ])('if the config %s', (_name, listed) => {
    cluster = new LeaderCluster(seed);
    for (let i = 0; i < 13; i++) cluster.add(voters, { ...withSeeds(0), settings });
    for (let missing = voters.length; missing > 0; missing--) {
      cluster.within(SETTLE_MS);
      cluster.add(listed, { ...withSeeds(...voters), settings });
    }
    cluster.within(SETTLE_MS, () => cluster.leaders.length > 0);
    expect(cluster.leaders).toHaveLength(1);
  });
});

test('fencing tokens increase after the only copy of a bucket was lost', () => {
  const peer = cluster.add(1);
  const takeToken = (): number => {
    cluster.within(1_000);
    const result = cluster.execute(peer, { ...LOCK, name: 'job', id: 'test' }) as CommandResult;
    return result.held?.fencingToken ?? NaN;
  };
  const before = takeToken();
  peer.wipe();
  peer.start();
  expect(takeToken()).toBeGreaterThan(before);
});

test('a new voter that joins through a peer without the bucket waits for a link to a holder', () => {
  const firstVoter = cluster.add(1, { discovery: false });
  const settings = { buckets: { other: { policy: 'lww' } } } as const;
  cluster.add(undefined, { ...withSeeds(0), discovery: false, settings });
  cluster.within(SETTLE_MS);
  const added = cluster.add([2], { ...withSeeds(1), discovery: false });
  cluster.within(SETTLE_MS);
  expect(getGroupId(added)).toBeUndefined();
  expect(getRaftGroup(added).leadership.warning).toContain('addPeer');
  added.request({ kind: 'addPeer', url: firstVoter.url });
  cluster.within(SETTLE_MS);
  expect(getGroupId(added)).toBe(getGroupId(firstVoter));
});

test('the first peer of a cascade bootstraps, although a holder is not its neighbour', () => {
  const last = cluster.add([2], { discovery: false });
  cluster.add([2], { ...withSeeds(0), discovery: false });
  cluster.within(SETTLE_MS);
  cluster.add([2], { ...withSeeds(1), discovery: false });
  cluster.within(SETTLE_MS);
  expect(getGroupId(last)).toBeDefined();
});

const WITHOUT_BUCKET = { buckets: { other: { policy: 'lww' } } } as const;
const addRelay = (...seeds: number[]): SimPeer =>
  cluster.add(undefined, { ...withSeeds(...seeds), discovery: false, settings: WITHOUT_BUCKET });
const addSoleVoter = (...seeds: number[]): SimPeer => {
  const ownIndex = cluster.world.peers.length;
  return cluster.add([ownIndex], { ...withSeeds(...seeds), discovery: false });
};

test.each([
  ['a number', 3],
  ['a list', [0, 1, 2]],
])('with %s of voters, the status names a linked voter that lacks the bucket', (_name, voters) => {
  const first = cluster.add(voters, withSeeds(9));
  const second = cluster.add(voters, withSeeds(0));
  cluster.add(voters, withSeeds(0));
  cluster.within(SETTLE_MS);
  second.leave();
  cluster.within(SETTLE_MS);
  expect(getRaftGroup(first).leadership.warning).toContain('is unreachable');
  Object.assign(second.options, { settings: WITHOUT_BUCKET });
  second.start();
  cluster.within(SETTLE_MS);
  expect(getRaftGroup(first).leadership.warning).toContain('is linked, but does not have the bucket');
});

describe('a poll', () => {
  const isReply = (bytes: Uint8Array): boolean => decodeMessage(bytes).type === 'bootstrapReply';

  test('completes although a link between two other peers is silent', () => {
    const one = addRelay();
    const two = addRelay(0);
    cluster.within(SETTLE_MS);
    cluster.world.network.partition(one, two, 'hold');
    const candidate = addSoleVoter(0, 1);
    cluster.within(SETTLE_MS, () => getGroupId(candidate) !== undefined);
    expect(getGroupId(candidate)).toBeDefined();
    // The poll has not waited for the silent link to close.
    for (const { replica } of [one, two]) expect(activeLinks(replica.core)).toHaveLength(2);
  });

  test('is repeated until the reply of the most distant peer arrives', () => {
    const distant = addRelay();
    for (let i = 0; i < 3; i++) addRelay(i);
    cluster.within(SETTLE_MS);
    const { network } = cluster.world;
    network.tamper = (from, _to, bytes) => (from === distant && isReply(bytes) ? undefined : bytes);
    const candidate = addSoleVoter(3);
    cluster.within(SETTLE_MS);
    expect(getGroupId(candidate)).toBeUndefined();
    network.tamper = undefined;
    cluster.within(SETTLE_MS);
    expect(getGroupId(candidate)).toBeDefined();
  });

  test('is not repeated while replies keep arriving', () => {
    const relays = 20;
    addRelay();
    for (let i = 1; i < relays; i++) addRelay(i - 1);
    cluster.within(SETTLE_MS);
    const { network } = cluster.world;
    network.getDistanceMs = () => 100;
    const candidate = addSoleVoter(relays - 1);
    cluster.within(2 * SETTLE_MS);
    expect(getGroupId(candidate)).toBeDefined();
    expect(network.sent.get('bootstrapQuery')).toBe(relays);
  });

  test('is not repeated on a link with a round trip of a second', () => {
    addRelay();
    const { network } = cluster.world;
    network.getDistanceMs = () => 500;
    const candidate = addSoleVoter(0);
    cluster.within(2 * SETTLE_MS);
    expect(getGroupId(candidate)).toBeDefined();
    expect(network.sent.get('bootstrapQuery')).toBe(1);
  });
});

describe('of two holders with disjoint voters, only one bootstraps', () => {
  function expectOneLeader(holders: readonly SimPeer[]): void {
    cluster.within(SETTLE_MS);
    expect(holders.filter((holder) => getRaftGroup(holder).role === 'leader')).toHaveLength(1);
  }

  test.each([1, 4])('if %i peers without the bucket are between them', (relays) => {
    const firstVoter = addSoleVoter();
    for (let i = 0; i < relays; i++) addRelay(i);
    cluster.within(SETTLE_MS, () => getRaftGroup(firstVoter).role === 'leader');
    const added = addSoleVoter(relays);
    expectOneLeader([firstVoter, added]);
    expect(getRaftGroup(added).leadership.warning).toContain('addPeer');
  });

  test('if they join at the same time', () => {
    addRelay();
    expectOneLeader([addSoleVoter(0), addSoleVoter(0)]);
  });

  test('if they are neighbours', () => {
    expectOneLeader([addSoleVoter(1), addSoleVoter(0)]);
  });

  test('if the peers between them have not reached the first yet', () => {
    const firstVoter = stopAfterBootstrap(addSoleVoter());
    addRelay(0);
    addRelay(1);
    const added = addSoleVoter(2);
    cluster.within(SETTLE_MS);
    expect(getRaftGroup(added).leadership.warning).toContain(`its seed ${firstVoter.url}`);
    firstVoter.start();
    expectOneLeader([firstVoter, added]);
  });

  test('in a partial view', () => {
    const settings = { fullMeshMaxPeers: 6, activeViewSize: 4 };
    for (let i = 0; i < 12; i++) {
      cluster.add(undefined, { ...withSeeds(0), settings: { ...settings, ...WITHOUT_BUCKET } });
    }
    cluster.within(2_000);
    const one = cluster.add([12], { ...withSeeds(3), settings });
    const two = cluster.add([13], { ...withSeeds(9), settings });
    expectOneLeader([one, two]);
  });
});

test('the unreachable seed of a non-voter does not block the voters that it has joined', () => {
  cluster.add([1, 2], withSeeds(9));
  cluster.add([1, 2]);
  cluster.within(1_000);
  cluster.add([1, 2]);
  cluster.within(SETTLE_MS);
  expect(cluster.leaders).toHaveLength(1);
});
