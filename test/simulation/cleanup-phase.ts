import { getCellKey, isPermanent } from '../../src/model/cell.ts';
import { counterValue } from '../../src/model/policies/counter.ts';
import { findSurvivors } from '../../src/model/policies/counter-deletes.ts';
import { findShadowed, isRenewal } from '../../src/model/renewals-and-invalidations.ts';
import { isInternalRecordKey } from '../../src/model/idempotency-record-keys.ts';
import { getExpiry, MIN_RETENTION_MS } from '../../src/model/ttl.ts';
import type { BucketName, PeerId } from '../../src/model/base/ids.ts';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { YEAR_2100 } from '../../simulator/state-dump.ts';
import type { World } from '../../simulator/world.ts';
import { flushedVector } from './checks/tombstones.ts';
import { isFullMesh } from './mesh.ts';
import type { Setup } from './plan/plan.ts';
import { Violation } from './violation.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';
import { findCurrentPeer } from '../../src/replica/sync/outdated-neighbours.ts';

/**
 * How often the simulated operator acts. The interval is long enough for peers to reconnect and compare
 * clocks.
 */
const OPERATOR_INTERVAL_MS = 10_000;
const MAX_DISK_BACKLOG_MS = 120_000;

/** Starts a simulated operator, which periodically evicts lost members, readmits running ones and merges clusters. */
export function startOperator(world: World): void {
  world.after(OPERATOR_INTERVAL_MS, () => {
    evictLost(world);
    readmitPresent(world);
    mergeUnrelated(world);
    replaceStranded(world);
    startOperator(world);
  });
}

/**
 * Finds the members whose disks were lost and evicts them from the cluster, so that tombstone garbage
 * collection and interrupted syncs do not wait for them.
 */
function evictLost(world: World): void {
  const present = new Set(world.running.map(({ replica }) => replica.peerId));
  const lost = new Map<PeerId, SimPeer>();
  for (const peer of world.running) {
    const { core, members } = peer.replica;
    const awaited = [...core.buckets.values()].flatMap((bucket) =>
      activeLinks(core).flatMap((link) => findCurrentPeer(core, link, bucket) ?? []),
    );
    for (const record of [...members.listActive(), ...awaited]) {
      if (!present.has(record.peer) && !lost.has(record.peer)) lost.set(record.peer, peer);
    }
  }
  for (const [target, peer] of lost) peer.request({ kind: 'evict', target });
}

/**
 * Readmits banned peers that are still running. The ban is lifted separately on each peer that holds it, by
 * adding the banned peer again.
 */
function readmitPresent(world: World): void {
  for (const peer of world.running) {
    for (const other of world.running) {
      if (peer.replica.members.isBanned(other.replica.peerId)) {
        peer.request({ kind: 'addPeer', url: other.url });
      }
    }
  }
}

/** A wiped peer and a new one may have formed a cluster of their own, which the other peers refuse. */
function mergeUnrelated(world: World): void {
  for (const peer of world.running) {
    for (const { url, code } of peer.replica.overlay.refusedPeers.list) {
      if (code === 'CLUSTER_MISMATCH' && url !== null) peer.request({ kind: 'addPeer', url });
    }
  }
}

/**
 * Wipes the peers that can no longer catch up in a leader bucket. The GC watermark of such a peer includes
 * writes that are missing on every other peer, so none of them can send it a delta. In production, an
 * operator would run quorum recovery, but only the consensus simulation implements that.
 *
 * All affected peers are wiped at once. If they were wiped one at a time, a wiped peer would receive the same
 * watermark again from another affected peer.
 */
function replaceStranded(world: World): void {
  const isStranded = (peer: SimPeer, name: BucketName): boolean => {
    const { policy, gcWatermark, vector } = peer.getBucket(name);
    if (policy.name !== 'leader') return false;
    const vectors = world.running.map((other) => other.getBucket(name).vector);
    const missing = gcWatermark.minus(vector);
    const isConverged = vectors.every((candidate) => candidate.equals(vector));
    return !isConverged && !vectors.some((candidate) => missing.within(candidate));
  };
  const stranded = world.running.filter((peer) => world.buckets.some((name) => isStranded(peer, name)));
  for (const peer of stranded) {
    peer.wipe();
    peer.start();
  }
}

/**
 * Waits until every peer has flushed its writes, because a cluster member announces a write only after
 * flushing it. After many large batches, a slow disk can lag by a minute.
 */
function waitForDisks(world: World): void {
  const isFlushed = (peer: SimPeer): boolean =>
    !peer.options.durable ||
    world.buckets.every((name) => peer.getBucket(name).vector.within(flushedVector(peer, name)));
  const until = world.now + MAX_DISK_BACKLOG_MS;
  while (world.now < until && !world.peers.every(isFlushed)) world.run(world.now + 1000);
}

/** Counts the tombstones of all peers. */
function countTombstones(world: World): number {
  let count = 0;
  for (const peer of world.peers) {
    for (const name of world.buckets) count += peer.getBucket(name).collectable;
  }
  return count;
}

const listCells = (world: World) =>
  world.peers.flatMap(({ view }) => world.buckets.flatMap((name) => [...view.cells(name, {})]));

/**
 * Lists the expiry times of all stored values that have a TTL. Note that a peer counts these values as
 * tombstones even before they expire.
 */
function listExpiries(world: World): number[] {
  const entries = listCells(world).flat();
  const userEntries = entries.filter(({ key }) => !isInternalRecordKey(key));
  return userEntries.map(getExpiry).filter((end) => end < Infinity);
}

/**
 * Counts the tombstones of counters that a peer may keep: a deleted total is continued by a stored write, or
 * may still be continued by a writer that is not a member.
 */
function countNeededByCounters(world: World): number {
  const members = world.peers.filter(({ options }) => options.durable);
  const memberIds = new Set(members.map(({ replica }) => replica.core.writerId));
  let count = 0;
  for (const cell of listCells(world)) {
    for (const entry of cell) {
      const rows = entry.meta?.deletedTotals ?? [];
      const hasOtherWriter = rows.some(([writerId]) => !memberIds.has(writerId));
      if (hasOtherWriter || findSurvivors(cell, entry).length > 0) count++;
    }
  }
  return count;
}

/** The state hash omits tombstones, but the value of a counter depends on them. */
function findDivergedCounter(world: World): string | undefined {
  const values = new Map<string, number>();
  for (const peer of world.peers) {
    for (const name of world.buckets.filter((bucket) => peer.getBucket(bucket).policy.aggregate)) {
      for (const cell of peer.view.cells(name, {})) {
        const counter = `'${getCellKey(cell)}' of '${name}'`;
        const value = counterValue(cell.filter(isPermanent), cell);
        if (values.getOrInsertComputed(counter, () => value) !== value) return counter;
      }
    }
  }
  return undefined;
}

const hasDeletedTotals = (world: World): boolean =>
  listCells(world).some((cell) => cell.some(({ meta }) => meta?.deletedTotals));

const hasShadowedRenewals = (world: World): boolean =>
  listCells(world).some((cell) => findShadowed(cell).some(isRenewal));

/** Lists each peer's active members, for the violation message. */
function describeMembers(world: World): string {
  return world.peers
    .map(({ url, replica: { members } }) => {
      // An announcement number is a timestamp. The shift drops its counter and leaves the milliseconds.
      const active = members.listActive().map(({ name, number }) => `${name}@${number >> 16n}`);
      return `${url} counts ${active.join(' ')}`;
    })
    .join('; ');
}

/**
 * The number of announcement intervals needed for all cluster members to confirm all writes. `SLACK_MS` adds
 * time for a slow flush and for the simulated operator.
 */
const ANNOUNCEMENTS = 3;
const SLACK_MS = 5_000 + OPERATOR_INTERVAL_MS;
/**
 * The time allowed for announcements to spread when the cluster is not a full mesh. In that case,
 * announcements travel hop by hop through anti-entropy, which contacts a random neighbour every 7.5 to 15 s.
 * The longest time seen in 1,200 seeds was 95 s, but there is no theoretical limit.
 */
const MULTI_HOP_MS = 300_000;

/** How often a peer scans for expired values. The scan is periodic because no message signals an expiry. */
const EXPIRY_SCAN_MS = 60_000;
const POLL_MS = 1_000;

/**
 * Checks that all tombstones are garbage-collected soon after convergence.
 * @returns the time until the last tombstone was removed, in milliseconds
 */
export function waitForTombstoneCollection(world: World, { durableWatermarkIntervalMs }: Setup): number {
  waitForDisks(world);
  const from = world.now;
  const expiries = listExpiries(world);
  const countLasting = (): number => listExpiries(world).filter((end) => end > YEAR_2100).length;
  const lasting = countLasting();
  const shortExpiries = expiries.filter((end) => end < YEAR_2100);
  const lastExpiry = Math.max(0, ...shortExpiries);
  const retainedMs = Math.max(0, lastExpiry + MIN_RETENTION_MS - world.time);
  const usualMs = isFullMesh(world) ? ANNOUNCEMENTS * durableWatermarkIntervalMs + SLACK_MS : MULTI_HOP_MS;
  // An expired value may hide a TTL renewal. When the value is garbage-collected, the peer may invalidate
  // that renewal. The invalidation is a new tombstone, which needs a second round of garbage collection.
  const rounds = hasShadowedRenewals(world) ? 2 : 1;
  const expiryMs = expiries.length > lasting ? retainedMs + EXPIRY_SCAN_MS : 0;
  // Only the periodic scan examines a kept tombstone of a counter again. Its pinned copy needs another round.
  const keepsCounterTombstones = hasDeletedTotals(world);
  const counterMs = keepsCounterTombstones ? usualMs + 2 * EXPIRY_SCAN_MS : 0;
  const withinMs = rounds * usualMs + expiryMs + counterMs;
  const countLeft = (): number => countTombstones(world) - countLasting() - countNeededByCounters(world);
  // The first condition avoids a scan of all keys in most polls.
  const mayBeDone = (): boolean => keepsCounterTombstones || countTombstones(world) <= lasting;
  const isDone = (): boolean => mayBeDone() && countLeft() === 0 && !findDivergedCounter(world);
  while (world.now < from + withinMs) {
    if (isDone()) return world.now - from;
    world.run(Math.min(world.now + POLL_MS, from + withinMs));
  }
  if (isDone()) return world.now - from;
  const diverged = findDivergedCounter(world);
  if (diverged) throw new Violation('diverged', `the peers read different values for ${diverged}`);
  const left = countLeft();
  throw new Violation(
    'tombstones',
    `${left} tombstones remain ${withinMs} ms after convergence: ${describeMembers(world)}`,
  );
}
