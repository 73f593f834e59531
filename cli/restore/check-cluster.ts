/* The checks of a restore that need the peer. They write nothing. */
import { setTimeout as pause } from 'node:timers/promises';
import type { BackupHeader } from '../../src/backup/format/header.js';
import type { Connection } from '../../src/client/connection.js';
import { RumeurError } from '../../src/model/base/errors.js';
import type { RestoreCheck } from '../../src/services/restore/restore-service.js';
import { printDiagnostic } from '../output.js';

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
 * Returns the names of the selected buckets, after checking that each can be restored.
 * @throws RumeurError `FORBIDDEN`, `BUCKET_UNKNOWN`, `UNSUPPORTED_BY_POLICY`
 */
export async function checkBuckets(
  client: Connection,
  header: BackupHeader,
  { bucket, prefix }: Selection,
): Promise<string[]> {
  const selected = header.buckets.filter(({ name }) => name === (bucket ?? name));
  if (selected.length === 0)
    throw new RumeurError('BUCKET_UNKNOWN', `the backup has no bucket '${bucket}'`, {
      hint: `its buckets are ${header.buckets.map(({ name }) => name).join(', ')}`,
    });
  const checks = selected.map(async ({ name, policy }) => {
    const actual = (await checkRange(client, { bucket: name, prefix })).policy;
    if (actual === policy) return name;
    const message = `the bucket '${name}' has the policy "${policy}" in the backup, but "${actual}" in the cluster`;
    throw new RumeurError('UNSUPPORTED_BY_POLICY', message, { hint: 'select another bucket with --bucket' });
  });
  return Promise.all(checks);
}

/**
 * Waits until the peer has the writes of its neighbours. Until then, a key that it lacks may exist.
 * @throws RumeurError `CATCHING_UP`
 */
export async function waitUntilCaughtUp(
  client: Connection,
  selection: Selection,
  timeoutMs: number,
): Promise<void> {
  for (const deadline = performance.now() + timeoutMs; performance.now() < deadline;) {
    const { isCaughtUp, unreachable } = await checkRange(client, selection);
    if (!isCaughtUp) {
      await pause(POLL_MS);
      continue;
    }
    if (unreachable > 0)
      printDiagnostic(`unreachable peers: ${unreachable}; the restore cannot see writes that only they have`);
    return;
  }
  throw new RumeurError('CATCHING_UP', `the peer did not catch up with the others within ${timeoutMs} ms`, {
    hint: 'nothing was written. Start the other peers, increase --timeout, or pass --allow-unsynced',
  });
}
