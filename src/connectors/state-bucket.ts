/** The keys of the state bucket. docs/internals/connectors.md describes their values. */
import type { Bucket, Database } from '../contract/database.js';
import type { AbortOption } from '../contract/types/options.js';
import { toRumeurError } from '../model/base/errors.js';
import { CONNECTORS_BUCKET } from '../model/base/ids.js';
import { toQualifiedName } from '../model/placement/stored-names.js';

export type ConnectorRequestKind = 'pause' | 'resync' | 'retry' | 'repair';

export const toStatusKey = (name: string): string => `status/${name}`;
export const toCheckpointKey = (name: string): string => `checkpoint/${name}`;
export const toRequestKey = (name: string, kind: ConnectorRequestKind | ''): string =>
  `request/${name}/${kind}`;
export const toDeadLetterPrefix = (name: string): string => `dead/${name}/`;

/** Returns the oldest definition of the state bucket, or `undefined` if there is none. */
export async function findStateBucket(
  db: Database,
  options: AbortOption,
): Promise<Bucket<unknown> | undefined> {
  try {
    return db.bucket<unknown>(toQualifiedName(await db.showBucket(CONNECTORS_BUCKET, options)));
  } catch (thrown) {
    if (toRumeurError(thrown).code === 'BUCKET_UNKNOWN') return undefined;
    throw thrown;
  }
}
