/*
 * Brings a peer up to date before its snapshot, so that the backup contains every write that any peer had
 * acknowledged. A status query returns the version vector of each reachable peer, and the peer waits until
 * its own vectors contain them. A leader bucket needs only a read barrier.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupHeader } from '../../backup/format/header.js';
import { getOrCreate } from '../../model/base/collections.js';
import { RumeurError } from '../../model/base/errors.js';
import { type BucketName, isSystemBucket } from '../../model/base/ids.js';
import {
  CONFIG_ID,
  isStoredName,
  parseStoredName,
  toQualifiedName,
} from '../../model/placement/stored-names.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { PeerResponse } from '../diagnostics/response-collector.js';
import type { BackupDependencies } from './backup-dependencies.js';

/** How long a backup waits for the peer to become ready, or for replication to progress, in milliseconds. */
export const MAX_STALL_MS = 12_000;
export const POLL_MS = 10;
/** A status query is repeated while a connected peer has not answered, up to this number of rounds. */
const MAX_ROUNDS = 4;

type Gaps = Pick<BackupHeader, 'unreachable' | 'unconfirmed'>;

const createCatchingUpError = (reason: string): RumeurError =>
  new RumeurError('CATCHING_UP', `this peer cannot take a backup yet: ${reason}`, {
    hint: 'retry when "status" shows that the peer is in sync, or back up another peer',
  });

/** Whether a local copy has all settled writes of its bucket, and a rebuild could find its definition. */
export const isComplete = ({ placement }: Engine, { name, copy }: BucketState): boolean =>
  copy !== 'joining' &&
  (parseStoredName(name).id === CONFIG_ID || placement.catalog.findOwner(name) !== undefined);

/**
 * Returns the peers and the stored buckets for which this peer could not confirm that it is up to date.
 * @throws RumeurError `CATCHING_UP`
 */
export async function catchUp(dependencies: BackupDependencies): Promise<Gaps> {
  const { engine, status, consensus } = dependencies;
  await status.whenReady(MAX_STALL_MS).catch((error: unknown) => {
    const { store, sync } = status.health();
    throw engine.state.error ?? createCatchingUpError(store ?? sync ?? String(error));
  });
  const barriers = new Map<string, Promise<string[]>>();
  const takeBarriers = (): void => {
    for (const bucket of consensus.buckets.values())
      getOrCreate(barriers, bucket.name, () =>
        bucket.readBarrier().then(
          () => [],
          () => [bucket.name],
        ),
      );
  };
  takeBarriers();
  const { unreachable, unconfirmed } = await fetchWrites(dependencies);
  // This peer may have learned of more leader buckets in the meantime.
  takeBarriers();
  return { unreachable, unconfirmed: unconfirmed.concat(...(await Promise.all(barriers.values()))) };
}

/** Waits for the current writes of all other peers. Returns the peers and buckets that are lacking. */
async function fetchWrites({ engine, diagnostics }: BackupDependencies): Promise<Gaps> {
  const isConnected = (peer: { id: string }): boolean =>
    engine.inspector.peers().some(({ id, state }) => id === peer.id && state === 'connected');
  let round = await diagnostics.monitor.queryPeers();
  for (let i = 1; i < MAX_ROUNDS && round.silent.some(isConnected); i++)
    round = await diagnostics.monitor.queryPeers();
  // A peer with a failed store still answers status queries, but sends no writes.
  const failed = round.responses.filter(({ status }) => status.failure);
  const ahead = await waitForWrites(
    engine,
    round.responses.filter((peer) => !failed.includes(peer)),
  );
  const stalled = ahead.find(isConnected);
  if (stalled) throw createCatchingUpError(`the writes of ${stalled.name} have stopped arriving`);
  const others = [...round.silent, ...failed, ...ahead].filter(({ id }) => id !== engine.peerId);
  const unconfirmed = round.responses.flatMap((peer) =>
    listBuckets(engine, peer).filter((name) => !isReplicated(engine, peer, name)),
  );
  return { unreachable: others.map(({ name, url, id }) => name ?? url ?? id).sort(), unconfirmed };
}

/** Lists the stored buckets of another peer, apart from those that are deleted. */
const listBuckets = ({ placement }: Engine, { vectors }: PeerResponse): BucketName[] =>
  [...vectors.keys()]
    .filter(isStoredName)
    .filter((name) => !isSystemBucket(name) && !placement.catalog.isDeleted(parseStoredName(name)));

/** Whether this peer receives a bucket from another peer, or will once it has the definition. */
function isReplicated(engine: Engine, { status: { buckets } }: PeerResponse, name: BucketName): boolean {
  const ref = parseStoredName(name);
  if (ref.id !== CONFIG_ID) return true;
  const remote = buckets[toQualifiedName(ref)] ?? buckets[name];
  return (
    engine.placement.getCopyState(name) !== undefined && engine.bucket(name).policy.name === remote?.policy
  );
}

/** Waits as long as missing writes arrive. Returns the peers whose writes are still missing. */
async function waitForWrites(engine: Engine, peers: readonly PeerResponse[]): Promise<PeerResponse[]> {
  const countMissing = (peer: PeerResponse): number =>
    listBuckets(engine, peer)
      .filter((name) => isReplicated(engine, peer, name))
      .reduce((sum, name) => {
        const remote = peer.vectors.get(name) as VersionVector;
        if (engine.placement.getCopyState(name) === undefined) return sum + remote.count() + 1;
        const { policy, vector } = engine.bucket(name);
        return sum + (policy.usesConsensus ? 0 : remote.minus(vector).count());
      }, 0);
  // Count polls, not elapsed time, so that a pause of this process does not end the wait.
  for (let least = Infinity, stalledMs = 0; ; stalledMs += POLL_MS) {
    if (engine.state.error) throw engine.state.error;
    const missing = peers.reduce((sum, peer) => sum + countMissing(peer), 0);
    if (missing < least) [least, stalledMs] = [missing, 0];
    if (missing === 0 || stalledMs >= MAX_STALL_MS) return peers.filter((peer) => countMissing(peer) > 0);
    await sleep(POLL_MS);
  }
}
