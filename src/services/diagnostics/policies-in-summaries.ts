/*
 * A peer of 0.1.0 rejects a summary with the policy `record`. It would then report the sender as unreachable, and
 * suggest its decommission. That peer ignores unknown fields, so the policy travels in one.
 */
import type { NodeSummary } from '../../contract/schemas/diagnostics.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';

type Buckets = NodeSummary['status']['buckets'];

function mapBuckets(summary: NodeSummary, change: (bucket: Buckets[string]) => Buckets[string]): NodeSummary {
  const buckets = Object.entries(summary.status.buckets).map(([name, bucket]) => [name, change(bucket)]);
  return { ...summary, status: { ...summary.status, buckets: Object.fromEntries(buckets) as Buckets } };
}

export const hideNewPolicies = (summary: NodeSummary): NodeSummary =>
  mapBuckets(summary, (bucket) => {
    if (!getPolicy(bucket.policy).mergesFields) return bucket;
    return { ...bucket, policy: 'lww', actualPolicy: bucket.policy };
  });

export const revealNewPolicies = (summary: NodeSummary): NodeSummary =>
  mapBuckets(summary, ({ actualPolicy, ...bucket }) => ({
    ...bucket,
    policy: actualPolicy ?? bucket.policy,
  }));
