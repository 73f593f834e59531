/* The checks of a restore that need the peer. They write nothing. */
import { setTimeout as pause } from 'node:timers/promises';
import { type BackupHeader, getDisplayName, listMissing } from '../../src/backup/format/header.js';
import type { Connection } from '../../src/client/connection.js';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.js';
import { parseStoredName, toQualifiedName, toUserName } from '../../src/model/placement/stored-names.js';
import { isControlBucket } from '../../src/services/restore/control-state.js';
import type { RestoreCheck } from '../../src/services/restore/restore-service.js';
import { printDiagnostic } from '../output.js';
import type { RestorePlan } from './restore-plan.js';

const POLL_MS = 200;

/** The keys that the user has selected. Without a bucket, these are all buckets of the backup. */
export interface Selection {
  readonly bucket: string | undefined;
  readonly prefix: string | undefined;
}

/** @throws RumeurError `FORBIDDEN`, `BUCKET_UNKNOWN` */
export const checkRange = async (client: Connection, selection: Selection): Promise<RestoreCheck> =>
  (await client.call('checkRestore', selection)).value as RestoreCheck;

/**
 * Returns the bucket of the cluster that receives the keys of `--bucket`. If the user has deleted one of two
 * conflicting definitions, its keys go to the current bucket of that name.
 */
export async function findTarget(
  client: Connection,
  { bucket, prefix }: Selection,
): Promise<string | undefined> {
  if (bucket?.includes('@') !== true) return bucket;
  const error = await checkRange(client, { bucket, prefix }).then(() => undefined, toRumeurError);
  return error?.code === 'BUCKET_UNKNOWN' ? toUserName(bucket) : bucket;
}

/**
 * Maps each selected stored bucket of the backup to a bucket of the cluster that can receive its keys.
 * @param target the result of `findTarget`
 * @throws RumeurError `FORBIDDEN`, `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`, `UNSUPPORTED_BY_POLICY`
 */
export async function checkBuckets(
  client: Connection,
  header: BackupHeader,
  { bucket, prefix }: Selection,
  target: string | undefined,
): Promise<Pick<RestorePlan, 'targets' | 'buckets'>> {
  const all = header.buckets
    .filter(({ name, policy }) => !isControlBucket(name, policy))
    .map(({ name, policy }) => ({
      name,
      policy,
      displayName: getDisplayName(header, name),
    }));
  const selected = all.filter(
    ({ name, displayName }) =>
      bucket === undefined ||
      bucket === toQualifiedName(parseStoredName(name)) ||
      displayName === (bucket === target ? toUserName(bucket) : bucket),
  );
  if (bucket !== undefined && listMissing(header).includes(toUserName(bucket)) && selected.length === 0) {
    throw new RumeurError(
      'BUCKET_UNKNOWN',
      `the backup has the definition of '${bucket}', but not its data`,
      {
        hint: 'no holder was reachable during the backup: use another backup',
      },
    );
  }
  if (selected.length === 0) {
    throw new RumeurError('BUCKET_UNKNOWN', `the backup has no bucket '${bucket}'`, {
      hint: `its buckets are ${[...new Set(all.map(({ displayName }) => displayName))].join(', ')}`,
    });
  }
  const buckets = new Map<string, RestoreCheck>();
  for (const [name, policy] of new Map(
    selected.map(({ displayName, policy }) => [target ?? displayName, policy]),
  )) {
    const actual = await checkRange(client, { bucket: name, prefix }).catch((cause: unknown) => {
      const { code, message } = toRumeurError(cause);
      if (code !== 'BUCKET_UNKNOWN') throw cause;
      const hint = `create it with \`bucket create ${toUserName(name)} --policy ${policy}\`, or select a bucket with --bucket`;
      throw new RumeurError(code, message, { hint, cause });
    });
    buckets.set(name, actual);
    if (actual.policy === policy) continue;
    const message = `the bucket '${name}' has the policy "${policy}" in the backup, but "${actual.policy}" in the cluster`;
    throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint: 'select another bucket with --bucket' });
  }
  return {
    buckets,
    targets: new Map(selected.map(({ name, displayName }) => [name, target ?? displayName])),
  };
}

/**
 * Waits until the holder of each bucket has the writes of its neighbours.
 * Until then, a key that it lacks may exist.
 * @throws RumeurError `CATCHING_UP`
 */
export async function waitUntilCaughtUp(
  client: Connection,
  buckets: readonly string[],
  prefix: string | undefined,
  timeoutMs: number,
): Promise<void> {
  for (const deadline = performance.now() + timeoutMs; performance.now() < deadline;) {
    const checks = await Promise.all(buckets.map((bucket) => checkRange(client, { bucket, prefix })));
    const unreachable = Math.max(...checks.map((check) => check.unreachable));
    if (!checks.every(({ isCaughtUp }) => isCaughtUp)) {
      await pause(POLL_MS);
      continue;
    }
    if (unreachable > 0) {
      printDiagnostic(`unreachable peers: ${unreachable}; the restore cannot see writes that only they have`);
    }
    return;
  }
  throw new RumeurError('CATCHING_UP', `the peer did not catch up with the others within ${timeoutMs} ms`, {
    hint: 'nothing was written. Start the other peers, increase --timeout, or pass --allow-unsynced',
  });
}
