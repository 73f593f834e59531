/** Runs `verify` for whole buckets. A holder compares each bucket or shard of which this peer has no copy. */
import type { BucketComparison } from '../../contract/schemas/status.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Caller } from '../define-operation.ts';
import { COUNT_KEYS } from '../placement/count-keys.ts';
import { callHolder, definePeerOperation } from '../placement/peer-operation.ts';
import { toBucketComparison } from './bucket-comparison.ts';

export const VERIFY_COPY = definePeerOperation({
  name: 'verifyCopy',
  options: pickOptions('bucket'),
  access: 'read',
  uses: ['cluster'],
  handler: async ({ services }, _args, options) => {
    const { cluster } = services;
    const comparisons = await cluster.verify(undefined, [getBucket(options) as BucketName]);
    return { value: comparisons.map((comparison) => ({ ...comparison, comparedAt: cluster.name })) };
  },
});

/**
 * Returns the comparisons of all shards, under their stored names. A shard without a reachable holder has
 * the result `failed`.
 * @throws RumeurError `BUCKET_UNAVAILABLE` if no shard has a reachable holder, `OVERLOADED`
 */
export async function verifyBucket(
  caller: Caller<'cluster' | 'engine'>,
  shards: readonly BucketName[],
): Promise<BucketComparison[]> {
  const { cluster, engine } = caller.services;
  const isLocal = (stored: BucketName): boolean => engine.placement.getCopyState(stored) !== undefined;
  // The search for a holder can take seconds, so it runs for all shards at once.
  const errors = await Promise.all(
    shards.map(async (stored) => (isLocal(stored) ? undefined : probeHolder(caller, stored))),
  );
  const [firstError] = errors;
  const areAllUnreachable = errors.every((error) => error !== undefined);
  if (areAllUnreachable && firstError) throw firstError;
  const comparisons: BucketComparison[] = [];
  for (const [index, stored] of shards.entries()) {
    const error = errors[index];
    if (error) {
      comparisons.push(describeFailure(caller, stored, error));
      continue;
    }
    const compared = isLocal(stored)
      ? await cluster.verify(undefined, [stored])
      : await verifyAtHolder(caller, stored);
    comparisons.push(...compared);
  }
  return comparisons;
}

/**
 * Compares every bucket that this peer may use. A shard without a reachable holder has the result `failed`.
 * @throws RumeurError `OVERLOADED`
 */
export async function verifyAllBuckets(
  caller: Caller<'cluster' | 'engine' | 'placement'>,
): Promise<BucketComparison[]> {
  const { cluster, engine, placement } = caller.services;
  const comparisons = await cluster.verify(undefined);
  for (const { storedNames } of placement.list()) {
    const remote = storedNames.filter((name) => engine.placement.getCopyState(name) === undefined);
    const errors = await Promise.all(remote.map((name) => probeHolder(caller, name)));
    for (const [index, name] of remote.entries()) {
      const error = errors[index];
      const compared = error ? [describeFailure(caller, name, error)] : await verifyAtHolder(caller, name);
      comparisons.push(...compared);
    }
  }
  return comparisons;
}

/** Returns why no holder can be called, or `undefined` if one can. */
async function probeHolder(caller: Caller, bucket: BucketName): Promise<Error | undefined> {
  try {
    await callHolder(COUNT_KEYS, caller, [], { bucket });
    return undefined;
  } catch (thrown) {
    return toRumeurError(thrown);
  }
}

async function verifyAtHolder(caller: Caller, bucket: BucketName): Promise<BucketComparison[]> {
  const { value } = await callHolder(VERIFY_COPY, caller, [], { bucket });
  return value;
}

function describeFailure({ services }: Caller<'engine'>, bucket: BucketName, error: Error): BucketComparison {
  const { placement, inspector, peerId } = services.engine;
  const [firstHolder] = placement.listAssigned(bucket);
  const peer = firstHolder ?? peerId;
  const result = { peer, bucket, outcome: 'linkDown', report: undefined } as const;
  return {
    ...toBucketComparison(result, undefined, inspector.identifyPeer(peer), []),
    reason: error.message,
  };
}
