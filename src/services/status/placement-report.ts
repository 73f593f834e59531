import type { Config } from '../../config/config.ts';
import type { BucketHolder, NamedBucketWarning, PlacementSummary } from '../../contract/schemas/buckets.ts';
import type { Status } from '../../contract/schemas/status.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { PlacementService } from '../placement/placement-service.ts';

/**
 * Condenses the buckets that are not plain into the fields of a status. It omits the warnings of a bucket that
 * this peer is not meant to serve, because they would be permanent, and the holders report any real problem.
 */
export function reportPlacement(
  engine: Engine,
  config: Config,
  buckets: PlacementService,
): Pick<Status, 'placement' | 'bucketWarnings'> {
  const placed = new Map<string, PlacementSummary>();
  const bucketWarnings: NamedBucketWarning[] = [];
  for (const { name, uniqueName: bucket } of buckets.list()) {
    if (engine.placement.isPlain(name)) continue;
    const { policy, on, shards, replicas, placement, warnings } = buckets.show(bucket);
    const holders = placement.flatMap((shard) => shard.holders);
    const access = findAccess(engine, config, holders);
    if (on.length > 0 || shards !== null) {
      placed.set(bucket, {
        policy,
        on,
        shards,
        replicas,
        access,
        copies: countCopies(holders, engine.peerId),
      });
    }
    if (access === 'none') continue;
    for (const warning of warnings) bucketWarnings.push({ bucket, ...warning });
  }
  return {
    ...(placed.size > 0 && { placement: Object.fromEntries(placed) }),
    ...(bucketWarnings.length > 0 && { bucketWarnings }),
  };
}

function findAccess(
  engine: Engine,
  config: Config,
  holders: readonly BucketHolder[],
): PlacementSummary['access'] {
  const ids = new Set<string | null>(holders.map(({ id }) => id));
  if (ids.has(engine.peerId)) return 'local';
  if (config.gossip.discovery || ids.size === 0) return 'forwarded';
  return engine.inspector.peers('direct').some(({ id }) => ids.has(id)) ? 'forwarded' : 'none';
}

function countCopies(holders: readonly BucketHolder[], self: string): PlacementSummary['copies'] {
  const assigned = holders.filter((holder) => holder.assigned);
  const complete = assigned.filter(({ state }) => state === 'serving').length;
  const here = holders.filter(({ id, state }) => id === self && state !== 'pending').length;
  return { assigned: assigned.length, complete, surplus: holders.length - assigned.length, here };
}
