import { findShadowed, isRenewal } from '../../src/model/amendment.js';
import { isIdempotencyRecordKey } from '../../src/model/idempotency.js';
import { getExpiry, MIN_RETENTION_MS } from '../../src/model/ttl.js';
import type { BucketName, PeerId } from '../../src/model/base/ids.js';
import type { SimPeer } from '../../simulator/sim-peer.js';
import { YEAR_2100 } from '../../simulator/state-dump.js';
import type { World } from '../../simulator/world.js';
import { flushedVector } from './checks/tombstones.js';
import { isFullMesh } from './mesh.js';
import type { Setup } from './plan/plan.js';
import { Violation } from './violation.js';

/** How often a person looks after the cluster: by then peers are linked again, and know each other's clocks. */
const LOOK_MS = 10_000;
const MAX_DISK_BACKLOG_MS = 120_000;

/** From now on a person looks now and then whether somebody is waited for who will not come back, or kept out who has. */
export function lookAfter(world: World): void {
  world.after(LOOK_MS, () => {
    evictLost(world);
    readmitPresent(world);
    replaceStranded(world);
    lookAfter(world);
  });
}

/** Who was lost with its disk will not come back, and nobody is to wait for it. */
function evictLost(world: World): void {
  const present = new Set(world.running.map(({ replica }) => replica.peerId));
  const lost = new Map<PeerId, SimPeer>();
  for (const peer of world.running) {
    for (const record of peer.replica.members.listActive()) {
      if (!present.has(record.peer) && !lost.has(record.peer)) lost.set(record.peer, peer);
    }
  }
  for (const [target, witness] of lost) witness.ask({ kind: 'evict', target });
}

/** Who was evicted and is there all the same is added again, wherever it is kept out. */
function readmitPresent(world: World): void {
  for (const peer of world.running)
    for (const other of world.running)
      if (peer.replica.members.isBanned(other.replica.peerId)) peer.ask({ kind: 'addPeer', url: other.url });
}

/**
 * In a leader bucket, no peer sends a delta to a peer whose floor names writes that the sender lacks. If every disk with
 * those writes is lost, the bucket needs a quorum recovery, which only the consensus simulator plays. Here the operator
 * gives an empty data directory to all peers with that floor at once, because they would pass it on to each other.
 */
function replaceStranded(world: World): void {
  const isStranded = (peer: SimPeer, name: BucketName): boolean => {
    const { policy, gcWatermark, vector } = peer.getBucket(name);
    if (policy.name !== 'leader') return false;
    const vectors = world.running.map((other) => other.getBucket(name).vector);
    const missing = gcWatermark.minus(vector);
    return vectors.some((other) => !other.equals(vector)) && !vectors.some((other) => missing.within(other));
  };
  const stranded = world.running.filter((peer) => world.buckets.some((name) => isStranded(peer, name)));
  for (const peer of stranded) {
    peer.wipe();
    peer.start();
  }
}

/** A slow disk can be a minute behind after many large batches, and a member announces only what it has flushed. */
function waitForDisks(world: World): void {
  const isFlushed = (peer: SimPeer): boolean =>
    !peer.options.durable ||
    world.buckets.every((name) => peer.getBucket(name).vector.within(flushedVector(peer, name)));
  const until = world.now + MAX_DISK_BACKLOG_MS;
  while (world.now < until && !world.peers.every(isFlushed)) world.run(world.now + 1000);
}

/** How many tombstones stand, at all peers together. */
export const tombstonesIn = (world: World): number =>
  world.peers.reduce(
    (sum, peer) => sum + world.buckets.reduce((n, name) => n + peer.getBucket(name).tombstones, 0),
    0,
  );

/** When the values with an end do so that stand anywhere. They count as tombstones from the beginning. */
const endsIn = (world: World): number[] =>
  world.peers
    .flatMap(({ view }) => world.buckets.flatMap((name) => [...view.cells(name, {})].flat()))
    .filter(({ key }) => !isIdempotencyRecordKey(key))
    .map(getExpiry)
    .filter((end) => end < Infinity);

const hasShadowedRenewals = (world: World): boolean =>
  world.peers.some(({ view }) =>
    world.buckets.some((name) =>
      [...view.cells(name, {})].some((cell) => findShadowed(cell).some(isRenewal)),
    ),
  );

/** Why they stand, for people. */
function reasons(world: World): string {
  return world.peers
    .map(({ url, replica: { members } }) => {
      const known = members.listActive().map(({ name, number }) => `${name}@${number >> 16n}`);
      return `${url} counts ${known.join(' ')}`;
    })
    .join('; ');
}

/** Announcements until everybody has said that it has everything; a store that flushes late, a person who looks late. */
const ANNOUNCEMENTS = 3;
const SLACK_MS = 5_000 + LOOK_MS;
/**
 * Who is not linked to a member hears of its announcement by anti-entropy, hop by hop, with a neighbour that is chosen by chance
 * every 7.5 to 15 s: 95 s was the most in 1,200 seeds, but chance may go on.
 */
const BY_HEARSAY_MS = 300_000;

/** No news tells a peer that a value has ended long ago: it looks for those now and then. */
const LOOK_AGAIN_MS = 60_000;

/**
 * Deletes do not pile up: once everybody has everything, no tombstone stands anywhere for long.
 * @returns when the last one went, milliseconds
 */
export function dropAll(world: World, { durableWatermarkIntervalMs }: Setup): number {
  waitForDisks(world);
  const from = world.now;
  const ends = endsIn(world);
  const countLasting = (): number => endsIn(world).filter((end) => end > YEAR_2100).length;
  const lasting = countLasting();
  const lastEnd = ends.reduce((last, end) => (end < YEAR_2100 ? Math.max(last, end) : last), 0);
  const retainedMs = Math.max(0, lastEnd + MIN_RETENTION_MS - world.time);
  const usualMs = isFullMesh(world) ? ANNOUNCEMENTS * durableWatermarkIntervalMs + SLACK_MS : BY_HEARSAY_MS;
  // Collecting an expired value may invalidate a renewal that it shadowed, and that tombstone needs a round of its own.
  const rounds = hasShadowedRenewals(world) ? 2 : 1;
  const withinMs = rounds * usualMs + (ends.length > lasting ? retainedMs + LOOK_AGAIN_MS : 0);
  const isDone = (): boolean => tombstonesIn(world) <= lasting && tombstonesIn(world) === countLasting();
  if (world.run(from + withinMs, isDone)) return world.now - from;
  const left = tombstonesIn(world) - countLasting();
  throw new Violation(
    'tombstones',
    `${left} stand ${withinMs} ms after everything is well: ${reasons(world)}`,
  );
}
