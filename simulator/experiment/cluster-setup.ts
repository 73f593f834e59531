import type { Random } from '../../src/model/base/random.js';
import type { Message } from '../../src/protocol/messages.js';
import { Plumtree } from '../../src/replica/broadcast/plumtree.js';
import type { ReplicaSettings } from '../../src/replica/replica.js';
import type { SimPeerOptions } from '../sim-peer-options.js';
import { buildPeerUrl, type World } from '../world.js';
import { FloodingStrategy } from './flooding.js';

/** How news is carried: over trees, which links leave after so many frames without news, or to everybody. */
export type BroadcastMode =
  { readonly kind: 'tree'; readonly pruneAfter?: number } | { readonly kind: 'flood' };

/** As peers have it by default: the simulator's own tests want deltas of many small chunks. */
const DELTA_CHUNK_BYTES = 65_536;
/** In a crowd, a peer joins so long after the one before, milliseconds. */
const JOIN_MS = 20;

/** What carries news, all of which may get lost without harm. */
const BROADCAST: readonly Message['type'][] = ['push', 'have', 'graft', 'prune'];

/** So many of the messages of the broadcast vanish, of 1. */
export const buildLossRates = (share: number): Partial<Record<Message['type'], number>> =>
  Object.fromEntries(BROADCAST.map((kind) => [kind, share]));

/** Settings of peers that are measured. */
export function buildMeasuredSettings(world: World, strategy: BroadcastMode): Partial<ReplicaSettings> {
  return {
    open: world.frames.open,
    internRecord: world.announcements.held,
    deltaChunkBytes: DELTA_CHUNK_BYTES,
    broadcast: (isMesh) =>
      strategy.kind === 'flood' ? new FloodingStrategy() : new Plumtree(isMesh, strategy.pruneAfter),
  };
}

/** What a peer is made with, by its place. */
type PeerOptionsFactory = (index: number) => Partial<SimPeerOptions>;

/** A random graph: each peer names earlier ones, so that all are connected and have so many links on average. */
export function addGraph(
  world: World,
  { peers, degree }: { readonly peers: number; readonly degree: number },
  getPeerOptions: PeerOptionsFactory,
): void {
  let links = 0;
  for (let i = 0; i < peers; i++) {
    const wanted = Math.max(1, Math.round(((i + 1) * degree) / 2) - links);
    const friends = drawDistinct(world.random, i, Math.min(i, wanted));
    links += friends.length;
    world.addPeer({
      ...getPeerOptions(i),
      peers: friends.map(buildPeerUrl),
      discovery: false,
      links: Math.max(64, degree * 4),
    });
  }
}

/** A mesh: up to `gossip.fullMeshMaxPeers` and one more find each other. */
export function addMesh(world: World, peers: number, getPeerOptions: PeerOptionsFactory): void {
  for (let i = 0; i < peers; i++) {
    world.addPeer({
      ...getPeerOptions(i),
      peers: Array.from({ length: i }, (_, earlier) => buildPeerUrl(earlier)),
    });
  }
}

/** Peers that join one after the other, each naming one earlier, and find others themselves. */
export function addPartialViewPeers(world: World, peers: number, options: Partial<SimPeerOptions>): void {
  for (let i = 0; i < peers; i++) {
    world.addPeer({ ...options, peers: drawDistinct(world.random, i, Math.min(i, 1)).map(buildPeerUrl) });
    world.run(world.now + JOIN_MS);
  }
}

/** So many different numbers below `below`. */
export function drawDistinct(random: Random, below: number, count: number): number[] {
  if (count * 4 < below) {
    const chosen = new Set<number>();
    while (chosen.size < count) chosen.add(random.integer(0, below - 1));
    return [...chosen];
  }
  const all = Array.from({ length: below }, (_, i) => i);
  random.shuffle(all);
  return all.slice(0, count);
}
