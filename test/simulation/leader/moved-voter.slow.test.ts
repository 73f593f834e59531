import { expect, jest, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import { findWriteError } from '../../../src/runtime/inspection/find-write-error.ts';
import { listPeers } from '../../../src/runtime/inspection/peer-list.ts';
import { activeLinks } from '../../../src/replica/core/replica-core.ts';
import { getRaftGroup, LeaderCluster } from './cluster.ts';

const MOVED = { name: 'moved', url: buildPeerUrl(99) };
const LOCK = { do: 'lock', mode: 'exclusive', ttlMs: 100, waitMs: 0, waitedMs: 0, by: 'test' } as const;

/** Restarts the only voter of a cluster with partial views, with another name and address. */
function moveVoter(): { cluster: LeaderCluster; others: SimPeer[] } {
  const cluster = new LeaderCluster(1);
  const { world } = cluster;
  const settings = { fullMeshMaxPeers: 6, activeViewSize: 4 };
  const voter = cluster.add([0], { settings });
  const seed = cluster.add([0], { settings });
  const joiners = Array.from({ length: 14 }, () => cluster.add(undefined, { settings, peers: [seed.url] }));
  const others = [seed, ...joiners];
  cluster.within(10_000);
  // The first peers still have a pin for the former address after the move.
  expectLocks(cluster, others.slice(0, 8));
  voter.leave();
  cluster.within(1_000);
  Object.assign(voter.options.settings, MOVED);
  const byUrl = new Map(others.map((peer) => [peer.url, peer])).set(MOVED.url, voter);
  jest.spyOn(world, 'peerAt').mockImplementation((url) => byUrl.get(url));
  voter.start();
  cluster.within(5_000);
  return { cluster, others };
}

function expectLocks(cluster: LeaderCluster, peers: readonly SimPeer[]): void {
  for (const peer of peers) {
    const id = `job-${cluster.world.now}`;
    const result = cluster.execute(peer, { ...LOCK, name: id, id });
    expect(result).toBeDefined();
    expect(result).not.toBeInstanceOf(Error);
  }
}

test('every peer reports and reaches a leader that has a new name and address', () => {
  const { cluster, others } = moveVoter();
  for (const peer of others) {
    const { core } = peer.replica;
    const rows = listPeers(core, activeLinks(core), peer.replica);
    const row = rows.find(({ name }) => name === MOVED.name);
    // A seed keeps the address that the config gives it.
    if (row?.discoveredVia !== 'config') expect(row).toMatchObject(MOVED);
    const { leadership } = getRaftGroup(peer);
    expect(leadership.voters).toMatchObject([{ ...MOVED, state: 'up' }]);
    const conditions = { core, storeError: undefined, now: 0, wall: 0 };
    expect(findWriteError(conditions, 'default', leadership)).toBeUndefined();
  }
  expectLocks(cluster, others);
}, 120_000);
