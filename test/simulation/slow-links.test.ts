import { describe, expect, test } from '@jest/globals';
import type { NetworkOptions } from '../../simulator/sim-network.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { PUSH_WINDOW_BYTES } from '../../src/protocol/limits.ts';
import { getRaftGroup, LeaderCluster } from './leader/cluster.ts';

/** 64 kbit/s. */
const BYTES_PER_MS = 8;
const LARGE = JSON.stringify('x'.repeat(1_000_000));
const TRANSFER_MS = LARGE.length / BYTES_PER_MS;

describe.each([1, 2])('with %i sources behind links of 64 kbit/s', (sourceCount) => {
  function startSources(): { world: World; first: SimPeer; addRemote: () => SimPeer } {
    const world = new World(1, { network: { delayMs: [300, 300] } });
    const first = world.addPeer();
    if (sourceCount > 1) world.addPeer({ peers: [first.url] });
    const addRemote = (): SimPeer => {
      const remote = world.addPeer({ peers: world.peers.map(({ url }) => url) });
      world.network.getBytesPerMs = (from, to) => ([from, to].includes(remote) ? BYTES_PER_MS : Infinity);
      world.run(world.now + 10_000);
      return remote;
    };
    return { world, first, addRemote };
  }

  test('a peer joins in the time that the bytes need, without a reconnection', () => {
    const { world, first, addRemote } = startSources();
    first.set('photo', LARGE);
    first.set('price', '5');
    world.run(10_000);
    const remote = addRemote();
    const { dials } = world.network;
    expect(world.run(world.now + 1.1 * TRANSFER_MS, () => remote.bucket.permanentKeys === 2)).toBe(true);
    expect(world.network.dials).toBe(dials);
  });

  test('a large write arrives only once, and the delayed pongs do not look like a wrong clock', () => {
    const { world, first, addRemote } = startSources();
    const remote = addRemote();
    const before = remote.replica.core.counters.bytesReceived;
    first.set('photo', LARGE);
    expect(world.run(world.now + 1.1 * TRANSFER_MS, () => remote.bucket.permanentKeys === 1)).toBe(true);
    world.run(world.now + 2 * TRANSFER_MS);
    expect(remote.replica.core.counters.bytesReceived - before).toBeLessThan(1.1 * LARGE.length);
    expect(world.peers.some((peer) => peer.hasLogged('clock-skew'))).toBe(false);
  });

  test('a burst of small writes does not close the link', () => {
    const { world, first, addRemote } = startSources();
    const remote = addRemote();
    const { dials } = world.network;
    for (let i = 0; i < 1000; i++) first.set(`key${i}`, JSON.stringify('x'.repeat(300)));
    expect(world.run(world.now + TRANSFER_MS, () => remote.bucket.permanentKeys === 1000)).toBe(true);
    expect(world.network.dials).toBe(dials);
  });
});

describe('a leader', () => {
  function startVoters(network?: Partial<NetworkOptions>): { cluster: LeaderCluster; leader: SimPeer } {
    const cluster = new LeaderCluster(1, network);
    const settings = { pingTimeoutMs: 15_000, leader: { heartbeatMs: 100, electionTimeoutMs: 500 } };
    for (let i = 0; i < 3; i++) cluster.add([0, 1, 2], { settings });
    cluster.within(5_000);
    return { cluster, leader: cluster.leaders[0] as SimPeer };
  }
  const getTerm = (peer: SimPeer): number => getRaftGroup(peer).context.log.hardState.term;
  const write = (value: string) =>
    ({ do: 'write', ops: [{ key: 'key', value }], leaderOnlyAck: false }) as const;

  test.each([600, 1_000])(
    'is elected and stays with the default timeouts and round trips of %i ms',
    (rttMs) => {
      const { cluster } = startVoters({ delayMs: [rttMs / 2, rttMs / 2] });
      cluster.within(30_000);
      const terms = cluster.leaders.map(getTerm);
      expect(terms).toHaveLength(1);
      cluster.within(60_000);
      expect(cluster.leaders.map(getTerm)).toEqual(terms);
      cluster.leaders[0]?.crash();
      expect(cluster.within(30_000, () => cluster.leaders.length === 1)).toBe(true);
    },
  );

  test('stays in office while a large value delays its heartbeats', () => {
    const { cluster, leader } = startVoters();
    const term = getTerm(leader);
    const { permanentKeys } = leader.bucket;
    cluster.world.network.getBytesPerMs = () => BYTES_PER_MS;
    cluster.send(leader, write(LARGE));
    expect(cluster.within(1.1 * TRANSFER_MS, () => leader.bucket.permanentKeys > permanentKeys)).toBe(true);
    cluster.within(TRANSFER_MS);
    expect(cluster.world.peers.map(getTerm)).toEqual([term, term, term]);
  });

  test.each([1, 1_000_000])('commits %i bytes while forwarded replies keep its links full', (bytes) => {
    const { cluster, leader } = startVoters();
    const { permanentKeys } = leader.bucket;
    cluster.world.network.getBytesPerMs = () => 4_000;
    const fillLinks = (): void => {
      for (const { id, flow } of leader.replica.core.links.values()) {
        while (flow.sent - flow.acknowledged < 2 * PUSH_WINDOW_BYTES) {
          leader.take({ kind: 'relay', link: id, payload: new Uint8Array(100_000) });
        }
      }
      cluster.world.after(100, fillLinks);
    };
    fillLinks();
    cluster.send(leader, write(JSON.stringify('x'.repeat(bytes))));
    expect(cluster.within(5_000, () => leader.bucket.permanentKeys > permanentKeys)).toBe(true);
  });

  test.each([{ kind: 'disk', isStalled: true } as const, { kind: 'memory', state: 'full' } as const])(
    'that cannot store is replaced: %j',
    (input) => {
      const { cluster, leader } = startVoters();
      leader.take(input);
      cluster.within(3_000);
      expect(cluster.leaders).toHaveLength(1);
      expect(cluster.leaders[0]?.url).not.toBe(leader.url);
    },
  );

  test('is still elected if every heap is full, so that keys can be deleted', () => {
    const { cluster, leader } = startVoters();
    for (const peer of cluster.world.peers) peer.take({ kind: 'memory', state: 'full' });
    cluster.within(5_000);
    const term = getTerm(leader);
    cluster.within(10_000);
    expect(cluster.leaders.map(getTerm)).toEqual([term]);
  });

  test('that was elected with a full heap is replaced once the others have recovered', () => {
    const { cluster } = startVoters();
    for (const peer of cluster.world.peers) peer.take({ kind: 'memory', state: 'full' });
    cluster.within(5_000);
    const healthy = cluster.world.peers.filter((peer) => !cluster.leaders.includes(peer));
    for (const peer of healthy) peer.take({ kind: 'memory', state: 'ok' });
    expect(cluster.within(35_000, () => cluster.leaders.some((peer) => healthy.includes(peer)))).toBe(true);
  });
});
