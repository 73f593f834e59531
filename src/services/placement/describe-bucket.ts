/** Builds the reply of `showBucket` from what this peer knows. It sends no message. */
import type {
  BucketDetails,
  BucketHolder,
  BucketIdentity,
  BucketWarning,
} from '../../contract/schemas/buckets.ts';
import { OFFLINE_HINT } from '../../model/base/absent-peer-hints.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { createConflictError } from '../../model/placement/conflict-error.ts';
import { parseStoredName, toStoredName } from '../../model/placement/stored-names.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { ResolvedBucket } from './bucket-names.ts';

export const identifyBucket = ({ name, id, policy, definition }: ResolvedBucket): BucketIdentity => ({
  name,
  id,
  policy: policy.name,
  createdAt: definition?.createdAt ?? null,
});

/** @param named all buckets with the name of `bucket`, including itself */
export function describeBucket(
  engine: Engine,
  bucket: ResolvedBucket,
  named: readonly ResolvedBucket[],
): BucketDetails {
  const { definition } = bucket;
  const silent = listSilentIds(engine);
  const placement = bucket.storedNames.map((stored) => ({
    shard: parseStoredName(stored).shard ?? null,
    holders: listHolders(engine, stored, silent),
  }));
  const warnings: BucketWarning[] = [];
  if (named.length > 1) {
    const error = createConflictError(bucket.name, named);
    warnings.push(toWarning('conflict', error));
  }
  const unavailable = placement.find(({ holders }) => !holders.some(isAvailable));
  if (unavailable) {
    const error = createUnavailableError(
      bucket.uniqueName,
      unavailable.shard,
      unavailable.holders,
      engine.inspector.isOffline,
    );
    warnings.push(toWarning('unavailable', error));
  }
  const ttlMs = engine.placement.getDefaultTtl(toStoredName(bucket));
  return {
    ...identifyBucket(bucket),
    ...(ttlMs !== undefined && { ttlMs }),
    revision: definition?.revision ?? 0,
    on: definition?.on ?? [],
    shards: definition?.shards ?? null,
    replicas: definition?.replicas ?? null,
    placement,
    conflicts: named.filter(({ id }) => id !== bucket.id).map(identifyBucket),
    warnings,
  };
}

const toWarning = (code: BucketWarning['code'], { message, hint = '' }: RumeurError): BucketWarning => ({
  code,
  message,
  hint,
});

export const isAvailable = ({ state, reachable }: BucketHolder): boolean => reachable && state === 'serving';

/** The failure detector forgets a peer that has said goodbye, but the peer list keeps reporting it as down. */
const listSilentIds = ({ inspector }: Engine): ReadonlySet<string | null> =>
  new Set(inspector.silentPeers().map(({ id }) => id));

/** Lists the peers that have a copy of a stored bucket or are assigned one, sorted by name. */
export function listHolders(
  engine: Engine,
  stored: BucketName,
  silent = listSilentIds(engine),
): BucketHolder[] {
  const { placement, inspector, peerId } = engine;
  const assigned = new Set(placement.listAssigned(stored));
  const copies = new Map(placement.listCopies(stored).map((copy) => [copy.peer, copy]));
  // A temporary peer announces no copy.
  const ownState = placement.getCopyState(stored);
  const ids = new Set([...assigned, ...copies.keys()]);
  if (ownState) ids.add(peerId);
  const holders = [...ids].map((id): BucketHolder => {
    const copy = copies.get(id);
    const isSelf = id === peerId;
    const state = isSelf ? ownState : copy?.state;
    const isUp = !copy?.isDown && !inspector.isSuspected(id) && !silent.has(id);
    return {
      id,
      name: copy?.name ?? inspector.identifyPeer(id).name,
      zone: placement.getLabels(id)['zone'] ?? null,
      state: state ?? 'pending',
      assigned: assigned.has(id),
      reachable: isSelf || isUp,
    };
  });
  const getLabel = ({ name, id }: BucketHolder): string => name ?? id;
  return holders.sort((a, b) => getLabel(a).localeCompare(getLabel(b), 'en'));
}

/** Names a bucket, or one of its shards, in a message. */
export const formatShard = (bucket: string, shard: number | null): string =>
  shard === null ? `bucket '${bucket}'` : `shard ${shard} of bucket '${bucket}'`;

/** Creates the `BUCKET_UNAVAILABLE` error, which names the bucket, the shard and its holders. */
export function createUnavailableError(
  bucket: string,
  shard: number | null,
  holders: readonly BucketHolder[],
  isOffline = false,
): RumeurError {
  const subject = formatShard(bucket, shard);
  const states = holders.map(({ id, name, state, reachable }) => {
    // An offline peer may not have suspected the holder yet.
    const isUnreachable = !reachable || (isOffline && state === 'serving');
    return `${name ?? id} (${isUnreachable ? 'unreachable' : state})`;
  });
  const advice =
    states.length === 0
      ? 'this peer knows no holder. Retry'
      : `its holders are: ${states.join(', ')}. Retry, or start or connect a holder`;
  const recovery = `If all copies are lost, evict their peers and run \`rumeur <config> bucket update ${bucket} --recover\`, which starts empty copies`;
  // An offline peer cannot know whether the copies are lost.
  const mayBeLost = !isOffline || holders.length === 0;
  return new RumeurError('BUCKET_UNAVAILABLE', `this peer reaches no complete copy of ${subject}`, {
    hint: mayBeLost ? `${advice}. ${recovery}` : `its holders are: ${states.join(', ')}; ${OFFLINE_HINT}`,
    details: { bucket, shard, holders: holders.map(({ id, name }) => ({ id, name })) },
  });
}
