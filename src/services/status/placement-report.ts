import type { BucketDetails, PlacementSummary } from '../../contract/schemas/buckets.js';
import type { Status } from '../../contract/schemas/status.js';

export type PlacementReport = Pick<Status, 'placement' | 'bucketWarnings'>;

/** Condenses the details of buckets into the fields of a status. */
export function reportPlacement(
  buckets: readonly (readonly [name: string, BucketDetails])[],
): PlacementReport {
  const bucketWarnings = buckets.flatMap(([bucket, { warnings }]) =>
    warnings.map((one) => ({ bucket, ...one })),
  );
  const placed = buckets
    .filter(([, { on, shards }]) => on.length > 0 || shards !== null)
    .map(([name, details]) => [name, summarizePlacement(details)] as const);
  return {
    ...(placed.length > 0 && { placement: Object.fromEntries(placed) }),
    ...(bucketWarnings.length > 0 && { bucketWarnings }),
  };
}

function summarizePlacement({ policy, on, shards, replicas, placement }: BucketDetails): PlacementSummary {
  const copies = placement.flatMap(({ holders }) => holders);
  const assigned = copies.filter((copy) => copy.assigned);
  const complete = assigned.filter(({ state }) => state === 'serving').length;
  const surplus = copies.length - assigned.length;
  return { policy, on, shards, replicas, copies: { assigned: assigned.length, complete, surplus } };
}
