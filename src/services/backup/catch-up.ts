/*
 * Brings a peer up to date before its snapshot, so that the backup contains every write that any peer had
 * acknowledged. The peer fetches the version vectors of all reachable peers, and waits until its own
 * vectors cover them. A leader bucket needs only a read barrier.
 */
import type { BackupHeader } from '../../backup/format/header.ts';
import type { PeerInfo } from '../../contract/schemas/status.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { type BucketName, CATALOG_BUCKET, isSystemBucket } from '../../model/base/ids.ts';
import { CONFIG_ID, parseStoredName } from '../../model/placement/stored-names.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { PeerVectors } from '../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../runtime/engine.ts';
import { listMissingWrites, listPeersAhead } from '../cluster/missing-writes.ts';
import type { BackupDependencies } from './backup-dependencies.ts';
import { getRemainingWaitMs } from './leader-deadline.ts';

/** How long a backup waits for the peer to become ready, or for replication to progress, in milliseconds. */
const MAX_STALL_MS = 12_000;
/** The limit of a wait for vectors that makes progress. It outlasts the transfer of 1 MiB at 64 kbit/s. */
const MAX_FETCH_MS = 180_000;

export interface CatchUpResult extends Pick<BackupHeader, 'unreachable' | 'unconfirmed'> {
  /** The selected buckets that this peer serves, and for which it has caught up. */
  readonly served: ReadonlySet<BucketName>;
}

type CatchUpDependencies = Pick<
  BackupDependencies,
  'callerTimeoutMs' | 'consensus' | 'engine' | 'leaderDeadline' | 'status'
>;

/** Whether a stored bucket belongs in the backup. */
type BucketFilter = (name: BucketName) => boolean;

export const getMaxStallMs = ({
  callerTimeoutMs = Infinity,
}: Pick<BackupDependencies, 'callerTimeoutMs'>): number => Math.min(MAX_STALL_MS, callerTimeoutMs);

const createCatchingUpError = (reason: string): RumeurError =>
  new RumeurError('CATCHING_UP', `this peer cannot take a backup yet: ${reason}`, {
    hint: 'retry when "status" shows that the peer is in sync, or back up another peer',
  });

/**
 * Returns the peers and the stored buckets for which this peer could not confirm that it is up to date.
 * @param selected the stored buckets that belong in the backup. Default: all
 * @throws RumeurError `CATCHING_UP`
 */
export async function catchUp(
  dependencies: CatchUpDependencies,
  selected: readonly string[] | undefined,
): Promise<CatchUpResult> {
  const { engine, status, consensus } = dependencies;
  await status.whenReady(getMaxStallMs(dependencies)).catch((error: unknown) => {
    if (engine.state.error) throw engine.state.error;
    const reason = status.readiness().notReady?.reason ?? String(error);
    throw createCatchingUpError(reason);
  });
  const isSelected: BucketFilter = (name) => selected?.includes(name) ?? true;
  const barriers = takeBarriers(dependencies, isSelected);
  // Transactions may be paused for this part of a backup, so it must not wait for unrelated peers.
  const selectsOnlyLeaderBuckets = selected?.every((name) => consensus.buckets.has(name));
  if (selectsOnlyLeaderBuckets) return barriers;
  const fetched = await fetchWrites(dependencies, isSelected);
  const early = await barriers;
  // This peer may have learned of more leader buckets in the meantime.
  const late = await takeBarriers(dependencies, (name) => isSelected(name) && !early.served.has(name));
  return { ...fetched, unconfirmed: [fetched, early, late].flatMap(({ unconfirmed }) => unconfirmed) };
}

/**
 * Brings the selected leader buckets that this peer serves up to date. That includes the outcome of every
 * transaction that is prepared now. The promise never rejects.
 */
export async function takeBarriers(
  dependencies: CatchUpDependencies,
  isSelected: BucketFilter,
): Promise<CatchUpResult> {
  const { engine, consensus } = dependencies;
  const waitMs = getRemainingWaitMs(dependencies);
  const buckets = [...consensus.buckets.values()].filter(
    ({ name }) => isSelected(name) && isServed(engine, name),
  );
  const outcomes = await Promise.allSettled(
    buckets.map(async (bucket) => {
      if (waitMs !== undefined && !bucket.isLeaderReady) await bucket.waitForLeader(waitMs);
      await bucket.readBarrier();
      // At a follower, the leader's reply can arrive before the writes.
      await bucket.whenReadable(() => undefined);
    }),
  );
  const names = buckets.map(({ name }) => name);
  const unconfirmed = names.filter((_, i) => outcomes[i]?.status === 'rejected');
  return { unreachable: [], unconfirmed, served: new Set(names) };
}

/** Fetches the current writes of all peers. Returns the peers and buckets for which that failed. */
async function fetchWrites(
  dependencies: CatchUpDependencies,
  isSelected: BucketFilter,
): Promise<CatchUpResult> {
  const { engine } = dependencies;
  const limits = { idleMs: getMaxStallMs(dependencies), withinMs: MAX_FETCH_MS };
  const { peers, silent, gone } = await engine.request({
    kind: 'fetchVectors',
    scope: 'cluster',
    skipsSuspects: true,
    ...limits,
  });
  // The definitions come first, because they decide which buckets this peer serves.
  const peersWithDefinitions = await waitForWrites(
    dependencies,
    peers,
    ({ name }) => name === CATALOG_BUCKET,
  );
  const held = engine.buckets().map(({ name }) => name);
  const served = new Set(held.filter((name) => isSelected(name) && isServed(engine, name)));
  // A read barrier brings a leader bucket up to date.
  const peersWithWrites = await waitForWrites(
    dependencies,
    peers,
    ({ name, policy }) => served.has(name) && !policy.usesConsensus,
  );
  // Only a bucket with a definition can be fetched from its holders.
  const unconfirmed = peers.flatMap((peer) => {
    const names = [...peer.copies.keys()].filter((name) => !isSystemBucket(name) && isSelected(name));
    return names.filter((name) => isPlain(engine, name) && !isReplicated(engine, peer, name));
  });
  const included = peersWithWrites.filter((peer) => peersWithDefinitions.includes(peer));
  return {
    unreachable: listUnreachable(engine, [...silent, ...gone, ...peers], included),
    unconfirmed,
    served,
  };
}

/** Names the known and the live peers whose writes the backup may lack. */
function listUnreachable(
  engine: Engine,
  live: readonly NamedPeer[],
  included: readonly NamedPeer[],
): string[] {
  const liveIds = new Set<string | null>(live.map(({ peer }) => peer));
  const includedIds = new Set(included.map(({ peer }) => peer));
  const known = engine.inspector.knownPeers();
  const liveUrls = new Set(known.flatMap(({ id, url }) => (liveIds.has(id) ? (url ?? []) : [])));
  const { replacedMembers = [] } = engine.inspector.replacedMembers();
  // A peer that has restarted with an empty disk has left its former id behind.
  const isReplaced = ({ id, url }: PeerInfo): boolean =>
    replacedMembers.some((member) => member.id === id) || (url !== null && liveUrls.has(url));
  const absent = known.filter((peer) => !liveIds.has(peer.id) && !isReplaced(peer));
  const absentNames = absent.flatMap(({ name, url, id }) => name ?? url ?? id ?? []);
  const liveNames = live.filter(({ peer }) => !includedIds.has(peer)).map(({ name }) => name);
  return [...absentNames, ...liveNames].sort();
}

/**
 * Waits as long as missing writes arrive. Returns the peers whose writes this peer then has.
 * @throws RumeurError `CATCHING_UP` if it still lacks the writes of a neighbour
 */
async function waitForWrites(
  dependencies: CatchUpDependencies,
  peers: readonly PeerVectors[],
  isIncluded: (bucket: BucketState) => boolean,
): Promise<PeerVectors[]> {
  const { engine } = dependencies;
  const listBuckets = (): BucketState[] => engine.inspector.listBuckets().filter(isIncluded);
  const target = listMissingWrites(listBuckets(), peers);
  await engine.request({ kind: 'awaitCovered', target, idleMs: getMaxStallMs(dependencies) });
  const ahead = listPeersAhead(listBuckets(), peers);
  const connected = engine.inspector.peers().filter(({ state }) => state === 'connected');
  const stalled = ahead.find(({ peer }) => connected.some(({ id }) => id === peer));
  if (stalled) throw createCatchingUpError(`the writes of ${stalled.name} have stopped arriving`);
  return peers.filter((peer) => !ahead.includes(peer));
}

/** Whether the catalog has neither a definition nor a delete of a stored bucket. */
function isUnknownToCatalog({ placement }: Engine, name: BucketName): boolean {
  const { catalog } = placement;
  return !catalog.findOwner(name) && !catalog.isDeleted(parseStoredName(name));
}

/** Whether only config files declare a stored bucket. */
export const isPlain = (engine: Engine, name: BucketName): boolean =>
  parseStoredName(name).id === CONFIG_ID && isUnknownToCatalog(engine, name);

/** Whether a stored bucket needs a definition that this peer has not received. */
const lacksDefinition = (engine: Engine, name: BucketName): boolean =>
  parseStoredName(name).id !== CONFIG_ID && isUnknownToCatalog(engine, name);

/** Whether this peer serves a bucket, and has its definition if a rebuild needs one. */
function isServed(engine: Engine, name: BucketName): boolean {
  if (engine.placement.getCopyState(name) !== 'serving') return false;
  return !lacksDefinition(engine, name);
}

/** Whether this peer serves a plain bucket, and receives its writes from `peer`. */
function isReplicated(engine: Engine, { copies }: PeerVectors, name: BucketName): boolean {
  if (!isServed(engine, name)) return false;
  // Two configs may give one name different policies. Such copies do not replicate.
  return engine.bucket(name).policy.name === copies.get(name)?.policy;
}
