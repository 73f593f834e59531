import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { sampleRows } from '../tools/long.ts';
import { isFullMesh } from './mesh.ts';

/** An idle cluster in a full mesh. It counts the dials and the closed links after the mesh has formed. */
class Mesh extends World {
  #dialsToFormMesh = 0;
  closed = 0;

  constructor(size: number, seed: number) {
    super(seed);
    const settings = { fullMeshMaxPeers: 50 };
    const first = this.addPeer({ settings });
    for (let i = 1; i < size; i++) this.addPeer({ peers: [first.url], settings });
    this.run(20_500);
    expect(isFullMesh(this)).toBe(true);
    this.#dialsToFormMesh = this.network.dials;
    this.observer = {
      handled: (_, __, { closes }) => {
        this.closed += closes.length;
      },
    };
  }

  /** Dials since the mesh was formed. */
  get dials(): number {
    return this.network.dials - this.#dialsToFormMesh;
  }

  /** URLs of the peers that any peer has declared down. */
  get announced(): Set<string> {
    const events = this.peers.flatMap((peer) => peer.logEvents.filter(({ event }) => event === 'peer-down'));
    const urls = new Map(this.peers.map((peer) => [peer.replica.peerId as string, peer.url]));
    const ids = events.map(({ fields }) => String(fields?.['peer']));
    return new Set(ids.map((id) => urls.get(id) ?? 'unknown peer'));
  }
}

const countSuspecting = (world: World, { replica }: SimPeer): number =>
  world.running.filter((peer) => peer.replica.liveness.isSuspect(replica.peerId)).length;

describe('the failure detector with 20 peers', () => {
  test('suspects a peer that pauses for 5 s, but does not close its links or declare it down', () => {
    const world = new Mesh(20, 1);
    let mostSuspecting = 0;
    for (const index of sampleRows([7, 0], 1)) {
      world.run(world.now + 3_000);
      const stalled = world.peers[index] as SimPeer;
      stalled.stop(5_000);
      world.run(world.now + 4_900);
      mostSuspecting = Math.max(mostSuspecting, countSuspecting(world, stalled));
      world.run(world.now + 6_700);
      expect(world.running.map((peer) => countSuspecting(world, peer))).toEqual(world.peers.map(() => 0));
    }
    expect(mostSuspecting).toBeGreaterThan(10);
    // The same must hold for a slow peer that processes events only every 2 s.
    (world.peers[4] as SimPeer).slowDown(2_000, 40_000);
    world.run(world.now + 40_000);
    expect([...world.announced]).toEqual([]);
    expect(world.dials).toBe(0);
    expect(world.closed).toBe(0);
  });
});

describe('the failure detector with 8 peers', () => {
  test('declares a killed peer down within 30 s, and alive again after it restarts', () => {
    const world = new Mesh(8, 3);
    const victim = world.peers[6] as SimPeer;
    const { peerId } = victim.replica;
    const isDownForAll = (): boolean =>
      world.running.every((peer) => peer === victim || peer.replica.liveness.isDown(peerId));
    victim.crash();
    world.run(world.now + 1_000);
    expect(countSuspecting(world, victim)).toBe(7);
    expect([...world.announced]).toEqual([]);
    expect(world.run(world.now + 30_000, isDownForAll)).toBe(true);
    expect([...world.announced]).toEqual([victim.url]);
    victim.start();
    expect(world.run(world.now + 10_000, () => isFullMesh(world))).toBe(true);
    expect(world.peers.some(({ replica }) => replica.liveness.isDown(peerId))).toBe(false);
    world.run(world.now + 60_000);
    expect([...world.announced]).toEqual([victim.url]);
  });

  test('declares a peer down within 30 s after its machine fails silently', () => {
    const world = new Mesh(8, 4);
    const victim = world.peers[6] as SimPeer;
    victim.crash({ silent: true });
    const isDownForAll = (): boolean =>
      world.running.every(({ replica }) => replica.liveness.isDown(victim.replica.peerId));
    expect(world.run(world.now + 30_000, isDownForAll)).toBe(true);
    expect([...world.announced]).toEqual([victim.url]);
  });

  test('declares no peer down during a one-way partition between two peers, although they suspect each other', () => {
    const world = new Mesh(8, 5);
    const [a, b] = world.peers as [SimPeer, SimPeer];
    world.network.partitionOneWay(a, b, 'lose');
    world.run(world.now + 30_000);
    // The link was closed as broken before the heartbeat timeout (`pingTimeoutMs`) could expire.
    expect(b.hasLogged('link-broken')).toBe(true);
    expect(b.hasLogged('heartbeat-timeout')).toBe(false);
    world.run(world.now + 60_000);
    expect([...world.announced]).toEqual([]);
    expect(a.replica.liveness.isSuspect(b.replica.peerId)).toBe(true);
    expect(b.replica.liveness.isSuspect(a.replica.peerId)).toBe(true);
    // The two peers redial with backoff. No other link is lost.
    expect(world.dials).toBeLessThan(120);
    const fullMeshLinks = (8 * 7) / 2;
    expect(world.network.size).toBe(fullMeshLinks - 1);
    world.network.heal();
    expect(world.run(world.now + 10_000, () => isFullMesh(world))).toBe(true);
  });

  test('an isolated peer declares the other peers down only locally, without witnesses', () => {
    const world = new Mesh(8, 6);
    const alone = world.peers[3] as SimPeer;
    for (const other of world.peers) {
      if (other !== alone) world.network.partition(alone, other, 'lose');
    }
    world.run(world.now + 60_000);
    const declaredDown = world.peers.filter(({ replica }) => alone.replica.liveness.isDown(replica.peerId));
    expect(declaredDown).toHaveLength(7);
    const events = alone.logEvents.filter(({ event }) => event === 'peer-down');
    expect(events.map(({ fields }) => fields?.['witnesses'])).toEqual(events.map(() => 0));
    world.network.heal();
    expect(world.run(world.now + 10_000, () => isFullMesh(world))).toBe(true);
  });
});
