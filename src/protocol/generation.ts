import type { BucketName } from '../model/base/ids.ts';
import { bucket, inList, listOf, record, text, uint } from './codec/fields.ts';
import { MAX_BUCKETS } from './limits.ts';

/**
 * Identifies a cluster that was rebuilt from a backup. A cluster that was never rebuilt has no generation.
 * Peers replicate only within one generation. It is stored as JSON, so the field names are part of the log
 * format.
 */
export interface Generation {
  /** The id of the backup, followed by `/<name>` if the operator has named the rebuild. */
  readonly id: string;
  /** When the backup was taken, in milliseconds since 1970. */
  readonly createdAt: number;
  /** A hash of the operator's location and name. It stays the same when a directory gets newer backups. */
  readonly source: string;
  /** The restored leader buckets. A peer must have their data before it bootstraps them. */
  readonly leaderBuckets: readonly BucketName[];
}

export const generation = inList(
  record<Generation>({ id: text, createdAt: uint, source: text, leaderBuckets: listOf(bucket, MAX_BUCKETS) }),
);
