/** One scenario for each rule of "Departed peers" in docs/internals/membership.md. Each throws if its rule fails. */
import assert from 'node:assert/strict';
import { getMessageType } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import { isPermanent } from '../../../src/model/cell.ts';
import { findLink } from '../../../src/replica/core/replica-core.ts';
import { MAX_LASTING_BANS } from '../../../src/replica/membership/departed-members.ts';
import { ChurningCluster, EVICT_AFTER_MS, EXPIRY_MS, hasAddress, hasRecord } from './churning-cluster.ts';

const HOUR_MS = 3_600_000;
/** Makes hours of simulated time cheap. */
const SLOW_TIMERS = {
  evictAfterMs: HOUR_MS,
  durableWatermarkIntervalMs: 60_000,
  pingMs: 600_000,
  pingTimeoutMs: HOUR_MS,
  antiEntropyMs: [60_000, 600_000],
  dialBackoffMs: [1_000, 120_000],
} as const;

const stores = (peer: SimPeer, key: string): boolean => peer.view.get(BUCKET, key).some(isPermanent);
const isLinked = (a: SimPeer, b: SimPeer): boolean => Boolean(findLink(a.replica.core, b.replica.peerId));

function oldPeerReturns(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const { hub, world } = cluster;
  hub.set('deleted', 'value');
  cluster.join();
  const gone = cluster.join();
  const old = cluster.join();
  world.network.split(new Set([old]));
  old.set('unsent', 'value');
  old.leave();
  gone.crash();
  world.network.heal();
  hub.delete('deleted');
  cluster.wait(EXPIRY_MS);
  assert.equal(hub.replica.members.size, 2, 'expected that the records expire');
  assert(!hasAddress(hub, gone), 'expected that the address expires');
  hub.leave();
  hub.start();
  assert(!hasRecord(hub, gone), 'expected that the store has no expired record');
  cluster.wait(EVICT_AFTER_MS);

  old.start();
  // The first regular check of the old peer comes later.
  cluster.expectSoon('the old peer drops the departed member', () => !hasRecord(old, gone), 1_500);
  cluster.expectAlways('the deleted value stays deleted', () => !stores(hub, 'deleted'));
  assert(!stores(old, 'deleted'), 'expected that the old peer repairs its copy');
  assert(stores(hub, 'unsent'), 'expected that the unsent write arrives');
  assert.equal(hub.replica.members.listActive().length, 3, 'expected that the old peer is a member again');
}

/** The clock of the old peer has stopped while it was off, so its records look recent to it. */
function oldPeerHasSlowClock(seed: number): void {
  const cluster = new ChurningCluster(seed);
  cluster.join();
  const gone = cluster.join();
  const old = cluster.join();
  old.leave();
  gone.crash();
  cluster.wait(EXPIRY_MS);
  old.options.skewMs = -EXPIRY_MS;
  old.start();
  cluster.expectAlways('the departed member stays forgotten', () => !hasRecord(cluster.hub, gone));
}

function isolatedPeerHasFastClock(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const other = cluster.join();
  other.crash();
  cluster.hub.options.skewMs = HOUR_MS;
  cluster.expectAlways('the isolated peer keeps its addresses', () => hasAddress(cluster.hub, other));
}

function bannedPeerReturns(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const { hub } = cluster;
  cluster.join();
  const banned = cluster.join();
  const { peerId } = banned.replica;
  banned.leave();
  cluster.ban(banned);
  cluster.wait(EXPIRY_MS);
  assert.deepEqual(hub.replica.members.get(peerId)?.vectors, [], 'expected a ban without vectors');
  const newcomer = cluster.join();
  assert(newcomer.replica.members.isBanned(peerId), 'expected that a new peer receives the ban');
  banned.start();
  cluster.expectAlways('the ban holds', () => !isLinked(hub, banned), EVICT_AFTER_MS);
  hub.request({ kind: 'addPeer', url: banned.url });
  cluster.expectSoon('the peer is readmitted', () => newcomer.replica.members.listActive().length === 4);
  assert(!banned.hasLogged('unknown-own-announcement'), 'expected no report of a forgery');
}

function bannedPeerKeepsDialling(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const { hub, world } = cluster;
  cluster.join();
  const stopped = cluster.join();
  const running = cluster.join();
  stopped.leave();
  cluster.ban(stopped);
  cluster.ban(running);
  for (let i = 0; i < MAX_LASTING_BANS; i++) {
    const peer = world.addPeer({ peers: [hub.url], durable: false, light: true });
    cluster.expectSoon('the peer connects', () => isLinked(hub, peer));
    cluster.ban(peer);
    peer.crash();
  }
  cluster.expectAlways('the ban holds', () => !isLinked(hub, running));
  assert(!hasRecord(hub, stopped), 'expected that the oldest ban expires');
}

function expectRenewals(cluster: ChurningCluster, gone: SimPeer): void {
  gone.crash();
  cluster.expectAlways('the record stays', () => hasRecord(cluster.hub, gone), 2 * EXPIRY_MS);
  assert(hasRecord(cluster.join(), gone), 'expected that a new peer receives the record');
}

function seedDeparts(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const gone = cluster.join();
  const dependent = cluster.join({ peers: [gone.url] });
  expectRenewals(cluster, gone);
  dependent.request({ kind: 'removePeer', target: gone.url });
  cluster.expectSoon('the unused record expires', () => !hasRecord(cluster.hub, gone));
}

function lastHolderDeparts(seed: number): void {
  const cluster = new ChurningCluster(seed);
  cluster.join();
  const gone = cluster.join({ settings: { labels: { shop: 'x' } } });
  cluster.hub.take({
    kind: 'changeBucket',
    request: 1,
    change: { do: 'create', name: 'a', policy: 'lww', on: ['shop=x'], shards: 2, replicas: 1 },
  });
  cluster.wait(EVICT_AFTER_MS);
  expectRenewals(cluster, gone);
}

function voterDeparts(seed: number): void {
  const cluster = new ChurningCluster(seed, { leader: { heartbeatMs: 1_000, electionTimeoutMs: 3_000 } });
  cluster.join();
  const gone = cluster.join();
  cluster.hub.take({
    kind: 'changeBucket',
    request: 1,
    change: { do: 'create', name: 'a', policy: 'leader', on: [], voters: 3 },
  });
  cluster.wait(EVICT_AFTER_MS);
  expectRenewals(cluster, gone);
}

/** The source of a first sync crashes after one chunk. The only other peer has missed a delete. */
function syncSourceDeparts(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const { hub: outdated, world } = cluster;
  const source = cluster.join();
  source.set('deleted', 'value');
  for (let i = 0; i < 12; i++) source.set(`key${i}`, 'value');
  cluster.wait(1_000);
  outdated.leave();
  source.delete('deleted');
  cluster.expectSoon('the tombstone is collected', () => source.bucket.collectable === 0);
  let chunks = 0;
  world.network.tamper = (_from, _to, bytes) => {
    if (getMessageType(bytes) !== 'chunk') return bytes;
    chunks++;
    return chunks === 1 ? bytes : undefined;
  };
  // The source dials, so that it is not a seed of the new peer.
  const fresh = cluster.join();
  source.request({ kind: 'addPeer', url: fresh.url });
  cluster.wait(2_000);
  source.crash();
  world.network.tamper = (_from, _to, bytes) => bytes;
  outdated.start();
  cluster.expectAlways('the deleted value stays deleted', () => !stores(fresh, 'deleted'), 2 * EXPIRY_MS);
}

function inMemoryPeerDeparts(seed: number): void {
  const cluster = new ChurningCluster(seed, SLOW_TIMERS);
  const old = cluster.join();
  const gone = cluster.join({ durable: false });
  old.leave();
  gone.crash();
  cluster.wait(HOUR_MS / 2);
  assert(!hasAddress(cluster.join(), gone), 'expected that a dead address is not shared');
  const isForgotten = (): boolean => !cluster.world.running.some((peer) => hasAddress(peer, gone));
  cluster.expectSoon('the address expires', isForgotten, HOUR_MS);
  old.start();
  cluster.expectSoon('the address expires again', isForgotten, 2 * HOUR_MS);
}

/** No peer but the hub runs for long enough to find out that an address is dead. */
function deploysOverlap(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const first = cluster.join();
  let current = first;
  while (cluster.world.now < 2 * EVICT_AFTER_MS) {
    const next = cluster.join();
    current.leave();
    current = next;
  }
  assert(!hasAddress(current, first), 'expected that a dead address is not passed on');
}

function peerRestartsOften(seed: number): void {
  const cluster = new ChurningCluster(seed, { ...SLOW_TIMERS, evictAfterMs: 24 * HOUR_MS });
  const { hub, world } = cluster;
  cluster.join().crash();
  hub.leave();
  world.skipTime(24 * HOUR_MS);
  hub.start();
  const isAlone = (): boolean => hub.replica.members.listActive().length === 1;
  cluster.expectSoon('the silent member is evicted', isAlone, 2 * HOUR_MS);
}

function senderReturns(seed: number): void {
  const cluster = new ChurningCluster(seed);
  const countSendersAfter = (sender: SimPeer): number | undefined => {
    sender.take({ kind: 'publish', messages: [{ request: 0, topic: 'news', message: '1' }] });
    cluster.wait(1_000);
    const tables = cluster.hub.replica.core.tables.read();
    return tables.find(({ name }) => name === 'message_senders')?.size;
  };
  const old = cluster.join();
  assert.equal(countSendersAfter(old), 1, 'expected that the message arrives');
  cluster.wait(EXPIRY_MS);
  assert.equal(countSendersAfter(cluster.join()), 1, 'expected that the idle sender is dropped');
  assert.equal(countSendersAfter(old), 2, 'expected that its next message arrives');
}

export const SCENARIOS = {
  oldPeerReturns,
  oldPeerHasSlowClock,
  isolatedPeerHasFastClock,
  bannedPeerReturns,
  bannedPeerKeepsDialling,
  seedDeparts,
  lastHolderDeparts,
  voterDeparts,
  syncSourceDeparts,
  inMemoryPeerDeparts,
  deploysOverlap,
  peerRestartsOften,
  senderReturns,
};
