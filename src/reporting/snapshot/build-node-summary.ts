import type { NodeSummary, PeerSummary } from '../../contract/schemas/diagnostics.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { countBucketIntervals, VersionVector } from '../../model/vector/version-vector.ts';
import type { LocalCopy, StatusSnapshot } from './status-snapshot.ts';

/** If the vectors of a peer have more intervals, its summary lists about this many recent rows instead. */
const MAX_SUMMARY_INTERVALS = 2048;
/** The maximum number of recent rows of one bucket in a shortened summary. */
const MAX_SUMMARY_WRITERS = 128;

/** What one status query has asked for in addition to the state of the peer, and the latest writes to trace. */
interface QueryAnswers
  extends Pick<NodeSummary, 'arrivals' | 'callers'>, Pick<PeerSummary, 'writes' | 'checkup'> {
  readonly traced: readonly { readonly bucket: BucketName; readonly writerId: WriterId }[];
}

/** Builds this peer's response to a cluster status query. */
export function buildNodeSummary(snapshot: StatusSnapshot, answers: QueryAnswers): NodeSummary {
  const { self, copies, bucketChecks, backup, limitWarnings, writeWaits } = snapshot;
  const { failure } = snapshot.resources;
  const { notReady } = snapshot.readiness;
  const { bucketWarnings } = snapshot.placed;
  const { writerId, trustHash, ...replica } = snapshot.replica;
  const { traced, writes, checkup, ...requested } = answers;
  const buckets = copies.map(({ name, contents }) => [name, { ...contents, ...bucketChecks[name] }] as const);
  const moving = copies.filter(({ state }) => state !== 'serving');
  return {
    id: self.id,
    cluster: self.cluster,
    name: self.name,
    url: self.url,
    clock: snapshot.clock,
    status: {
      version: self.version,
      uptimeMs: self.uptimeMs,
      ...replica,
      ...(failure && { failure: { code: failure.code, message: failure.message } }),
      ...(backup && { backup }),
      ...(self.labels && { labels: self.labels }),
      ...(notReady && { notReady: notReady.reason }),
      buckets: Object.fromEntries(buckets),
      ...(bucketWarnings && { bucketWarnings }),
      ...(limitWarnings.length > 0 && { limitWarnings }),
      ...(writeWaits && { writeWaits }),
      ...snapshot.speed,
      links: snapshot.links,
      writes,
      ...(checkup && { checkup }),
    },
    unreachable: snapshot.unreachable,
    writerId,
    ...summarizeVectors(copies, traced),
    ...(moving.length > 0 && { copies: Object.fromEntries(moving.map(({ name, state }) => [name, state])) }),
    ...(trustHash !== undefined && { trustHash }),
    ...requested,
  };
}

/** Returns the version vectors for a status response. Its size does not depend on the number of past writers. */
function summarizeVectors(
  buckets: readonly LocalCopy[],
  traced: QueryAnswers['traced'],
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
