/** Divides the items of a transaction in gossip buckets among the stored buckets, all of which this peer must serve. */
import { NOT_HELD } from '../../contract/client-handshake.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import type { WriteOp } from '../../model/write-op.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { Caller } from '../define-operation.ts';
import { createUnavailableError, formatShard, listHolders } from '../placement/describe-bucket.ts';
import type { PlacementService } from '../placement/placement-service.ts';
import { pickShard } from '../placement/route-call.ts';
import type { ParsedItem } from './items.ts';

/** The writes of a transaction in one stored bucket. */
export interface GossipPart {
  readonly bucket: BucketName;
  readonly ops: WriteOp[];
  /** For each op, the position of its item. */
  readonly positions: number[];
}

/**
 * Whether the items are in gossip buckets, as opposed to leader buckets.
 * @throws `BUCKET_UNKNOWN`; `UNSUPPORTED_BY_POLICY` if there are both kinds
 */
export function isInGossipBuckets(
  placement: PlacementService,
  items: readonly ParsedItem[],
  options: Options,
): boolean {
  const buckets = items.map(({ bucket }) => placement.resolve(bucket ?? getBucket(options)));
  const gossip = buckets.find(({ policy }) => !policy.usesConsensus);
  const leader = buckets.find(({ policy }) => policy.usesConsensus);
  if (!gossip || !leader) return gossip !== undefined;
  throw new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `a transaction cannot mix leader and gossip buckets: '${leader.name}' has the policy "leader", and '${gossip.name}' has "${gossip.policy.name}"`,
    { hint: 'nothing was written. Commit one transaction for each kind of bucket' },
  );
}

/**
 * Returns the parts in the order of their stored names.
 * @throws `BUCKET_UNKNOWN`; `UNSUPPORTED_BY_POLICY` for a check or a set
 */
export function splitIntoParts(
  placement: PlacementService,
  items: readonly ParsedItem[],
  options: Options,
): GossipPart[] {
  const parts = new Map<BucketName, GossipPart>();
  for (const [position, { bucket: userName, ...op }] of items.entries()) {
    const { name, policy, storedNames } = placement.resolve(userName ?? getBucket(options));
    if ('version' in op || options.consistency === 'linearizable') throw createCheckError(name, policy.name);
    if (policy.storesSetMembers) throw createSetError(name);
    const bucket = pickShard(storedNames, op.key);
    const part = parts.getOrInsertComputed(bucket, () => ({ bucket, ops: [], positions: [] }));
    part.ops.push(op);
    part.positions.push(position);
  }
  return [...parts.values()].sort((a, b) => (a.bucket < b.bucket ? -1 : 1));
}

const createCheckError = (bucket: string, policy: string): RumeurError =>
  new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `a transaction with a check or a callback requires leader buckets, but '${bucket}' has the policy "${policy}"`,
    {
      hint: 'create a bucket with `rumeur <config> bucket create <name> --policy leader`, or use atomic() without check',
    },
  );

const createSetError = (bucket: string): RumeurError =>
  new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    `a transaction cannot change the bucket '${bucket}', which has the policy "set"`,
    { hint: 'use sadd and srem, or store one key for each member in another bucket' },
  );

/**
 * Returns the error for a copy that this peer is still fetching, if there is one.
 * @throws `BUCKET_UNAVAILABLE` if this peer is not meant to have a copy; the errors of `splitIntoParts`
 */
export function findPendingCopy(
  { services: { engine, placement } }: Caller<'engine' | 'placement'>,
  items: readonly ParsedItem[],
  options: Options,
): RumeurError | undefined {
  const names = new Set(items.map(({ bucket }) => bucket ?? getBucket(options)));
  const undefinedName = names.values().find((name) => placement.awaitsShards(name));
  if (undefinedName !== undefined) return createUnavailableError(undefinedName, null, []);
  const stored = splitIntoParts(placement, items, options).map(({ bucket }) => bucket);
  const missing = stored.filter((bucket) => engine.placement.getCopyState(bucket) !== 'serving');
  const foreign = missing.find((bucket) => !mayGetCopy(engine, bucket));
  if (foreign !== undefined) throw createNotHeldError(engine, foreign, NOT_HELD);
  return missing[0] === undefined ? undefined : createNotHeldError(engine, missing[0]);
}

function mayGetCopy({ placement }: Engine, stored: BucketName): boolean {
  if (placement.wantsCopy(stored)) return true;
  // A new sharded bucket has no layout yet.
  return parseStoredName(stored).shard !== undefined && placement.listAssigned(stored).length === 0;
}

/** @param reason set if waiting would not help */
function createNotHeldError(engine: Engine, stored: BucketName, reason?: typeof NOT_HELD): RumeurError {
  const { name, shard = null } = parseStoredName(stored);
  const holders = listHolders(engine, stored);
  const states = holders.map(({ id, name: peer, state }) => `${peer ?? id} (${state})`);
  const problem = reason ? 'does not hold' : 'has no complete copy yet of';
  const advice = reason ? 'Use a peer that holds them all, or change their placement' : 'Retry';
  return new RumeurError(
    'BUCKET_UNAVAILABLE',
    `a transaction in gossip buckets needs all of them at one peer, but this peer ${problem} ${formatShard(name, shard)}`,
    {
      hint: `nothing was written. ${advice}. Its holders are: ${states.join(', ') || 'none is known'}`,
      details: {
        ...reason,
        bucket: name,
        shard,
        holders: holders.map(({ id, name: peer }) => ({ id, name: peer })),
      },
    },
  );
}
