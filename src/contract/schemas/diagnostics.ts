/**
 * The result schemas of `clusterStatus`, `nodeSummary`, `trace`, `recentMetrics` and `fault`.
 *
 * These schemas drop unknown fields instead of rejecting them, because `nodeSummary` is also used to parse
 * responses from other peers.
 */
import * as z from 'zod';
import { COPY_STATES } from '../../model/placement/copy-state.ts';
import { isId, type WriterId } from '../../model/base/ids.ts';
import { DIAL_CODES } from '../../model/links/dial-failures.ts';
import { MEMORY_STATES } from '../../model/memory-state.ts';
import { isStoredName } from '../../model/placement/stored-names.ts';
import { isDotText } from '../../model/vector/dot.ts';
import { MAX_LISTED_PEERS } from '../limits.ts';
import { placementSummary } from './buckets.ts';
import { peerClients } from './clients.ts';
import { connectorStatus } from './connectors.ts';
import { backupStatus, code, count, type Infer, leadership } from './shared-reply-fields.ts';
import { bucketStatus, status } from './status.ts';

const text = z.string();
const number = z.number();
const id = text.refine((value): boolean => isId(value));
const isHttpUrl = (value: string): boolean => /^https?:/.test(value) && URL.canParse(value);
const url = text.refine((value) => value === '' || isHttpUrl(value));
/** A `nodeSummary` has stored names. A `clusterStatus` has the users' names, which may be `<name>@config`. */
const bucket = text.refine((name): boolean => isStoredName(name.replace(/@config$/, '')));
const VIA = ['push', 'delta', 'repair'] as const;

const bucketSummary = z.object({
  ...bucketStatus.pick({ policy: true, keys: true, conflicts: true, deciders: true, writeError: true }).shape,
  /** Between peers, it replaces a `policy` that a peer of 0.1.0 would reject. */
  actualPolicy: bucketStatus.shape.policy.exactOptional(),
  /** For a sharded bucket: the approximate stored size of the local shards. */
  bytes: count.exactOptional(),
  /**
   * The data hash that `status` reports. Peers with the same data have the same hash. `null` while the hash
   * cannot be compared with those of other peers.
   */
  hash: text.nullable(),
  /**
   * For a bucket that was created at run time: the hash of each local copy or shard, by its internal name.
   */
  copyHashes: z.record(text, text.nullable()).exactOptional(),
  leadership: z.object(leadership.shape).exactOptional(),
});
/** The state of a bucket at one peer. @interface */
export type BucketSummary = Infer<typeof bucketSummary>;

const linkSummary = z.object({
  /** The id of the peer at the other end of the link. */
  peer: text,
  rttMs: number.nullable(),
  /** The shorter of the last two round trips; absent unless it exceeds 150 ms. */
  slowRttMs: number.exactOptional(),
  /** Buckets that are not replicated over the link, and why; absent if there are none. */
  refused: z.record(text, text).exactOptional(),
});
/** A link, as reported by one of its two peers. @interface */
export type LinkSummary = Infer<typeof linkSummary>;

const writeId = z.object({ bucket, shard: count.exactOptional(), version: text.refine(isDotText) });
/** Identifies a write. A version is unique only within its bucket, or within its `shard`. @interface */
export type WriteId = Infer<typeof writeId>;

const recentWrite = writeId.extend({
  key: text,
  /** When the write was made, in milliseconds since 1970 on the writer's clock. */
  at: number,
});
/** A recent write, reported by the peer that made it. @interface */
export type RecentWrite = Infer<typeof recentWrite>;

const diskMeasurement = z.object({
  /** The available space of the file system, and the size of the files in the data directory. */
  freeBytes: number,
  usedBytes: number,
  /** The time to flush 4 KiB. A slow flush is repeated, and the fastest one counts. */
  flushMs: number,
});
/** The space and the speed of the disk that holds a data directory. @interface */
export type DiskMeasurement = Infer<typeof diskMeasurement>;

const checkup = z.object({
  /** Absent for a store in memory, without a reported size, and with `diskError` or `diskUntested`. */
  disk: diskMeasurement.exactOptional(),
  /** Why a test write to the data directory failed. */
  diskError: text.exactOptional(),
  /** Present if the event loop was too busy to finish the test write in time. */
  diskUntested: z.literal(true).exactOptional(),
  /** In milliseconds since 1970. Absent if security is off. */
  certificateExpiresAt: number.exactOptional(),
  /** As in the status. */
  jwtKeys: z.object({ count: number, error: text.exactOptional() }).exactOptional(),
  /** Present if the peer is temporary. Other peers never dial such a peer. */
  temporary: z.literal(true).exactOptional(),
  /** The advertised addresses of neighbours that the peer has tried. `error` is absent after a success. */
  dials: z
    .array(
      z.object({
        peer: text,
        url: text,
        error: text.exactOptional(),
        dialCode: z.enum(DIAL_CODES).exactOptional(),
      }),
    )
    .max(MAX_LISTED_PEERS),
});
/** The measurements that a peer makes for `rumeur doctor`. @interface */
export type Checkup = Infer<typeof checkup>;

const peerSummary = z.object({
  ...status.pick({ version: true, uptimeMs: true, labels: true }).shape,
  /** The versions of the peer protocol that the peer supports. */
  protocol: z.object({ min: count, max: count }).exactOptional(),
  /** Why the peer rejects all writes; absent if it does not. */
  failure: z.object({ code, message: text }).exactOptional(),
  /** Why the peer is not ready; absent if it is. */
  notReady: text.exactOptional(),
  /** The memory pressure on the peer's heap; absent if the state is `ok`. */
  memory: z.enum(MEMORY_STATES).exactOptional(),
  /**
   * The total and the longest time for which synchronous work blocked the event loop in the last 30 seconds.
   * Only blocks from 100 ms count. `isBlocked` is true while they keep recurring. Absent if there were none.
   */
  eventLoop: z.object({ blockedMs: number, longestMs: number, isBlocked: z.boolean() }).exactOptional(),
  /** Set if reads have waited in the last 10 seconds, because the peer had stalled. */
  isLagging: z.literal(true).exactOptional(),
  /** Set if the process has recently paused five times within 10 seconds, each time for over 200 ms. */
  keepsPausing: z.literal(true).exactOptional(),
  /** The median duration of the store's latest flushes; absent if it has hardly flushed in 15 seconds. */
  flushMs: number.exactOptional(),
  /**
   * Up to 16 callers that a quota has slowed in the last 10 seconds; absent if there are none. `limit` names the
   * setting. Only an administrator sees `token`, the name of the access token.
   */
  throttled: z.array(z.object({ limit: text, token: text.exactOptional() })).exactOptional(),
  /** The names of up to 16 holders that this peer's visible writes have not awaited in the last 10 seconds. */
  lateHolders: z.array(text).exactOptional(),
  /** The cluster's scheduled backups; absent if the peer's config has no `backup`. */
  backup: z.object(backupStatus.shape).exactOptional(),
  buckets: z.record(bucket, bucketSummary),
  ...status.pick({ bucketWarnings: true, limitWarnings: true, replacedMembers: true, writeWaits: true })
    .shape,
  /** The links to neighbours that are currently responsive. */
  links: z.array(linkSummary),
  /** The peer's latest writes that have not been superseded, newest first. */
  writes: z.array(recentWrite).max(16),
  /** Present only if the query has the `checkup` option and reached the peer over a link. */
  checkup: checkup.exactOptional(),
});
/** The part of a peer's `status` that does not grow with the cluster. @interface */
export type PeerSummary = Infer<typeof peerSummary>;

/** A sorted list of intervals, flattened as `[lo, hi, lo, hi, ...]`. Intervals never overlap or touch. */
const intervals = z
  .array(z.int().min(1))
  .max(2 ** 16)
  .refine(areSeparateIntervals);

function areSeparateIntervals(ends: readonly number[]): boolean {
  if (ends.length % 2 !== 0) return false;
  let previousHigh = -1;
  for (let i = 0; i < ends.length; i += 2) {
    const low = ends[i] as number;
    const high = ends[i + 1] as number;
    if (high < low) return false;
    const touchesPrevious = low <= previousHigh + 1;
    if (touchesPrevious) return false;
    previousHigh = high;
  }
  return true;
}

const writeArrival = z.object({
  at: number,
  from: z.object({ peer: text, via: z.enum(VIA) }).optional(),
  key: text.optional(),
});
/**
 * Records when a write reached a peer (on the receiver's clock), and which peer sent it. On the peer that
 * made the write there is no sender, so the record contains the written key instead.
 * @interface
 */
export type WriteArrival = Infer<typeof writeArrival>;

export const nodeSummary = z.object({
  id,
  name: text.max(256),
  url,
  /**
   * The peers that the responding peer cannot reach. They are listed because the querying peer may not know
   * that they exist. `silentMs` is the time since the peer last responded, or 0 if that is unknown.
   */
  unreachable: z
    .array(z.object({ id, name: text.nullable(), url: url.nullable(), silentMs: count.exactOptional() }))
    .max(MAX_LISTED_PEERS),
  cluster: text,
  /** The responding peer's current time, in milliseconds since 1970. */
  clock: z.int(),
  status: peerSummary,
  /** The responding peer's current writer id. */
  writerId: id.exactOptional(),
  /** The version vector of each bucket. */
  vectors: z.record(bucket, z.array(z.tuple([id as unknown as z.ZodType<WriterId>, intervals]))),
  /**
   * The buckets for which `vectors` lists only the most recent writer ids. Each has the number of writes
   * in its whole vector. Absent if there is none.
   */
  shortened: z.record(bucket, z.object({ writes: number })).exactOptional(),
  /** The state of each copy that is not `serving`. Absent if there is none. */
  copies: z.record(bucket, z.enum(COPY_STATES)).exactOptional(),
  /** Secure peers only: a digest of the records that the members have signed. */
  trustHash: text.exactOptional(),
  /** One entry for each write that the request asked about. */
  arrivals: z.array(writeArrival.nullable()),
  /** Present only if another peer asked for it, on behalf of an administrator. */
  callers: peerClients.exactOptional(),
});
/** A peer's response to a cluster status query. @interface */
export type NodeSummary = Infer<typeof nodeSummary>;

const demoPeer = z.object({
  name: text,
  url: text,
  /** `stopped` is an orderly shutdown. `killed` is any other exit, such as `kill -9`. */
  state: z.enum(['starting', 'running', 'stopped', 'killed']),
  /** Present if the peer will be killed between the two phases of the next transaction that it coordinates. */
  killInCommit: z.literal(true).exactOptional(),
});
/** A peer process in a demo cluster. */
export type DemoPeer = Infer<typeof demoPeer>;

const demoLink = z.object({
  /** The names of the two peers. */
  ends: z.array(text).length(2) as unknown as z.ZodType<[string, string]>,
  cut: z.boolean(),
  /** The delay added to each message, in both directions. */
  delayMs: count,
});
/** A possible link between two peers of a demo cluster. */
export type DemoLink = Infer<typeof demoLink>;

export const demo = z.object({ peers: z.array(demoPeer), links: z.array(demoLink) });
/** The peers and links of a demo, with their injected faults. */
export type DemoTopology = Infer<typeof demo>;

const propagation = writeId.extend({
  /** The key that was written; `null` if the write was replaced and no peer remembers its key. */
  key: text.nullable(),
  /** The id of the peer that made the write; `null` if that peer no longer has a record of it. */
  by: text.nullable(),
  /** In milliseconds since 1970 on the writer's clock. Absent if `by` is `null`. */
  writtenAt: number.exactOptional(),
  /** How many peers have the write, or one that supersedes it. */
  replicas: count,
  /**
   * The ids of those among them that have no record of its arrival; absent if there are none. A peer records no
   * write that is superseded when it arrives, and loses its records in a restart.
   */
  unrecordedAt: z.array(text).exactOptional(),
  /** How many milliseconds the write took to reach all the peers counted in `replicas`; `null` if unknown. */
  ms: number.nullable(),
});
/** How far a write has spread. @interface */
export type Propagation = Infer<typeof propagation>;

const clusterPeer = z.object({
  /** The peer's id, or its URL if it was never reached. */
  id: text,
  /** The peer's name. If two peers have the same name, the first characters of the peer id are appended. */
  name: text,
  url: text.nullable(),
  /** The peer's `zone` label, also if it did not respond; absent if it has none. */
  zone: text.exactOptional(),
  /** `null` if the peer did not respond. */
  status: peerSummary.nullable().describe('null if the peer did not respond'),
  /** Why a direct request to the peer's address failed; absent if no such request was made. */
  lastError: text.exactOptional(),
  /** The code of `lastError`, if it has one. */
  dialCode: z.enum(DIAL_CODES).exactOptional(),
  /** The time since any responding peer last heard from this peer; 0 if it responds, or if none of them knows. */
  unresponsiveMs: count,
  /** As in `PeerInfo`: the querying peer has all writes that this member made up to this time. */
  completeUpTo: number.nullable().exactOptional(),
  /**
   * For each bucket, the number of writes that this peer lacks although at least one other peer has them. If
   * this peer did not respond to the query, the number is computed from its last response.
   */
  lag: z
    .record(text, number)
    .describe('for each bucket, the number of writes that this peer lacks and another peer has'),
  /**
   * How long the peer has been missing writes. The time starts at the first status query that detected one of
   * the writes that the peer still lacks. The value is 0 if all the missing writes may still be in flight.
   */
  behindMs: count.describe(
    'how long the peer has been behind, measured from the first status query that found it missing a write that it still lacks',
  ),
  /**
   * A lower bound on the peer's clock offset, relative to the median clock of all peers. The value is
   * positive if the peer's clock is ahead, and negative if it is behind.
   */
  clockAheadMs: number,
});
/** One peer in a cluster status. @interface */
export type ClusterPeer = Infer<typeof clusterPeer>;

const shardSize = z.object({ shard: count, keys: count, bytes: count });

export const clusterStatus = z.object({
  /** The id of the peer that queried the others. */
  self: text,
  /** Sorted by name. */
  peers: z.array(clusterPeer),
  /**
   * The latest writes, newest first. If more than 8 writes occurred between two status queries, the list
   * contains only a sample of them.
   */
  writes: z.array(propagation),
  writesPerSecond: number,
  /** The time at the peer that queried the others, in milliseconds since 1970. */
  clock: number.exactOptional(),
  /**
   * The buckets that have selectors or shards; absent if there are none. `keys` counts each shard once, and
   * omits the shards of which no holder responded. `shardSizes` lists the other shards in order, each
   * with the keys and the approximate stored bytes of its largest copy.
   */
  placement: z
    .record(text, placementSummary.extend({ keys: count, shardSizes: z.array(shardSize).exactOptional() }))
    .exactOptional(),
  /** Absent if no connector has run; `null` if the peer cannot read their state bucket. */
  connectors: z.array(connectorStatus).nullable().exactOptional(),
  /** Present only in a demo cluster. */
  demo: demo.exactOptional().describe('only in a demo'),
});
/** The status of all peers, collected at about the same time. @interface */
export type ClusterStatus = Infer<typeof clusterStatus>;

const tracedArrival = z.object({
  peer: text,
  /** The id of the peer that sent the write; `null` on the peer that made the write. */
  from: text.nullable(),
  via: z.enum(['written', ...VIA]).nullable(),
  /** The number of links that the write crossed. */
  hops: count.nullable(),
  /**
   * How long the write took to become readable at the receiving peer, in whole milliseconds. A write becomes
   * readable before it reaches the disk.
   */
  ms: number.nullable(),
});
/**
 * How a write reached one peer. If the peer has no record of the arrival, all fields except `peer` are
 * `null`. @interface
 */
export type TracedArrival = Infer<typeof tracedArrival>;

export const trace = propagation.extend({
  /** The peers that received the write, in order of arrival. */
  arrivals: z.array(tracedArrival),
});
/** The path of one write through the cluster. @interface */
export type Trace = Infer<typeof trace>;

const latencySummary = z.object({ count, p50Ms: number, p99Ms: number });
/** The median and 99th percentile latency, measured over `count` writes or calls. @interface */
export type LatencySummary = Infer<typeof latencySummary>;

const metricsSample = z.object({
  /** The end of the interval, in milliseconds since 1970. */
  at: number,
  /** The calls of clients and of the embedding application that ended, without administration and monitoring. */
  callsPerSecond: number,
  /** The part of `callsPerSecond` that failed. */
  errorsPerSecond: number,
  /** The requests and connections that a secure peer refused for their credentials, grants or quota. */
  refusalsPerSecond: number,
  /** How long calls took at this peer, except those that wait by design; `null` if there were none. */
  callLatency: latencySummary.nullable(),
  /** The longest block of the event loop; 0 if none reached 100 ms. */
  blockedMs: number,
  /** As in `PeerSummary`, or `null`. */
  flushMs: number.nullable(),
  /** The number of data-changing writes per second. Both local and replicated writes are counted. */
  writesPerSecond: number,
  /** How long writes from other peers took to reach this peer; `null` if no write arrived. */
  replicationLatency: latencySummary.nullable(),
  /**
   * How long writes took to reach every responding peer. This is measured only during cluster status queries,
   * so it is `null` if no query traced a write.
   */
  convergenceLatency: latencySummary.nullable(),
  /**
   * The number of copies of each write that the peer received. The ideal value is 1. `null` if no write
   * arrived.
   */
  redundancy: number.nullable(),
  /** The fraction of reads by key that the value cache served; `null` if no stored value was read. */
  valueCacheHitRate: number.nullable(),
  /** The average number of calls in a packet from a library client; `null` if no such packet arrived. */
  callsPerPacket: number.nullable(),
  /** How many gaps in topic messages the peer reported to its subscribers. */
  topicGaps: count,
  /** How many reads waited for the peer to catch up after a lag. */
  laggedReads: count,
  links: count,
  /**
   * The number of writes that each lagging peer is missing, keyed by peer name, for up to 16 peers. While no
   * cluster status queries are running, the local peer computes these numbers from its own information only.
   */
  behind: z.record(text, number),
  /** The names of up to 16 unreachable peers. */
  unreachable: z.array(text),
  /** The resident memory of the process. */
  memoryBytes: count,
  /** The size of the store's files; `null` if it has none. */
  diskBytes: count.nullable(),
});
/** The metrics of one two-second interval. @interface */
export type MetricsSample = Infer<typeof metricsSample>;

export const recentMetrics = z.object({
  intervalMs: count,
  /** Oldest first. */
  points: z.array(metricsSample),
  /** How long writes took to reach every responding peer, over the whole period that `points` covers. */
  convergenceLatency: latencySummary.nullable(),
});
/** The metrics of the last ten minutes, or since the peer started if that is shorter. @interface */
export type RecentMetrics = Infer<typeof recentMetrics>;
