import { setTimeout as sleep } from 'node:timers/promises';
import type { Bucket, Database } from '../../contract/database.js';
import { RumeurError } from '../../model/base/errors.js';
import type { NextCacheSource } from './cache-store.js';

/** As for `/readyz`, unreachable peers delay a starting peer only for this long. */
const MAX_STARTUP_MS = 10_000;
const POLL_MS = 50;

/**
 * Opens the database. If its peer has just started, waits until that peer has fetched the earlier revalidations.
 * Otherwise a new server would return pages that all other servers have already replaced.
 */
export async function openBucket(source: NextCacheSource, name: string): Promise<Bucket<unknown>> {
  const db = await source();
  if (!('bucket' in Object(db)))
    throw new RumeurError('ARGUMENT_INVALID', 'the function must return a Rumeur database', {
      hint: 'to select a bucket, use the option "bucket"',
    });
  while (await isCatchingUp(db)) await sleep(POLL_MS);
  return db.bucket<unknown>(name);
}

async function isCatchingUp(db: Database): Promise<boolean> {
  // A narrow token cannot read the status. The next call reports any other failure.
  const status = await db.status().catch(() => undefined);
  return status !== undefined && !status.inSync && status.uptimeMs < MAX_STARTUP_MS;
}
