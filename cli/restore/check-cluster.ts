/* The checks of a restore that need the peer. They write nothing. */
import { type BackupHeader, getDisplayName, listMissing } from '../../src/backup/format/header.ts';
import type { Connection } from '../../src/client/connection.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import type { BucketName } from '../../src/model/base/ids.ts';
import { parseStoredName, toQualifiedName, toUserName } from '../../src/model/placement/stored-names.ts';
import { isControlBucket } from '../../src/services/restore/control-state.ts';
import { printDiagnostic } from '../output.ts';
import type { RestorePlan } from './restore-plan.ts';
import type { RestoreCheck } from '../../src/contract/types/restore.ts';
import { REPLY_MS } from '../reply-time.ts';

/** The keys that the user has selected. Without a bucket, these are all buckets of the backup. */
interface Selection {
  readonly bucket: string | undefined;
  readonly prefix: string | undefined;
}

/** A bucket or shard of the backup. */
interface SourceBucket {
  readonly storedName: BucketName;
  readonly displayName: string;
  readonly policy: string;
}

/** @throws RumeurError `FORBIDDEN`, `BUCKET_UNKNOWN` */
export async function checkRange(client: Connection, selection: Selection): Promise<RestoreCheck> {
  const { value } = await client.call('checkRestore', selection);
  return value;
}

/**
 * Returns the bucket of the cluster that receives the keys of `--bucket`. If the user has deleted one of two
 * conflicting definitions, its keys go to the current bucket of that name.
 */
export async function findTarget(
  client: Connection,
  { bucket, prefix }: Selection,
): Promise<string | undefined> {
  // Only a qualified name, `name@id`, refers to one definition.
  if (!bucket?.includes('@')) return bucket;
  try {
    await checkRange(client, { bucket, prefix });
  } catch (thrown) {
    // The caller's next check reports every other error.
    if (toRumeurError(thrown).code === 'BUCKET_UNKNOWN') return toUserName(bucket);
  }
  return bucket;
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
  const targets = new Map<string, string>();
  const policies = new Map<string, string>();
  for (const source of selectSources(header, bucket, target)) {
    const name = target ?? source.displayName;
    targets.set(source.storedName, name);
    policies.set(name, source.policy);
  }
  const buckets = new Map<string, RestoreCheck>();
  for (const [name, policy] of policies) buckets.set(name, await checkTarget(client, name, prefix, policy));
  return { buckets, targets };
}

/** @throws RumeurError `BUCKET_UNKNOWN` if the backup has no data of the selected bucket */
function selectSources(
  header: BackupHeader,
  bucket: string | undefined,
  target: string | undefined,
): SourceBucket[] {
  const all = header.buckets
    .filter(({ name, policy }) => !isControlBucket(name, policy))
    .map(({ name, policy }) => ({ storedName: name, displayName: getDisplayName(header, name), policy }));
  const selected = bucket === undefined ? all : all.filter((source) => isSelected(source, bucket, target));
  if (selected.length > 0) return selected;
  if (bucket !== undefined && listMissing(header).includes(toUserName(bucket))) {
    const message = `the backup has the definition of '${bucket}', but not its data`;
    const hint = 'no holder was reachable during the backup: use another backup';
    throw new RumeurError('BUCKET_UNKNOWN', message, { hint });
  }
  const names = new Set(all.map(({ displayName }) => displayName));
  throw new RumeurError('BUCKET_UNKNOWN', `the backup has no bucket '${bucket}'`, {
    hint: `its buckets are ${[...names].join(', ')}`,
  });
}

function isSelected(source: SourceBucket, bucket: string, target: string | undefined): boolean {
  if (bucket === toQualifiedName(parseStoredName(source.storedName))) return true;
  // `findTarget` removes the id from `name@id` only if the cluster lacks that definition.
  const isDeletedDefinition = target !== bucket;
  if (isDeletedDefinition) return source.displayName === bucket;
  // An id identifies the destination here. The backup may have another id, so only the names must match.
  return source.displayName === toUserName(bucket);
}

/** Checks that a bucket of the cluster exists, and has the policy that it had in the backup. */
async function checkTarget(
  client: Connection,
  name: string,
  prefix: string | undefined,
  policy: string,
): Promise<RestoreCheck> {
  let actual: RestoreCheck;
  try {
    actual = await checkRange(client, { bucket: name, prefix });
  } catch (cause) {
    const { code, message } = toRumeurError(cause);
    if (code !== 'BUCKET_UNKNOWN') throw cause;
    const hint = `create it with \`rumeur <config> bucket create ${toUserName(name)} --policy ${policy}\`, or select a bucket with --bucket`;
    throw new RumeurError(code, message, { hint, cause });
  }
  if (actual.policy === policy) return actual;
  const message = `the bucket '${name}' has the policy "${policy}" in the backup, but "${actual.policy}" in the cluster`;
  throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint: 'select another bucket with --bucket' });
}

/**
 * Waits until the holder of each bucket has the writes of the peers that it reaches.
 * Until then, a key that it lacks may exist.
 * @throws RumeurError `CATCHING_UP`
 */
export async function waitUntilCaughtUp(
  client: Connection,
  buckets: readonly string[],
  prefix: string | undefined,
  timeoutMs: number,
): Promise<void> {
  const calls = buckets.map((bucket) =>
    client.callWithin(timeoutMs + REPLY_MS, 'checkRestore', { bucket, prefix, timeoutMs }),
  );
  const replies = await Promise.all(calls).catch((error: unknown) => {
    // The peer replies late if it has had to repeat the wait at another holder.
    throw toRumeurError(error).code === 'TIMEOUT' ? createCatchingUpError(timeoutMs) : error;
  });
  const checks = replies.map(({ value }) => value);
  if (!checks.every(({ isCaughtUp }) => isCaughtUp)) throw createCatchingUpError(timeoutMs);
  const unreachable = Math.max(...checks.map((check) => check.unreachable));
  if (unreachable > 0) {
    printDiagnostic(`unreachable peers: ${unreachable}; the restore cannot see writes that only they have`);
  }
}

const createCatchingUpError = (timeoutMs: number): RumeurError =>
  new RumeurError('CATCHING_UP', `the peer did not catch up with the others within ${timeoutMs} ms`, {
    hint: 'nothing was written. Start the other peers, increase --timeout, or pass --allow-unsynced',
  });
