/* The reply of `compact`. */
import * as z from 'zod';
import { count, type Infer, peerRef } from './shared-reply-fields.ts';

const storeSizes = z.strictObject({
  fileBytes: count.describe('the size of the log files; 0 for a peer in memory'),
  liveBytes: count.describe('the approximate size of the current writes'),
  freeBytes: count.describe('the difference of the two'),
});

export const keptData = z.strictObject({
  bucket: z.string(),
  kind: z
    .enum(['values', 'keys', 'rules', 'errors'])
    .describe(
      '`values`: expired or replaced values, and deleted amounts of counters. `keys`: the keys of deleted values. `rules`: the filters of `clear` and `invalidate`. `errors`: the stored errors of calls with an idempotency key, which can name a key, and the dead letters of connectors, which can quote a value',
    ),
  count,
  reason: z
    .enum(['members', 'consumer', 'retention'])
    .describe(
      '`members`: those in `waitingFor` have not confirmed the writes. `consumer`: a durable consumer or a connector has not read them. `retention`: peers keep them for up to `gossip.evictAfterMs`, or `errors` for the lifetime of an idempotency key. The TTL of the bucket does not apply',
    ),
  waitingFor: z.array(peerRef),
});
/** Deleted or expired data that a peer must keep in its files for now. @interface */
export type KeptData = Infer<typeof keptData>;

export const compactionResult = z.strictObject({
  before: storeSizes,
  after: storeSizes,
  kept: z.array(keptData).describe('the deleted or expired data that the files still hold'),
  damagedFiles: count.describe('how many files were deleted from the folder `damaged`'),
});
/** What `compact` has freed, and what it had to keep. @interface */
export type CompactionResult = Infer<typeof compactionResult>;
