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
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { PeerResponse } from '../diagnostics/response-collector.js';
import type { BackupDependencies } from './backup-dependencies.js';

/** How long a backup waits for the peer to become ready, or for replication to progress, in milliseconds. */
export const MAX_STALL_MS = 12_000;
export const POLL_MS = 10;
/** A status query is repeated while a connected peer has not answered, up to this number of rounds. */
const MAX_ROUNDS = 4;

export interface CatchUpResult extends Pick<BackupHeader, 'unreachable' | 'unconfirmed'> {
  /** The selected buckets that this peer serves, and for which it has caught up. */
  readonly served: ReadonlySet<BucketName>;
}

/** Whether a stored bucket belongs in the backup. */
type BucketFilter = (name: BucketName) => boolean;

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
  dependencies: BackupDependencies,
  selected: readonly string[] | undefined,
): Promise<CatchUpResult> {
  const { engine, status, consensus } = dependencies;
  await status.whenReady(MAX_STALL_MS).catch((error: unknown) => {
    const { store, sync } = status.health();
    throw engine.state.error ?? createCatchingUpError(store ?? sync ?? String(error));
  });
  const isSelected: BucketFilter = (name) => selected?.includes(name) ?? true;
  const barriers = takeBarriers(dependencies, isSelected);
  // Transactions may be paused for this part of a backup, so it must not wait for unrelated peers.
  if (selected?.every((name) => consensus.buckets.has(name))) return barriers;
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
  { engine, consensus }: BackupDependencies,
  isSelected: BucketFilter,
): Promise<CatchUpResult> {
  const buckets = [...consensus.buckets.values()].filter(
    ({ name }) => isSelected(name) && isServed(engine, name),
  );
  const outcomes = await Promise.allSettled(
    buckets.map(async (bucket) => {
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
  { engine, diagnostics }: BackupDependencies,
  isSelected: BucketFilter,
): Promise<CatchUpResult> {
  const isConnected = (peer: { id: string }): boolean =>
    engine.inspector.peers().some(({ id, state }) => id === peer.id && state === 'connected');
  let round = await diagnostics.monitor.queryPeers();
  for (let i = 1; i < MAX_ROUNDS && round.silent.some(isConnected); i++) {
    round = await diagnostics.monitor.queryPeers();
  }
  // A peer with a failed store still answers status queries, but sends no writes.
  const failed = round.responses.filter(({ status }) => status.failure);
  const ahead = await waitForWrites(
    engine,
    round.responses.filter((peer) => !failed.includes(peer)),
    isSelected,
  );
  // A `member` must not be able to prevent backups by announcing writes that it never sends.
  const stalled = ahead.find((peer) => isConnected(peer) && !hasMemberRole(engine, peer.id));
  if (stalled) throw createCatchingUpError(`the writes of ${stalled.name} have stopped arriving`);
  const others = [...round.silent, ...failed, ...ahead].filter(({ id }) => id !== engine.peerId);
  // Only a bucket with a definition can be fetched from its holders.
  const unconfirmed = round.responses.flatMap((peer) =>
    listBuckets(engine, peer, isSelected).filter(
      (name) => isPlain(engine, name) && !isReplicated(engine, peer, name),
    ),
  );
  // A write can race with the join that makes this peer a `member`. Report it, because the backup omits it.
  for (const { name, vector } of engine.buckets()) {
    if (isSelected(name) && isPrivate(engine, name) && vector.size > 0) unconfirmed.push(name);
  }
  const served = engine
    .buckets()
    .flatMap(({ name }) => (isSelected(name) && isServed(engine, name) ? name : []));
  const unreachable = others.map(({ name, url, id }) => name ?? url ?? id).sort();
  return { unreachable, unconfirmed, served: new Set(served) };
}

const hasMemberRole = ({ placement }: Engine, peer: string): boolean =>
  placement.getRole(peer as PeerId) === 'member';

/**
 * Lists the selected buckets of another peer. A `member` shares only the defined buckets that it may hold.
 */
function listBuckets(engine: Engine, { id, vectors }: PeerResponse, isSelected: BucketFilter): BucketName[] {
  const names = [...vectors.keys()]
    .filter(isStoredName)
    .filter((name) => !isSystemBucket(name) && isSelected(name));
  if (!hasMemberRole(engine, id) && !hasMemberRole(engine, engine.peerId)) return names;
  const { placement } = engine;
  return names.filter(
    (name) => placement.catalog.findOwner(name) && placement.listCopies(name).some(({ peer }) => peer === id),
  );
}

/** Whether the catalog has neither a definition nor a delete of a stored bucket. */
const isUnknownToCatalog = ({ placement: { catalog } }: Engine, name: BucketName): boolean =>
  !catalog.findOwner(name) && !catalog.isDeleted(parseStoredName(name));

/** Whether only config files declare a stored bucket. */
export const isPlain = (engine: Engine, name: BucketName): boolean =>
  parseStoredName(name).id === CONFIG_ID && isUnknownToCatalog(engine, name);

/** Whether this peer serves a bucket, and has its definition if a rebuild needs one. */
function isServed(engine: Engine, name: BucketName): boolean {
  if (engine.placement.getCopyState(name) !== 'serving' || isPrivate(engine, name)) return false;
  return isPlain(engine, name) || !isUnknownToCatalog(engine, name);
}

/** The config buckets of a `member` do not replicate. A restore must not take them for those of the cluster. */
const isPrivate = (engine: Engine, name: BucketName): boolean =>
  isPlain(engine, name) && hasMemberRole(engine, engine.peerId);

/** Whether this peer serves a bucket, and receives its writes from `peer`. */
function isReplicated(engine: Engine, { status: { buckets } }: PeerResponse, name: BucketName): boolean {
  if (!isServed(engine, name)) return false;
  const remote = buckets[toQualifiedName(parseStoredName(name))] ?? buckets[name];
  return !isPlain(engine, name) || engine.bucket(name).policy.name === remote?.policy;
}

/** Waits as long as missing writes and definitions arrive. Returns the peers that still have more of them. */
async function waitForWrites(
  engine: Engine,
  peers: readonly PeerResponse[],
  isSelected: BucketFilter,
): Promise<PeerResponse[]> {
  const countMissing = (peer: PeerResponse): number =>
    listBuckets(engine, peer, isSelected).reduce((sum, name) => {
      if (!isReplicated(engine, peer, name)) {
        return sum + Number(isUnknownToCatalog(engine, name) && !isPlain(engine, name));
      }
      const { policy, vector } = engine.bucket(name);
      return sum + (policy.usesConsensus ? 0 : (peer.vectors.get(name)?.minus(vector).count() ?? 0));
    }, 0);
  // Count polls, not elapsed time, so that a pause of this process does not end the wait.
  for (let least = Infinity, stalledMs = 0; ; stalledMs += POLL_MS) {
    if (engine.state.error) throw engine.state.error;
    const missing = peers.reduce((sum, peer) => sum + countMissing(peer), 0);
    if (missing < least) {
      least = missing;
      stalledMs = 0;
    }
    if (missing === 0 || stalledMs >= MAX_STALL_MS) return peers.filter((peer) => countMissing(peer) > 0);
    await sleep(POLL_MS);
  }
}
