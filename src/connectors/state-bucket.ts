/** The keys of the state bucket. See "State" in docs/internals/decisions.md. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Bucket, Database } from '../contract/database.ts';
import type { AbortOption } from '../contract/types/options.ts';
import { toRumeurError } from '../model/base/errors.ts';
import { CONNECTORS_BUCKET } from '../model/base/ids.ts';
import { DEAD_LETTER_PREFIX, toQualifiedName } from '../model/placement/stored-names.ts';

/** Before it creates the state bucket, a runner waits this long per peer with a lower id, up to a maximum. */
const CREATE_DELAY_MS = 2000;
const MAX_CREATE_DELAY_MS = 10_000;
/** The first peer also waits a little, because it may not have received the list of buckets yet. */
const FIRST_CREATE_DELAY_MS = 1000;
const POLL_MS = 100;

export type ConnectorRequestKind = 'pause' | 'resync' | 'retry' | 'repair';

export const toStatusKey = (name: string): string => `status/${name}`;
export const toCheckpointKey = (name: string): string => `checkpoint/${name}`;
export const toRequestKey = (name: string, kind: ConnectorRequestKind | ''): string =>
  `request/${name}/${kind}`;
export const toDeadLetterPrefix = (name: string): string => `${DEAD_LETTER_PREFIX}${name}/`;

/** Returns the oldest definition of the state bucket, or `undefined` if there is none. */
export async function findStateBucket(
  db: Database,
  options: AbortOption,
): Promise<Bucket<unknown> | undefined> {
  try {
    const oldest = await db.showBucket(CONNECTORS_BUCKET, options);
    return db.bucket<unknown>(toQualifiedName(oldest));
  } catch (thrown) {
    if (toRumeurError(thrown).code === 'BUCKET_UNKNOWN') return undefined;
    throw thrown;
  }
}

/**
 * Returns the state bucket, and creates it if it is missing. Peers do that in the order of their ids, so that
 * they rarely create two.
 */
export async function ensureStateBucket(db: Database, signal: AbortSignal): Promise<Bucket<unknown>> {
  const startedAt = performance.now();
  let ownId: string | undefined;
  for (;;) {
    const bucket = await findStateBucket(db, { signal });
    if (bucket) return bucket;
    if (ownId === undefined) {
      const status = await db.status({ signal });
      ownId = status.id;
    }
    const peers = await db.getPeers({ signal });
    if (performance.now() - startedAt >= computeCreateDelayMs(ownId, peers)) {
      try {
        await db.createBucket(CONNECTORS_BUCKET, { policy: 'leader', signal });
        continue;
      } catch (thrown) {
        if (toRumeurError(thrown).code !== 'EXISTS') throw thrown;
      }
    }
    await sleep(POLL_MS, undefined, { signal });
  }
}

function computeCreateDelayMs(ownId: string, peers: readonly { readonly id: string | null }[]): number {
  if (peers.length === 0) return 0;
  // An id that is still unknown may be lower.
  const earlierPeers = peers.filter(({ id }) => id === null || id < ownId);
  return Math.min(FIRST_CREATE_DELAY_MS + earlierPeers.length * CREATE_DELAY_MS, MAX_CREATE_DELAY_MS);
}

/** Whether a connector has run with a newer definition of the state bucket. */
export async function hasRivalClaim(db: Database, name: string, signal: AbortSignal): Promise<boolean> {
  const { conflicts } = await db.showBucket(CONNECTORS_BUCKET, { signal });
  // A rival may never get a majority.
  const claims = conflicts.map((rival) =>
    db.has(toCheckpointKey(name), { bucket: toQualifiedName(rival), consistency: 'stale', signal }),
  );
  const results = await Promise.all(claims);
  return results.includes(true);
}

/**
 * Removes a connector's claims in the newer definitions of the state bucket, and returns whether it had any.
 * The fence at the target may then be from this cluster, although it has another scope.
 */
export async function removeRivalClaims(
  db: Database,
  own: Bucket<unknown>,
  name: string,
  signal: AbortSignal,
): Promise<boolean> {
  const oldest = await db.showBucket(CONNECTORS_BUCKET, { signal });
  if (toQualifiedName(oldest) !== own.name) return false;
  const removals = oldest.conflicts.map((rival) =>
    db.delete(toCheckpointKey(name), { bucket: toQualifiedName(rival), signal }),
  );
  const results = await Promise.all(removals);
  return results.some(({ found }) => found);
}
