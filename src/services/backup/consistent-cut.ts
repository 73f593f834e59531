/*
 * Ensures that a backup holds each transaction in all of its buckets or in none. "Backups" in
 * docs/internals/consensus.md explains why this is safe.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import { MAX_PREPARE_PAUSE_MS } from '../../model/transactions/transaction-types.ts';
import type { BackupDependencies } from './backup-dependencies.ts';
import { isPlain } from './catch-up.ts';
import { type BackupScope, type BackupSnapshots, takeSnapshots } from './take-snapshots.ts';

/** The limit for the pause in each attempt. The first is short, because a crash lets a pause run to its end. */
const PAUSES_MS = [MAX_PREPARE_PAUSE_MS / 4, MAX_PREPARE_PAUSE_MS / 2, MAX_PREPARE_PAUSE_MS];
/** Lets the delayed transactions commit between two attempts. */
const RETRY_MS = 250;

/**
 * Takes snapshots without a pause first. If they contain buckets that share transactions, takes them again
 * while the transactions of those buckets are paused.
 * @throws RumeurError `BUCKET_UNAVAILABLE` unless `allowInconsistent` is set; `CATCHING_UP`
 */
export async function takeConsistentCut(
  dependencies: BackupDependencies,
  scope: BackupScope,
  allowInconsistent: boolean,
): Promise<BackupSnapshots> {
  const exists = (name: BucketName): boolean => existsInScope(dependencies, scope, name);
  const cut = new Set<BucketName>();
  let failures = 0;
  for (;;) {
    try {
      const paused = [...cut].filter(exists);
      const snapshots = await takeSnapshots(dependencies, scope, paused, PAUSES_MS[failures]);
      const unpaused = listPartnered(snapshots, exists).filter((name) => !cut.has(name));
      if (unpaused.length === 0) return snapshots;
      // Take the snapshots again with these buckets paused too. This does not count as a failure.
      snapshots.close();
      for (const name of unpaused) cut.add(name);
    } catch (error) {
      const { code, cause } = toRumeurError(error);
      if (code !== 'BUCKET_UNAVAILABLE') throw error;
      if (allowInconsistent) {
        const snapshots = await takeSnapshots(dependencies, scope, []);
        return { ...snapshots, inconsistent: true };
      }
      const isLeaderMissing = cause instanceof RumeurError && cause.code === 'NOT_LEADER';
      const { leaderDeadline = Infinity } = dependencies;
      if (isLeaderMissing && performance.now() + RETRY_MS >= leaderDeadline) throw error;
      failures++;
      if (failures === PAUSES_MS.length) throw error;
      await sleep(RETRY_MS);
    }
  }
}

/** Lists each bucket of the snapshots that has partners, and those partners. */
function listPartnered({ sources }: BackupSnapshots, exists: (name: BucketName) => boolean): BucketName[] {
  const buckets = sources.flatMap((source) => source.buckets);
  const partnered: BucketName[] = [];
  for (const { name, partners = [] } of buckets) {
    const group = [name, ...partners].filter(exists);
    if (group.length > 1) partnered.push(...group);
  }
  return partnered;
}

function existsInScope(
  { engine }: BackupDependencies,
  { caughtUp, isLocal }: BackupScope,
  name: BucketName,
): boolean {
  if (engine.placement.catalog.isDeleted(parseStoredName(name))) return false;
  if (caughtUp.served.has(name)) return true;
  if (isLocal) return false;
  if (!isPlain(engine, name)) return true;
  // A bucket without a definition exists only while some peer declares it.
  if (caughtUp.unconfirmed.includes(name)) return true;
  // The member records show what the peers that did not answer declare.
  return caughtUp.unreachable.length > 0 && engine.placement.listCopies(name).length > 0;
}
