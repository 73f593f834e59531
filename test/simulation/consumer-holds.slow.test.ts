import { describe, expect, jest, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../simulator/world.ts';
import { WRITERS_BUCKET, type WriterId } from '../../src/model/base/ids.ts';
import { formatHold, toHoldKey } from '../../src/model/consumer-holds.ts';
import { VersionVector } from '../../src/model/vector/version-vector.ts';

const HOLD_MS = 600_000;
const KEY = toHoldKey(BUCKET, 'consumer');

/** Starts three peers that have the keys `a` and `b`. */
function startCluster(seed: number) {
  const world = new World(seed, { policies: { [BUCKET]: 'lww', [WRITERS_BUCKET]: 'lww' } });
  const first = world.addPeer();
  const second = world.addPeer({ peers: [first.url] });
  const third = world.addPeer({ peers: [first.url] });
  const run = (ms: number): boolean => world.run(world.now + ms);
  /** Stores the hold of a consumer that has read the writes `covered`, and lets it replicate. */
  const hold = (covered = first.bucket.vector): void => {
    const value = formatHold(covered, world.time);
    first.write(WRITERS_BUCKET, { key: KEY, value, expiresAt: world.time + HOLD_MS });
    run(1_000);
  };
  run(1_000);
  first.setAll(['a', 'b'], 'old');
  run(10_000);
  const countTombstones = (): number[] => world.running.map(({ bucket }) => bucket.collectable);
  return { world, first, second, third, run, hold, countTombstones };
}

const read = (peer: SimPeer, key: string): string | undefined =>
  peer.view.get(BUCKET, key)[0]?.value ?? undefined;

describe.each([1, 2, 3])('the hold of a consumer (seed %i)', (seed) => {
  test('keeps the deletes that it does not cover on every peer, across a crash, until it expires', () => {
    const { first, second, run, hold, countTombstones } = startCluster(seed);
    first.delete('a');
    run(100);
    hold();
    const covered = first.bucket.vector.clone();
    second.delete('b');
    run(30_000);
    second.crash();
    second.start();
    run(HOLD_MS - 60_000);
    expect(countTombstones()).toEqual([1, 1, 1]);
    expect(second.bucket.gcWatermark.within(covered)).toBe(true);
    run(60_000);
    expect(countTombstones()).toEqual([0, 0, 0]);
  });

  test('keeps expired values until it moves past them', () => {
    const { world, first, run, hold, countTombstones } = startCluster(seed);
    first.write(BUCKET, { key: 'a', value: '1', expiresAt: world.time + 5_000 });
    run(100);
    hold();
    run(300_000);
    expect(countTombstones()).toEqual([1, 1, 1]);
    hold();
    run(70_000);
    expect(countTombstones()).toEqual([0, 0, 0]);
  });

  test('does not block collection with writes that no peer has, or without a TTL', () => {
    const { first, run, hold, countTombstones } = startCluster(seed);
    first.write(WRITERS_BUCKET, { key: `${KEY}2`, value: formatHold(new VersionVector(), 0) });
    first.delete('a');
    run(100);
    const ahead = first.bucket.vector.clone();
    ahead.add('L'.repeat(21) as WriterId, 1, 9);
    hold(ahead);
    run(30_000);
    expect(countTombstones()).toEqual([0, 0, 0]);
  });

  test('does not allow the collection of a delete that a member lacks', () => {
    const { world, first, third, run, hold, countTombstones } = startCluster(seed);
    world.network.split(new Set([third]));
    first.delete('a');
    run(100);
    hold();
    run(60_000);
    expect(countTombstones()).toEqual([1, 1, 0]);
    world.heal();
    run(60_000);
    expect(world.peers.map((peer) => read(peer, 'a'))).toEqual([undefined, undefined, undefined]);
  });

  test('restores no value if one peer has collected a delete that the others keep', () => {
    const { world, first, second, third, run, hold, countTombstones } = startCluster(seed);
    const before = first.bucket.vector.clone();
    const outdated = world.addPeer({ peers: [first.url] });
    run(10_000);
    outdated.crash();
    first.request({ kind: 'evict', target: outdated.replica.peerId });
    first.delete('a');
    world.run(world.now + 30_000, () => countTombstones().every((count) => count === 1));
    world.run(world.now + 30_000, () => countTombstones().includes(0));
    // One peer has collected the tombstone. A peer that still has it now writes an older hold.
    const writer = [first, second, third].find(({ bucket }) => bucket.collectable === 1) ?? first;
    const value = formatHold(before, world.time);
    writer.write(WRITERS_BUCKET, { key: KEY, value, expiresAt: world.time + HOLD_MS });
    run(30_000);
    expect(new Set(countTombstones())).toEqual(new Set([0, 1]));
    outdated.start();
    first.request({ kind: 'addPeer', url: outdated.url });
    world.addPeer({ peers: [writer.url] });
    run(120_000);
    expect(world.isConverged).toBe(true);
    for (const peer of world.peers) {
      expect(read(peer, 'a')).toBeUndefined();
      expect(read(peer, 'b')).toBe('"old"');
    }
    hold();
    run(70_000);
    expect(countTombstones()).toEqual([0, 0, 0, 0, 0]);
  });
});

test('a hold with many gaps does not fragment the GC watermark', () => {
  const { first, run, hold } = startCluster(1);
  first.delete('a');
  first.setAll(Array<string>(12_000).fill('b'), 'new');
  run(100);
  const sparse = new VersionVector();
  for (let seq = 1; seq < 12_000; seq += 2) sparse.add(first.replica.core.writerId, seq, seq);
  hold(sparse);
  run(30_000);
  expect(first.bucket.gcWatermark.intervalCount()).toBe(0);
});

test('collection looks for no hold in a cluster without consumers', () => {
  const { first, run, countTombstones } = startCluster(1);
  const cells = jest.spyOn(first.replica.core.view, 'cells');
  first.delete('a');
  run(30_000);
  expect(countTombstones()).toEqual([0, 0, 0]);
  expect(cells).not.toHaveBeenCalled();
});
