import type { Bucket, Database } from '../../contract/database.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { isDatabase } from '../arguments.ts';
import type { NextCacheSource } from './cache-store.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';

const POLL_MS = 100;

export async function openDatabase(source: NextCacheSource): Promise<Database> {
  const db = await source();
  if (!isDatabase(db)) {
    throw invalidArgument(
      'the function must return a Rumeur database',
      'to select a bucket, use the option "bucket"',
    );
  }
  return db;
}

/**
 * Waits until the peer is ready, and so has fetched the earlier revalidations.
 * Otherwise a new server would return pages that all other servers have already replaced.
 */
export async function openBucket(db: Database, name: string): Promise<Bucket<unknown>> {
  await pollUntil(() => isReady(db), { intervalMs: POLL_MS });
  return db.bucket<unknown>(name);
}

/** Uses the list of buckets, because a narrow token cannot read the status. */
async function isReady(db: Database): Promise<boolean> {
  const buckets = Object.values(await db.buckets());
  if (buckets.length === 0) {
    throw new RumeurError('BUCKET_UNKNOWN', 'the peer has no bucket that the token may read', {
      hint: 'check the grants of the token, or wait until the peer has synced',
    });
  }
  const isStillSyncing = buckets.some(({ notReady }) => notReady);
  return !isStillSyncing;
}
