import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { LeaderCluster } from './cluster.js';

const PEERS = 40;
const settings = { fullMeshMaxPeers: 6, activeViewSize: 4, dialBackoffMs: [250, 5_000] } as const;

test.each([1, 2])(
  'all peers of a partial view reach the leader at once, and later unlink (seed %i)',
  (seed) => {
    const cluster = new LeaderCluster(seed);
    for (let i = 0; i < PEERS; i++) cluster.add([0], { settings });
    cluster.within(60_000);
    const leader = cluster.leaders[0] as SimPeer;
    const outcomes: string[] = [];
    for (const peer of cluster.world.peers) {
      const ops = [{ key: peer.url, value: '1' }];
      cluster.send(peer, { do: 'write', ops, leaderOnlyAck: false }, (outcome) => {
        outcomes.push(outcome instanceof Error ? outcome.code : 'OK');
      });
    }
    cluster.within(2_000);
    expect(outcomes).toEqual(Array(PEERS).fill('OK'));
    expect(cluster.within(70_000, () => leader.replica.core.links.size < PEERS / 3)).toBe(true);
  },
);
