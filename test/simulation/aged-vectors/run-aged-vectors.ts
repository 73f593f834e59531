import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { World } from '../../../simulator/world.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { formatAnnouncement } from '../../../src/protocol/member-records.ts';
import { Violation } from '../violation.ts';

export interface AgedSize {
  readonly buckets: number;
  readonly writers: number;
}

/** A full part, in which each row names its writer id. */
const MAX_MESSAGE_BYTES = 450_000;
const SETTLE_MS = 600_000;

function addPastWriters(world: World, peer: SimPeer, count: number): void {
  const writerIds = Array.from({ length: count }, () => world.random.id() as WriterId);
  const vectors = world.buckets.flatMap((bucket, i) =>
    writerIds.map((writerId) => ({ bucket, writerId, intervals: [1, 1 + i] })),
  );
  peer.store.commit({ puts: [], vectors, gcWatermarks: [], dropped: [], members: [] });
  peer.leave();
  peer.start();
}

function waitUntil(world: World, kind: string, isDone: () => boolean): void {
  const deadline = world.now + SETTLE_MS;
  while (!isDone()) {
    if (world.now > deadline) throw new Violation(kind, 'the cluster has not settled');
    world.run(world.now + 1000);
  }
}

function checkRecords({ running }: World, rows: number): void {
  for (const { replica } of running) {
    const table = replica.core.tables.read().find(({ name }) => name === 'member_intervals');
    if (!table || table.size > 1.5 * rows) throw new Violation('memory', 'common rows count several times');
    const { own } = replica.members;
    for (const other of running) {
      const copy = other.replica.members.get(replica.peerId);
      if (!own || copy?.number !== own.number) continue;
      if (formatAnnouncement(copy) !== formatAnnouncement(own)) {
        throw new Violation('record', 'a copy differs');
      }
    }
  }
}

/**
 * Runs a cluster whose vectors need several parts. A member misses a delete and returns, and a new peer joins
 * after the tombstones are collected.
 * @throws Violation
 */
export function runAgedVectors(seed: number, { buckets, writers }: AgedSize): void {
  const policies = Object.fromEntries(Array.from({ length: buckets }, (_, i) => [`b${i}`, 'lww' as const]));
  const world = new World(seed, { policies });
  // One vector travels in a part, and the other in the message itself.
  const written = world.buckets.filter((_, i) => i === 0 || i === buckets - 1);
  const countTombstones = (peer: SimPeer): number =>
    written.reduce((sum, name) => sum + peer.getBucket(name).collectable, 0);
  world.network.tamper = (_from, _to, bytes) => {
    if (bytes.length > MAX_MESSAGE_BYTES) throw new Violation('size', `a message has ${bytes.length} bytes`);
    return bytes;
  };
  const first = world.addPeer();
  world.run(1000);
  addPastWriters(world, first, writers);
  const absent = world.addPeer({ peers: [first.url] });
  world.run(world.now + 5000);
  checkRecords(world, buckets * writers);
  for (const name of written) first.write(name, { key: 'k', value: '1' });
  waitUntil(world, 'unequal', () => world.isConverged && first.replica.members.size === 2);

  absent.leave();
  for (const name of written) first.write(name, { key: 'k', value: null });
  first.leave();
  first.start();
  world.run(world.now + 60_000);
  if (countTombstones(first) < written.length) throw new Violation('gc', 'a member lacks a collected delete');

  absent.start();
  waitUntil(world, 'gc', () => world.isConverged && world.peers.every((peer) => countTombstones(peer) === 0));
  checkRecords(world, buckets * writers);
  world.addPeer({ peers: [first.url] });
  waitUntil(world, 'join', () => world.isConverged);
  checkRecords(world, buckets * writers);
  for (const peer of world.peers) {
    if (written.some((name) => peer.getBucket(name).permanentKeys > 0)) {
      throw new Violation('resurrection', peer.url);
    }
  }
}
