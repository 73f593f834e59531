import type { NodeSummary } from '../../contract/schemas/diagnostics.js';
import type { BucketName } from '../../model/base/ids.js';
import { countBucketIntervals, VersionVector } from '../../model/vector/version-vector.js';
import type { TracedWrite } from '../../protocol/messages.js';
import type { BucketState } from '../../replica/core/bucket-state.js';

/** If the vectors of a peer have more intervals, its summary lists about this many recent rows instead. */
const MAX_SUMMARY_INTERVALS = 2048;
/** The maximum number of recent rows of one bucket in a shortened summary. */
const MAX_SUMMARY_WRITERS = 128;

/** Returns the version vectors for a status response. Its size does not depend on the number of past writers. */
export function summarizeVectors(
  buckets: readonly Pick<BucketState, 'name' | 'vector' | 'recentWriters'>[],
  traced: readonly TracedWrite[],
): Pick<NodeSummary, 'vectors' | 'shortened'> {
  const isSmall = countBucketIntervals(buckets) <= MAX_SUMMARY_INTERVALS;
  const share = Math.min(MAX_SUMMARY_WRITERS, Math.ceil(MAX_SUMMARY_INTERVALS / buckets.length));
  const listed = new Map<BucketName, VersionVector>();
  const shortened = new Map<BucketName, { writes: number }>();
  for (const { name, vector, recentWriters } of buckets) {
    if (isSmall || vector.size <= share) {
      listed.set(name, vector);
      continue;
    }
    const tracedWriters = traced.filter(({ bucket }) => bucket === name).map(({ writerId }) => writerId);
    const writers = [...recentWriters.newest(share), ...tracedWriters];
    listed.set(name, new VersionVector(writers.map((writerId) => [writerId, vector.get(writerId)])));
    shortened.set(name, { writes: vector.count() });
  }
  return {
    vectors: Object.fromEntries(Array.from(listed, ([name, vector]) => [name, [...vector.entries()]])),
    ...(shortened.size > 0 && { shortened: Object.fromEntries(shortened) }),
  };
}
