import { nanoid } from 'nanoid';
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { BackupDependencies } from './backup-dependencies.ts';
import { getRemainingWaitMs } from './leader-deadline.ts';

export const createCutError = (bucket: BucketName, reason: string, cause?: RumeurError): RumeurError =>
  new RumeurError(
    'BUCKET_UNAVAILABLE',
    `cannot back up '${toUserName(bucket)}' together with the buckets that share its transactions: ${reason}`,
    {
      cause,
      hint: 'retry at a peer that reaches its leader. To accept half of a transaction, use `backup create --allow-inconsistent`',
    },
  );

/**
 * Runs `work` while the leaders of `buckets` refuse new prepares, which they do for at most `pauseMs`.
 * If it resolves, none of these buckets has prepared a transaction while `work` ran.
 * @throws RumeurError `BUCKET_UNAVAILABLE`, even after `work` has succeeded; the errors of `work`
 */
export async function whilePaused<T>(
  dependencies: BackupDependencies,
  buckets: readonly BucketName[],
  pauseMs: number,
  work: () => Promise<T>,
): Promise<T> {
  const id = nanoid();
  const pauseFor = (durationMs: number): Promise<number[]> =>
    Promise.all(buckets.map((bucket) => sendPause(dependencies, bucket, id, durationMs)));
  const resume = (): Promise<number[]> => pauseFor(0);
  // Nothing is paused yet, so this only waits until every bucket has a leader. Otherwise one bucket could stay
  // paused while another one holds an election.
  await resume();
  try {
    const indexesBefore = await pauseFor(pauseMs);
    const result = await work();
    const indexesAfter = await resume();
    const changed = buckets.find((_, i) => indexesBefore[i] !== indexesAfter[i]);
    if (changed !== undefined) {
      throw createCutError(changed, `its leader changed, or the snapshots took more than ${pauseMs} ms`);
    }
    return result;
  } catch (error) {
    // If this fails too, the pauses expire.
    await Promise.allSettled([resume()]);
    throw error;
  }
}

/** Returns the bucket's `prepareIndex`. */
async function sendPause(
  dependencies: BackupDependencies,
  bucket: BucketName,
  id: string,
  durationMs: number,
): Promise<number> {
  const command = { do: 'pause', id, durationMs } as const;
  const reply = await dependencies.sendStep({ bucket, command }, getRemainingWaitMs(dependencies));
  if (reply === 'deleted') throw createCutError(bucket, 'it was deleted');
  if (reply instanceof RumeurError) throw createCutError(bucket, reply.message, reply);
  if (reply.prepareIndex === undefined) throw createCutError(bucket, 'its leader did not pause');
  return reply.prepareIndex;
}
