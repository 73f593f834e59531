import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, buildPeerUrl, World } from '../../simulator/world.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import type { LeaderCommand } from '../../src/model/consensus/leader-command-types.ts';
import type { MemoryState } from '../../src/model/memory-state.ts';
import type { LocalOp } from '../../src/model/write-op.ts';
import { toSetMemberKey, PRESENT } from '../../src/model/policies/set.ts';
import type { PolicyName } from '../../src/model/policies/policy.ts';
import { LeaderCluster } from './leader/cluster.ts';

const setMemory = (peer: SimPeer, state: MemoryState): void => peer.take({ kind: 'memory', state });

function listKeys(peer: SimPeer): string[] {
  const keys = [...peer.view.cells(BUCKET, {})].flatMap(([entry]) => entry?.key ?? []);
  // Skip internal keys, which start with a control character.
  return keys.filter((key) => key > '\u0001');
}

const makeKeys = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const advance = (world: World, ms: number): void => void world.run(world.now + ms);

/** Commits the ops at the peer, and returns `ok` or the error code. */
function commit(world: World, peer: SimPeer, ops: LocalOp[], bucket = BUCKET): string {
  let outcome = 'unanswered';
  world.observer.handled = (_peer, _input, { writeOutcomes = [] }) => {
    const [result] = writeOutcomes;
    if (result) outcome = result instanceof RumeurError ? result.code : 'ok';
  };
  peer.take({ kind: 'writes', writes: [{ bucket, ops }] });
  advance(world, 200);
  return outcome;
}

function openPair(seed: number): [world: World, large: SimPeer, small: SimPeer] {
  const world = new World(seed);
  const large = world.addPeer({});
  const small = world.addPeer({ peers: [buildPeerUrl(0)] });
  advance(world, 2_000);
  return [world, large, small];
}

describe.each<[PolicyName, (key: string) => LocalOp]>([
  ['lww', (key) => ({ key, value: '1' })],
  ['siblings', (key) => ({ key, value: '1' })],
  ['counter', (key) => ({ key, increment: 1 })],
  ['set', (key) => ({ key: toSetMemberKey('set', key), value: PRESENT })],
])('a %s bucket', (policy, put) => {
  test.each<[MemoryState, string, string]>([
    ['warning', 'ok', 'ok'],
    ['full', 'MEMORY_FULL', 'ok'],
    ['critical', 'MEMORY_FULL', 'MEMORY_FULL'],
  ])('in memory state %s, returns %s for a new key and %s for an overwrite', (state, onNew, onOverwrite) => {
    const world = new World(1, { policies: { [BUCKET]: policy } });
    const peer = world.addPeer({});
    commit(world, peer, [put('old')]);
    setMemory(peer, state);
    expect(commit(world, peer, [put('new')])).toBe(onNew);
    expect(commit(world, peer, [put('old')])).toBe(onOverwrite);
    expect(commit(world, peer, [{ key: put('old').key, value: null }])).toBe('ok');
    setMemory(peer, 'ok');
    expect(commit(world, peer, [put('new')])).toBe('ok');
  });
});

test('a peer with full memory rejects a whole batch if it contains one new key', () => {
  const [world, peer] = openPair(1);
  commit(world, peer, [{ key: 'old', value: '1' }]);
  setMemory(peer, 'full');
  const ops = ['old', 'new'].map((key) => ({ key, value: '2' }));
  expect(commit(world, peer, ops)).toBe('MEMORY_FULL');
  expect(peer.view.get(BUCKET, 'old')[0]?.value).toBe('1');
});

describe.each([1, 2, 3])('replication, seed %i', (seed) => {
  test('continues at a peer whose memory is full', () => {
    const [world, large, small] = openPair(seed);
    setMemory(small, 'full');
    large.set('k', 'v');
    advance(world, 1_000);
    expect(listKeys(small)).toEqual(['k']);
  });

  test('pauses at a peer whose memory is critical, without advancing its vector, and resumes afterwards', () => {
    const [world, large, small] = openPair(seed);
    large.set('old', 'v');
    advance(world, 1_000);
    setMemory(small, 'critical');
    for (let round = 0; round < 100; round++) {
      large.setAll(makeKeys(`${round}:`, 10), 'v');
      advance(world, 1_000);
    }
    expect(listKeys(small)).toEqual(['old']);
    expect(small.bucket.vector.count()).toBe(1);
    // The peer that is critically low on memory does not download the data repeatedly, and does not lose its
    // link.
    expect(small.replica.core.counters.graftsSent).toBe(0);
    expect(large.replica.core.counters.deltaEntriesSent).toBeLessThan(4_000);
    expect(large.hasLogged('disconnected')).toBe(false);
    expect(small.hasLogged('disconnected')).toBe(false);
    setMemory(small, 'full');
    advance(world, 5_000);
    expect(listKeys(small)).toEqual(listKeys(large));
  });

  test('lets a peer whose memory is critical remove deleted keys after it was evicted', () => {
    const [world, large, small] = openPair(seed);
    large.setAll(makeKeys('old', 10), 'v');
    advance(world, 10_000);
    setMemory(small, 'critical');
    for (const key of makeKeys('old', 10)) large.delete(key);
    advance(world, 60_000);
    expect(large.bucket.collectable).toBe(10);
    expect(small.bucket.permanentKeys).toBe(10);
    large.request({ kind: 'evict', target: small.replica.peerId });
    advance(world, 60_000);
    expect(large.bucket.collectable).toBe(0);
    large.request({ kind: 'addPeer', url: small.url });
    advance(world, 120_000);
    expect(listKeys(small)).toEqual([]);
  });
});

describe('a leader bucket', () => {
  const write = (key: string, value: string | null): LeaderCommand => ({
    do: 'write',
    ops: [{ key, value }],
    leaderOnlyAck: false,
  });

  function openVoters(): [cluster: LeaderCluster, leader: SimPeer, follower: SimPeer] {
    const cluster = new LeaderCluster(1);
    const voters = [0, 1, 2];
    const leader = cluster.add(voters);
    const follower = cluster.add(voters);
    cluster.add(voters);
    cluster.within(1_000);
    expect(cluster.leaders).toEqual([leader]);
    cluster.execute(leader, write('old', '1'));
    cluster.within(200);
    return [cluster, leader, follower];
  }

  test('rejects new keys when all voters have full memory, even if they are sent through a follower', () => {
    const [cluster] = openVoters();
    for (const voter of cluster.world.peers) setMemory(voter, 'full');
    // The first leader steps aside.
    cluster.within(5_000);
    const follower = cluster.world.peers.find((peer) => !cluster.leaders.includes(peer)) as SimPeer;
    expect(cluster.execute(follower, write('new', '1'))).toMatchObject({ code: 'MEMORY_FULL' });
    expect(cluster.execute(follower, write('old', '2'))).toHaveProperty('rows');
    expect(cluster.execute(follower, write('old', null))).toHaveProperty('rows');
  });

  test('continues without a follower whose memory is critical, and the follower catches up afterwards', () => {
    const [cluster, leader, follower] = openVoters();
    setMemory(follower, 'critical');
    for (const key of makeKeys('new', 20)) {
      expect(cluster.execute(leader, write(key, '1'))).toHaveProperty('rows');
    }
    cluster.within(5_000);
    expect(listKeys(follower)).toEqual(['old']);
    setMemory(follower, 'ok');
    cluster.within(2_000);
    expect(listKeys(follower)).toEqual(listKeys(leader));
  });
});
