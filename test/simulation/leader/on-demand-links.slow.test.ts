import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import type { Link } from '../../../src/protocol/link-state.ts';
import { findLink } from '../../../src/replica/core/replica-core.ts';
import { sampleRows } from '../../tools/long.ts';
import { LeaderCluster } from './cluster.ts';

const PEERS = 40;
const settings = { fullMeshMaxPeers: 6, activeViewSize: 4, dialBackoffMs: [250, 5_000] } as const;

test.each(sampleRows([1, 2], 1))(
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

function startCluster(): { cluster: LeaderCluster; leader: SimPeer; strangers: SimPeer[] } {
  const cluster = new LeaderCluster(1);
  for (let i = 0; i < 16; i++) cluster.add([0], { settings });
  cluster.within(20_000);
  const leader = cluster.leaders[0] as SimPeer;
  const isStranger = (peer: SimPeer): boolean =>
    peer !== leader && !findLink(leader.replica.core, peer.replica.peerId);
  return { cluster, leader, strangers: cluster.world.peers.filter(isStranger) };
}

test.each(['SURPLUS', 'DUPLICATE'])('a write that crosses a close with %s is sent again', (code) => {
  const { cluster, leader, strangers } = startCluster();
  const neighbour = cluster.world.peers.find(
    (peer) => peer !== leader && !strangers.includes(peer),
  ) as SimPeer;
  const link = findLink(neighbour.replica.core, leader.replica.peerId) as Link;
  let outcome: unknown;
  // The leader has closed the link, and its goodbye is still on the way.
  const leaderEnd = findLink(leader.replica.core, neighbour.replica.peerId) as Link;
  Object.assign(leaderEnd, { closing: true, goodbye: code });
  cluster.send(
    neighbour,
    { do: 'write', ops: [{ key: 'key', value: '1' }], leaderOnlyAck: false },
    (result) => {
      outcome = result;
    },
  );
  cluster.within(10);
  const goodbye = encodeMessage({ type: 'goodbye', code, reason: 'not needed' });
  neighbour.take({ kind: 'received', messages: [{ link: link.id, bytes: goodbye }] });
  cluster.within(10_000, () => outcome !== undefined);
  expect(outcome).toMatchObject({ rows: [{ found: false }] });
});

test('the leader dials a new voter that is outside its view', () => {
  const { cluster, leader, strangers } = startCluster();
  const peers = [leader, ...strangers.slice(0, 2)].map(({ replica }) => replica.peerId);
  const outcomes: unknown[] = [];
  for (let attempt = 0; attempt < 2; attempt++) {
    cluster.send(leader, { do: 'voters', peers }, (outcome) => outcomes.push(outcome));
    cluster.within(1_000);
  }
  expect(outcomes[0]).toMatchObject({ details: { isDialling: true } });
  expect(outcomes[1]).not.toBeInstanceOf(Error);
});
