/*
 * In a partial view, a comparison with the neighbours misses most peers. A status query returns the version
 * vectors of the others, and needs no further links.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { waitAtMost } from '../../contract/abort.js';
import { pollUntil } from '../../contract/poll-until.js';
import type { SyncCheck } from '../../contract/schemas/status.js';
import { getOrCreate } from '../../model/base/collections.js';
import { RumeurError } from '../../model/base/errors.js';
import type { BucketName, PeerId } from '../../model/base/ids.js';
import type { Engine } from '../../runtime/engine.js';
import type { QueryResult } from '../diagnostics/cluster-query.js';
import type { DiagnosticsService } from '../diagnostics/diagnostics-service.js';
import type { PeerResponse } from '../diagnostics/response-collector.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { getRemainingMs, type SyncWait } from './sync-wait.js';

/** As long as a neighbour may take. It allows for relays and a slow link. */
const RESPONSE_TIMEOUT_MS = 5_000;
/** A response can overtake the writes that it reports. */
const WAIT_FOR_WRITES = { intervalMs: 20, timeoutMs: 500 };

interface Dependencies {
  readonly engine: Engine;
  readonly diagnostics: DiagnosticsService;
}

interface LivePeers {
  readonly latest: readonly PeerResponse[];
  /** The first response of each live peer. Its later writes do not count. */
  readonly targets: readonly PeerResponse[];
  readonly timedOut: number;
}

/** Whether a peer would be connected in a full mesh: it is not suspected, and some peer has a link to it. */
export function isLiveInPartialView({ inspector }: Engine, { responses }: QueryResult, id: string): boolean {
  if (!inspector.isPartialView || inspector.isSuspected(id as PeerId)) return false;
  return responses.some(({ status }) => status.links.some(({ peer }) => peer === id));
}

/** Checks that this peer and all live peers have each other's writes from before the call. */
export async function compareWithUnlinkedPeers(
  dependencies: Dependencies,
  wait?: SyncWait,
): Promise<SyncCheck> {
  const { engine } = dependencies;
  if (!engine.inspector.isPartialView) return { inSync: true };
  const copies = engine.buckets().map(({ name, vector }) => ({ name, vector: vector.clone() }));
  const query = createLivePeerQuery(dependencies, wait);
  const compare = async (): Promise<SyncCheck> => compareCopies(engine, copies, await query());
  if (wait) return repeatUntilInSync(compare, wait);
  const check = await compare();
  if (check.inSync || check.timedOut) return check;
  // The query can overtake the latest writes. A new check would require newer ones, and fail in the same way.
  await sleep(WAIT_FOR_WRITES.timeoutMs);
  return compare();
}

/** If the deadline interrupts a comparison, returns the result of the previous one. */
async function repeatUntilInSync(compare: () => Promise<SyncCheck>, wait: SyncWait): Promise<SyncCheck> {
  let check: SyncCheck = { inSync: false };
  const hasEnded = async (): Promise<boolean> => {
    check = await compare();
    return check.inSync || getRemainingMs(wait) === 0;
  };
  await waitAtMost(pollUntil(hasEnded, { intervalMs: WAIT_FOR_WRITES.timeoutMs }), getRemainingMs(wait));
  return check;
}

async function compareCopies(
  engine: Engine,
  copies: readonly { name: BucketName; vector: VersionVector }[],
  { latest, targets, timedOut }: LivePeers,
): Promise<SyncCheck> {
  if (timedOut > 0) return { inSync: false, timedOut };
  for (const { name, vector } of copies) {
    // The copy may have been deleted or moved during a long wait.
    if (!engine.buckets().some((bucket) => bucket.name === name)) continue;
    const assigned = new Set<string>(engine.placement.listAssigned(name));
    const hasLocalWrites = (peer: PeerResponse): boolean => {
      const remote = peer.vectors.get(name);
      if (!remote) return !assigned.has(peer.id);
      return peer.copies?.[name] !== 'joining' && vector.within(remote);
    };
    if (!latest.every(hasLocalWrites)) return { inSync: false };
    if (!(await waitForWrites(engine, targets, name))) return { inSync: false };
  }
  return { inSync: true };
}

/** Checks that this peer has the writes that the live holders of a bucket had before the call. */
export async function hasWritesOfUnlinkedPeers(
  dependencies: Dependencies,
  stored: BucketName,
  wait: SyncWait,
): Promise<boolean> {
  const { engine } = dependencies;
  const { inspector, placement, peerId } = engine;
  if (!inspector.isPartialView) return true;
  // The few holders of a shard are neighbours, which saves a query for each shard.
  const isUnlinked = (peer: PeerId): boolean =>
    peer !== peerId && !inspector.findLinkActivity(peer) && !inspector.isSuspected(peer);
  const hasUnlinkedHolder = placement.listCopies(stored).some(({ peer }) => isUnlinked(peer));
  if (placement.isPlaced(stored) && !hasUnlinkedHolder) return true;
  const query = createLivePeerQuery(dependencies, wait);
  const compare = async (): Promise<SyncCheck> => {
    const { targets, timedOut } = await query();
    // This error makes the router try another holder.
    if (placement.getCopyState(stored) !== 'serving') {
      throw new RumeurError('BUCKET_UNAVAILABLE', 'the bucket has moved');
    }
    return { inSync: timedOut === 0 && (await waitForWrites(engine, targets, stored)) };
  };
  const { inSync } = await repeatUntilInSync(compare, wait);
  return inSync;
}

/** Returns a function that queries the live peers. During a wait, it doubles its timeout after a peer was silent. */
function createLivePeerQuery(
  { engine, diagnostics }: Dependencies,
  wait: SyncWait | undefined,
): () => Promise<LivePeers> {
  const firstResponses = new Map<string, PeerResponse>();
  let timeoutMs = RESPONSE_TIMEOUT_MS;
  return async () => {
    const query = await diagnostics.monitor.loadQuery();
    const round = await query.queryVectors(timeoutMs);
    const isLive = ({ id }: { id: string }): boolean => isLiveInPartialView(engine, round, id);
    const timedOut = round.silent.filter(isLive).length;
    // A query delays all other status queries, so it gets more time only when that proves necessary.
    if (wait && timedOut > 0) timeoutMs = Math.min(2 * timeoutMs, getRemainingMs(wait));
    const latest = round.responses.filter(isLive);
    const targets = latest.map((peer) => getOrCreate(firstResponses, peer.id, () => peer));
    return { latest, targets, timedOut };
  };
}

/** Returns whether the reported writes of a bucket have arrived. */
async function waitForWrites(
  engine: Engine,
  peers: readonly PeerResponse[],
  stored: BucketName,
): Promise<boolean> {
  const hasWrites = (): boolean => {
    const local = engine.buckets().find(({ name }) => name === stored);
    if (!local) return false;
    // Copies with different policies do not replicate.
    const holders = peers.filter(({ status }) => status.buckets[stored]?.policy === local.policy.name);
    return holders.every(({ vectors }) => vectors.get(stored)?.within(local.vector));
  };
  return (await pollUntil(hasWrites, WAIT_FOR_WRITES)) ?? false;
}
