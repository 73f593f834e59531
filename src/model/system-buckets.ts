import type { BucketName } from './base/ids.js';
import { TRUST_BUCKET } from './security/names.js';

/** Holds the tables of writers that feed cursors refer to (`services/watch/writer-tables.ts`). */
export const WRITERS_BUCKET = 'rumeur-writers' as BucketName;

/** Buckets that Rumeur keeps for itself. A config cannot name them, and clients cannot access them. */
export const SYSTEM_BUCKETS: readonly string[] = [TRUST_BUCKET, WRITERS_BUCKET];

export const isSystemBucket = (name: string): boolean => name === TRUST_BUCKET || name === WRITERS_BUCKET;
