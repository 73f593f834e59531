import type { CreateBucketOptions } from '../../../src/index.ts';
import { CLUSTER_SIZE } from '../core/scenario.ts';

/** The first operation that names a bucket creates it, so an older build fails only the rows whose policy it lacks. */
export const BUCKETS = {
  counters: { policy: 'counter' },
  sets: { policy: 'set' },
  records: { policy: 'record' },
  siblings: { policy: 'siblings' },
  strong: { policy: 'leader' },
  sharded: { shards: 16, replicas: CLUSTER_SIZE },
} satisfies Record<string, CreateBucketOptions>;
export type BucketName = keyof typeof BUCKETS;
