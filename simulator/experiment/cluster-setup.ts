import type { Random } from '../../src/model/base/random.ts';
import type { PeerMessage } from '../../src/protocol/messages.ts';
import { Plumtree } from '../../src/replica/broadcast/plumtree.ts';
import type { ReplicaSettings } from '../../src/replica/replica.ts';
import { DEFAULT_LOG_LIMITS } from '../../src/storage/log/log.ts';
import type { SimPeerOptions } from '../sim-peer-options.ts';
import { buildPeerUrl, type World } from '../world.ts';
import { FloodingStrategy } from './flooding.ts';

/** The broadcast algorithm: Plumtree or flooding. */
export type BroadcastMode = { readonly kind: 'tree' } | { readonly kind: 'flood' };

/**
 * The production chunk size for anti-entropy deltas. By default, simulated peers use a much smaller size, so
 * that tests exercise deltas with many chunks.
 */
const DELTA_CHUNK_BYTES = 65_536;
/** Delay between two joins in a partial-view cluster, in milliseconds. */
const JOIN_MS = 20;
/** Early peers are the seeds of many later ones, so the link limit must be well above the mean degree. */
const MIN_LINK_LIMIT = 64;
const LINK_LIMIT_PER_DEGREE = 4;
/** Below this share of all candidates, redrawing duplicates is cheaper than a shuffle. */
const SPARSE_SHARE = 0.25;

/** The broadcast messages. The protocol tolerates the loss of any of them. */
const BROADCAST: readonly PeerMessage['type'][] = ['push', 'have', 'graft', 'prune'];

/** Returns loss rates in which every broadcast message type has the rate `share` (0 to 1). */
export const buildLossRates = (share: number): Partial<Record<PeerMessage['type'], number>> =>
  Object.fromEntries(BROADCAST.map((kind) => [kind, share]));

/** Builds the replica settings for peers in an experiment. */
export function buildMeasuredSettings(world: World, strategy: BroadcastMode): Partial<ReplicaSettings> {
  return {
    open: world.frames.open,
    internRecord: world.announcements.intern,
    deltaChunkBytes: DELTA_CHUNK_BYTES,
    broadcast: (isMesh) => (strategy.kind === 'flood' ? new FloodingStrategy() : new Plumtree(isMesh)),
  };
}

/** Builds the options of a peer that stores its data in the production log, on a simulated disk. */
export function buildDurablePeer(settings: Partial<ReplicaSettings>): Partial<SimPeerOptions> {
  // A log binds each frame to one of its own files, so these peers cannot share decoded frames.
  const ownSettings = { ...settings };
  delete ownSettings.open;
  return { durable: true, logLimits: DEFAULT_LOG_LIMITS, settings: ownSettings };
}

/** Returns the options of the peer with this index. */
type PeerOptionsFactory = (index: number) => Partial<SimPeerOptions>;

/** Adds a connected random graph with the given mean degree. Each peer uses earlier peers as its seeds. */
export function addGraph(
  world: World,
  { peers, degree }: { readonly peers: number; readonly degree: number },
  getPeerOptions: PeerOptionsFactory,
): void {
  let links = 0;
  for (let i = 0; i < peers; i++) {
    // Each link adds to the degree of two peers.
    const targetLinks = Math.round(((i + 1) * degree) / 2);
    const wanted = Math.max(1, targetLinks - links);
    const seeds = drawDistinct(world.random, i, Math.min(i, wanted));
    links += seeds.length;
    world.addPeer({
      ...getPeerOptions(i),
      peers: seeds.map(buildPeerUrl),
      discovery: false,
      links: Math.max(MIN_LINK_LIMIT, degree * LINK_LIMIT_PER_DEGREE),
    });
  }
}

/** Adds peers that form a full mesh, even above the default of `gossip.fullMeshMaxPeers`. */
export function addMesh(world: World, peers: number, getPeerOptions: PeerOptionsFactory): void {
  for (let i = 0; i < peers; i++) {
    const options = getPeerOptions(i);
    world.addPeer({
      ...options,
      settings: { fullMeshMaxPeers: peers, ...options.settings },
      peers: Array.from({ length: i }, (_, earlier) => buildPeerUrl(earlier)),
    });
  }
}

/** Adds peers one at a time. Each joins through one earlier peer and then discovers others. */
export function addPartialViewPeers(world: World, peers: number, options: Partial<SimPeerOptions>): void {
  for (let i = 0; i < peers; i++) {
    const seeds = drawDistinct(world.random, i, Math.min(i, 1));
    world.addPeer({ ...options, peers: seeds.map(buildPeerUrl) });
    world.run(world.now + JOIN_MS);
  }
}

/** Picks `count` distinct random integers from 0 to `below - 1`. */
export function drawDistinct(random: Random, below: number, count: number): number[] {
  if (count < below * SPARSE_SHARE) {
    const chosen = new Set<number>();
    while (chosen.size < count) chosen.add(random.integer(0, below - 1));
    return [...chosen];
  }
  const all = Array.from({ length: below }, (_, i) => i);
  random.shuffle(all);
  return all.slice(0, count);
}
