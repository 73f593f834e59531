/*
 * Brings a peer up to date before its snapshot, so that the backup contains every write that any peer had
 * acknowledged. A status query returns the version vector of each reachable peer, and the peer waits until
 * its own vectors contain them. A leader bucket needs only a read barrier.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupHeader } from '../../backup/format/header.js';
import { RumeurError } from '../../model/base/errors.js';
import { type BucketName, isSystemBucket, type PeerId } from '../../model/base/ids.js';
import {
  CONFIG_ID,
  isStoredName,
  parseStoredName,
  toQualifiedName,
} from '../../model/placement/stored-names.js';
import type { Engine } from '../../runtime/engine.js';
import { isLiveInPartialView } from '../cluster/compare-with-unlinked-peers.js';
import type { PeerResponse } from '../diagnostics/response-collector.js';
import type { BackupDependencies } from './backup-dependencies.js';
import { getRemainingWaitMs } from './leader-deadline.js';

/** How long a backup waits for the peer to become ready, or for replication to progress, in milliseconds. */
const MAX_STALL_MS = 12_000;
export const POLL_MS = 10;
/** A status query is repeated while a live peer has not answered, until its link is idle for this many rounds. */
const MAX_IDLE_ROUNDS = 4;
/** Each round waits this much longer than the one before it, because a late response is discarded. */
const ROUND_STEP_MS = 1_000;
const MAX_ROUND_MS = 3_000;
/** This many rounds outlast the transfer of 1 MiB at 64 kbit/s. */
const MAX_ROUNDS = 60;

export interface CatchUpResult extends Pick<BackupHeader, 'unreachable' | 'unconfirmed'> {
  /** The selected buckets that this peer serves, and for which it has caught up. */
  readonly served: ReadonlySet<BucketName>;
}

type CatchUpDependencies = Pick<
  BackupDependencies,
  'callerTimeoutMs' | 'consensus' | 'diagnostics' | 'engine' | 'leaderDeadline' | 'status'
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
    const { store, sync } = status.health();
    if (engine.state.error) throw engine.state.error;
    const reason = store ?? sync ?? String(error);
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

const isConnected = ({ inspector }: Engine, peer: { id: string }): boolean =>
  inspector.peers().some(({ id, state }) => id === peer.id && state === 'connected');

/** Asks all peers for their vectors. The query or a response may wait behind a large value. */
async function collectVectors({ engine, diagnostics, callerTimeoutMs = Infinity }: CatchUpDependencies) {
  let idleRounds = 0;
  let idleSince = performance.now();
  for (let rounds = 1; ; rounds++) {
    const startedAt = performance.now();
    const query = await diagnostics.monitor.loadQuery();
    const round = await query.queryVectors(Math.min(rounds * ROUND_STEP_MS, MAX_ROUND_MS, callerTimeoutMs));
    const slowPeers = round.silent.filter(
      (peer) => isConnected(engine, peer) || isLiveInPartialView(engine, round, peer.id),
    );
    if (slowPeers.length === 0) return round;
    const links = slowPeers.map(({ id }) => engine.inspector.findLinkActivity(id as PeerId));
    const isBusy = links.some((link) => link && link.busyAt > startedAt);
    idleRounds = isBusy ? 0 : idleRounds + 1;
    if (isBusy) idleSince = performance.now();
    if (performance.now() - idleSince >= callerTimeoutMs) return round;
    if (idleRounds === MAX_IDLE_ROUNDS || rounds === MAX_ROUNDS) return round;
  }
}

/** Fetches the current writes of all peers. Returns the peers and buckets for which that failed. */
async function fetchWrites(
  dependencies: CatchUpDependencies,
  isSelected: BucketFilter,
): Promise<CatchUpResult> {
  const { engine } = dependencies;
  const round = await collectVectors(dependencies);
  // A peer with a failed store still answers status queries, but sends no writes.
  const failed = round.responses.filter(({ status }) => status.failure);
  const healthy = round.responses.filter(({ status }) => !status.failure);
  const ahead = await waitForWrites(dependencies, healthy, isSelected);
  const stalled = ahead.find((peer) => isConnected(engine, peer));
  if (stalled) throw createCatchingUpError(`the writes of ${stalled.name} have stopped arriving`);
  const others = [...round.silent, ...failed, ...ahead].filter(({ id }) => id !== engine.peerId);
  // Only a bucket with a definition can be fetched from its holders.
  const unconfirmed = round.responses.flatMap((peer) => {
    const plainNames = listBuckets(peer, isSelected).filter((name) => isPlain(engine, name));
    return plainNames.filter((name) => !isReplicated(engine, peer, name));
  });
  const served = new Set<BucketName>();
  for (const { name } of engine.buckets()) {
    if (isSelected(name) && isServed(engine, name)) served.add(name);
  }
  const unreachable = others.map(({ name, url, id }) => name ?? url ?? id).sort();
  return { unreachable, unconfirmed, served };
}

/** Lists the selected buckets of another peer. */
function listBuckets({ vectors }: PeerResponse, isSelected: BucketFilter): BucketName[] {
  return [...vectors.keys()].filter(isStoredName).filter((name) => !isSystemBucket(name) && isSelected(name));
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

/** Whether this peer serves a bucket, and receives its writes from `peer`. */
function isReplicated(engine: Engine, { status }: PeerResponse, name: BucketName): boolean {
  if (!isServed(engine, name)) return false;
  if (!isPlain(engine, name)) return true;
  // Two configs may give one name different policies. Such copies do not replicate.
  const qualifiedName = toQualifiedName(parseStoredName(name));
  const remote = status.buckets[qualifiedName] ?? status.buckets[name];
  return engine.bucket(name).policy.name === remote?.policy;
}

/** Counts the writes of another peer that this peer lacks in one bucket. A missing definition counts as one. */
function countMissingWrites(engine: Engine, peer: PeerResponse, name: BucketName): number {
  if (!isReplicated(engine, peer, name)) return lacksDefinition(engine, name) ? 1 : 0;
  const { policy, vector } = engine.bucket(name);
  // A read barrier brings a leader bucket up to date.
  if (policy.usesConsensus) return 0;
  const remoteVector = peer.vectors.get(name);
  return remoteVector ? remoteVector.minus(vector).count() : 0;
}

/** Waits as long as missing writes and definitions arrive. Returns the peers that still have more of them. */
async function waitForWrites(
  dependencies: CatchUpDependencies,
  peers: readonly PeerResponse[],
  isSelected: BucketFilter,
): Promise<PeerResponse[]> {
  const { engine } = dependencies;
  const countMissing = (peer: PeerResponse): number => {
    const names = listBuckets(peer, isSelected);
    return names.reduce((sum, name) => sum + countMissingWrites(engine, peer, name), 0);
  };
  let fewestMissing = Infinity;
  let stalledMs = 0;
  for (;;) {
    if (engine.state.error) throw engine.state.error;
    const ahead = peers.filter((peer) => countMissing(peer) > 0);
    const missing = ahead.reduce((sum, peer) => sum + countMissing(peer), 0);
    if (missing < fewestMissing) {
      fewestMissing = missing;
      stalledMs = 0;
    }
    // A missing write may be a large value that is still arriving.
    for (const { id } of ahead) {
      const link = engine.inspector.findLinkActivity(id as PeerId);
      if (link) stalledMs = Math.min(stalledMs, performance.now() - link.receivingAt);
    }
    if (missing === 0 || stalledMs >= getMaxStallMs(dependencies)) return ahead;
    await sleep(POLL_MS);
    // Count polls, not elapsed time, so that a pause of this process does not end the wait.
    stalledMs += POLL_MS;
  }
}
