/* Opens the snapshots from which a backup is read: one at this peer, and one for each part at a holder. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupBucket, BackupHeader } from '../../backup/format/header.ts';
import type { OpenBackup } from '../../backup/format/read-backup.ts';
import { assert, type RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { listStoredNames, toUserName } from '../../model/placement/stored-names.ts';
import { parsePartners, PARTNERS_KEY } from '../../model/transactions/partners.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { StoreSnapshot } from '../../replica/state/store-interface.ts';
import type { ReadableState } from '../../runtime/engine.ts';
import { createRecoveringError } from '../kv/reads/reader-provider.ts';
import type { BackupDependencies } from './backup-dependencies.ts';
import { getRemainingWaitMs } from './leader-deadline.ts';
import { type CatchUpResult, getMaxStallMs, takeBarriers } from './catch-up.ts';
import { createCutError, whilePaused } from './pause-transactions.ts';

const POLL_MS = 10;

export interface BackupScope {
  readonly caughtUp: CatchUpResult;
  /** Whether the backup is limited to the buckets that this peer serves. */
  readonly isLocal: boolean;
}

export interface LocalSnapshot {
  readonly state: ReadableState;
  readonly snapshot: StoreSnapshot;
  readonly buckets: readonly BackupBucket[];
}

/** The snapshots keep log files on disk until the caller closes them. */
export interface BackupSnapshots extends Pick<BackupHeader, 'inconsistent'> {
  readonly local: LocalSnapshot;
  readonly parts: readonly OpenBackup[];
  /** What this peer and each holder contribute, in the order of their entries. */
  readonly sources: readonly Pick<BackupHeader, 'unreachable' | 'unconfirmed' | 'buckets'>[];
  close(): void;
}

/**
 * @param cut the leader buckets to take while their transactions are paused
 * @param pauseMs the limit for that pause
 * @throws RumeurError `BUCKET_UNAVAILABLE` if the snapshots of `cut` may be inconsistent; `CATCHING_UP`
 */
export async function takeSnapshots(
  dependencies: BackupDependencies,
  { caughtUp, isLocal }: BackupScope,
  cut: readonly BucketName[],
  pauseMs = 0,
): Promise<BackupSnapshots> {
  const { engine } = dependencies;
  const cutNames = new Set<string>(cut);
  const isOutsideCut = (name: string): boolean => !cutNames.has(name);
  const defined = isLocal ? [] : engine.placement.catalog.list().flatMap(listStoredNames);
  const parts = await dependencies.createParts(getRemainingWaitMs(dependencies));
  // `whilePaused` can throw after its callback has opened this snapshot, which must then be closed too.
  let local: LocalSnapshot | undefined;
  const close = (): void => {
    local?.snapshot.close();
    parts.close();
  };
  try {
    // These parts can take seconds, so they are opened before the pause.
    await parts.open(defined.filter((name) => isOutsideCut(name) && !caughtUp.served.has(name)));
    return await whilePaused(dependencies, cut, pauseMs, async () => {
      const barriers = await takeBarriers(dependencies, (name) => cutNames.has(name));
      await parts.open(defined.filter((name) => cutNames.has(name) && !barriers.served.has(name)));
      const servedOutsideCut = [...caughtUp.served].filter(isOutsideCut);
      const served = new Set([...servedOutsideCut, ...barriers.served]);
      local = await openLocalSnapshot(dependencies, served);
      const unconfirmed = caughtUp.unconfirmed.filter(isOutsideCut).concat(barriers.unconfirmed);
      const sources = [
        { unreachable: caughtUp.unreachable, unconfirmed, buckets: local.buckets },
        ...parts.opened.map(({ header }) => header),
      ];
      for (const name of cut) checkConfirmed(sources, name);
      return { local, parts: parts.opened, sources, close };
    });
  } catch (error) {
    close();
    throw engine.state.error ?? error;
  }
}

function checkConfirmed(sources: BackupSnapshots['sources'], bucket: BucketName): void {
  const source = sources.find(({ buckets }) => buckets.some(({ name }) => name === bucket));
  if (!source) throw createCutError(bucket, 'no holder supplied it');
  if (source.unconfirmed.map(toUserName).includes(toUserName(bucket))) {
    throw createCutError(bucket, 'its leader did not confirm that its transactions have finished');
  }
}

async function openLocalSnapshot(
  dependencies: BackupDependencies,
  served: ReadonlySet<BucketName>,
): Promise<LocalSnapshot> {
  // A follower may have stored only a part of a transaction. The rest usually arrives within milliseconds.
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    const error = findReadError(dependencies, served);
    if (!error) break;
    if (error.code !== 'CATCHING_UP' || waitedMs >= getMaxStallMs(dependencies)) throw error;
    await sleep(POLL_MS);
  }
  // That check, the buckets and the snapshot must see the same commit, so there is no `await` between them.
  const { engine } = dependencies;
  const { state } = engine;
  const buckets = engine
    .buckets()
    .filter(({ name, copy }) => served.has(name) && copy !== 'joining')
    .map((bucket) => describeBucket(bucket, state));
  const snapshot = state.view.openSnapshot?.();
  assert(snapshot !== undefined, 'the store must support snapshots');
  return { state, snapshot, buckets };
}

function findReadError(
  { engine, consensus }: BackupDependencies,
  served: ReadonlySet<string>,
): RumeurError | undefined {
  const { state } = engine;
  if (!state.isComplete) return createRecoveringError();
  if (state.error) return state.error;
  const leaderBuckets = [...consensus.buckets.values()].filter(({ name }) => served.has(name));
  const unreadable = leaderBuckets.find(({ readError }) => readError);
  return unreadable?.readError;
}

function describeBucket(
  { name, policy, vector, gcWatermark, droppedUpTo, stateHash }: BucketState,
  { view }: ReadableState,
): BackupBucket {
  const partners = policy.usesConsensus ? parsePartners(view.get(name, PARTNERS_KEY)) : [];
  return {
    name,
    policy: policy.name,
    vector: vector.clone(),
    gcWatermark: gcWatermark.clone(),
    droppedUpTo,
    hash: stateHash.toText(),
    ...(partners.length > 0 && { partners }),
  };
}
