/* The results of `status`, `getPeers`, `buckets`, `checkSync` and `verify`. Times are ms since 1970. */
import * as z from 'zod';
import { MEMORY_STATES, type MemoryStatus } from '../../model/memory-state.ts';
import { LINK_FAILURE_CAUSES } from '../../model/links/link-failure.ts';
import { namedBucketWarning, placementSummary } from './buckets.ts';
import { connectorStatus } from './connectors.ts';
import {
  backupStatus,
  code,
  count,
  type Infer,
  leadership,
  limitWarning,
  peerId,
  policy,
  replacedMember,
  writeError,
  writeWaits,
} from './shared-reply-fields.ts';

const text = z.string();
const number = z.number();

const peerState = z.enum(['connected', 'connecting', 'suspect', 'down', 'alive']);
/**
 * The state of a remote peer, as the local peer sees it.
 * - `connecting`: the remote peer has never been reached.
 * - `suspect`: the remote peer does not respond, or its link has closed.
 * - `down`: the local peer and its neighbours have suspected the remote peer for a long time. A peer that has
 *   never been connected is marked down after three failed connection attempts, unless it is `alive`.
 * - `alive`: the remote peer is not directly connected, but a neighbour reaches it. In a cluster that is
 *   too large for a full mesh, it is enough that no peer reports it as down.
 */
export type PeerState = Infer<typeof peerState>;

const linkFailure = z.strictObject({
  /** A stable code. docs/guides/monitoring.md lists them. */
  cause: z.enum(LINK_FAILURE_CAUSES),
  message: text,
  /** What the operator must do next. */
  fix: text,
});

export const linkOutcome = z.strictObject({
  connected: z.boolean(),
  /** Why the attempt failed. Absent if it succeeded, or has not ended yet. */
  failure: linkFailure.exactOptional(),
});
/** The result of `addPeer` with the option `wait`. @interface */
export type LinkOutcome = Infer<typeof linkOutcome>;

const completeUpTo = number
  .nullable()
  .describe(
    'this peer has all writes that the member made up to this time, in the buckets that it holds; null if unknown',
  );

export const peerInfo = z.strictObject({
  /**
   * The remote peer's URL. `null` if the remote peer dialled the local peer and does not advertise an
   * address.
   */
  url: text.nullable(),
  id: peerId.nullable(),
  name: text.nullable(),
  state: peerState,
  /** The round-trip time to the remote peer, in milliseconds; `null` before the first measurement. */
  rttMs: number.nullable(),
  direction: z.enum(['in', 'out']).nullable(),
  /** How this peer learned the address. `inbound` means that it was seen only on an incoming connection. */
  discoveredVia: z.enum(['config', 'dns', 'added', 'gossip', 'inbound']),
  /**
   * Present if the remote peer is temporary. Such a peer has no `url`, and is listed only while it is linked.
   */
  temporary: z.literal(true).exactOptional(),
  /** Why the last connection attempt failed, and how to fix it. Present only while the peer is disconnected. */
  failure: linkFailure.exactOptional(),
  /**
   * The fingerprint of the remote peer's public key, in a secure cluster. If it is absent, the link is not
   * encrypted.
   */
  fingerprint: text.exactOptional(),
  /** The labels that count for placement. Absent if the remote peer has none, or is not a member. */
  labels: z.record(text, text).exactOptional(),
  /**
   * This peer has all writes that the member made up to this time, in the buckets that this peer holds. It is in
   * milliseconds since 1970, on this peer's clock. `null` if it is unknown, and absent for a peer that is not a member.
   */
  completeUpTo: completeUpTo.exactOptional(),
});
/** One row of `getPeers`. @interface */
export type PeerInfo = Infer<typeof peerInfo>;

const bucketCounts = z.strictObject({
  policy,
  /** The number of live keys. For a bucket of sets, the number of set members. */
  keys: count,
  /** The number of keys that have several concurrent values; absent if there are none. */
  conflicts: count.exactOptional().describe('the number of keys that have several concurrent values'),
});
const lackingPeer = z.strictObject({ id: peerId, name: text, completeUpTo });
/** A peer whose recent writes may be missing from a bucket. @interface */
export type LackingPeer = Infer<typeof lackingPeer>;

export const bucketInfo = z.strictObject({
  ...bucketCounts.shape,
  /** Present while the peer fails the `sync` check of `/readyz`, for example during its first sync. */
  notReady: z.literal(true).exactOptional(),
  /** With the option `catchUp`: the peers whose recent writes the bucket may lack. Absent if there are none. */
  mayLack: z.array(lackingPeer).exactOptional(),
});
/** A bucket of this peer. @interface */
export type BucketInfo = Infer<typeof bucketInfo>;

const gcBlocker = z.strictObject({
  peer: peerId,
  name: text,
  /** When the member last announced its version vector, in milliseconds since 1970. */
  since: number,
});
/**
 * A cluster member that blocks garbage collection because it has not acknowledged some of the local
 * tombstones. That member can be the local peer itself. @interface
 */
export type GcBlocker = Infer<typeof gcBlocker>;

export const bucketStatus = z.strictObject({
  ...bucketCounts.shape,
  tombstones: count,
  /**
   * Up to 8 members that block the garbage collection of tombstones. The member that has been silent the
   * longest is listed first.
   */
  gcBlockedBy: z.array(gcBlocker),
  /**
   * For each writer id, the ranges of sequence numbers whose tombstones have been garbage-collected. Absent
   * if no tombstone has been garbage-collected yet.
   */
  gcWatermark: z.record(text, text).exactOptional(),
  /** The leader and the voters. Present only for a leader bucket. */
  leadership: leadership.exactOptional(),
  /**
   * The name of the peer to which this peer sends the conditions of the bucket, or several names for several shards.
   * Absent for a leader bucket, and while this peer has no link.
   */
  deciders: z.array(text).exactOptional(),
  /** Why a write to this bucket would fail at this peer now; absent while writes are accepted. */
  writeError: writeError.exactOptional(),
  /** The order-independent hash of the values without a TTL, 32 hex digits. */
  hash: text,
  /**
   * The version vector. For each writer id, the ranges of sequence numbers seen, such as `1-5,7-9`. It is
   * empty if the peer holds several shards of the bucket.
   */
  vector: z.record(text, text),
  /**
   * A summary of a large version vector: the number of writer ids, and a hash of the whole vector (32 hex
   * digits). Present only if the bucket has ever had more than 256 writer ids. When this field is present,
   * `vector` and `gcWatermark` show only the 10 most recent writer ids.
   */
  writers: z.strictObject({ count, hash: text }).exactOptional(),
  inSync: z.boolean(),
});
/** The state of one bucket at this peer. @interface */
export type BucketStatus = Infer<typeof bucketStatus>;

const bucketLag = z.strictObject({
  behind: count,
  ahead: count,
  /**
   * When the lag was first detected, in milliseconds since 1970; `null` if unknown. While the remote peer is
   * disconnected, this field holds the time at which the lag was measured (`asOf`).
   */
  since: number.nullable(),
});
/** The replication lag between this peer and another one, in one bucket. @interface */
export type BucketLag = Infer<typeof bucketLag>;

export const peerSync = z.strictObject({
  id: peerId,
  url: text.nullable(),
  /** `null` until the other peer has sent its name. */
  name: text.nullable(),
  /** The other peer's `zone` label; absent if it has none. */
  zone: text.exactOptional(),
  state: peerState,
  /** As in `PeerInfo`: this peer has all writes that the member made up to this time. */
  completeUpTo: completeUpTo.exactOptional(),
  /**
   * The number of writes that the other peer has and this peer lacks. While the other peer is disconnected,
   * this is the number measured at `asOf`.
   */
  behind: count,
  /** The number of writes that this peer has and the other peer lacks. */
  ahead: count,
  /** The lag per bucket. Buckets that are in sync are omitted. */
  buckets: z.record(text, bucketLag),
  /**
   * The buckets that are not replicated with the other peer, each with the config difference that prevents
   * replication. Absent if there are none.
   */
  refused: z.record(text, text).exactOptional(),
  /**
   * An upper bound on the number of writes that were sent to the remote peer but may not have arrived.
   * `ahead` does not include these writes. The field is set if the remote peer is unresponsive, or was
   * unresponsive when its link closed. It is absent if there are no such writes.
   */
  unconfirmed: count.exactOptional(),
  /**
   * When `behind` and `ahead` were measured, in milliseconds since 1970. They are measured when the last link
   * to the remote peer closes, or when that peer later announces its version vector. Absent while the remote
   * peer is connected, or if the time is unknown. The lag of a peer in the state `alive` is unknown: this field
   * is absent, and `behind` and `ahead` are 0.
   */
  asOf: z.strictObject({ at: number, by: z.enum(['link', 'announcement']) }).exactOptional(),
  /**
   * The number of changes received from the other peer since this peer started, by delivery mechanism. Absent
   * if there were none.
   */
  received: z.strictObject({ push: count, delta: count, repair: count }).exactOptional(),
  /** The number of writes sent and received over the current link; absent without a link. */
  traffic: z
    .strictObject({
      pushesSent: count,
      pushesReceived: count,
      deltasSent: count,
      deltasReceived: count,
      /**
       * The number of completed anti-entropy rounds, started by either side. In contrast, `counters.rounds`
       * includes only the rounds that this peer started.
       */
      rounds: count,
    })
    .exactOptional(),
});
/** Another peer, as `status` shows it. @interface */
export type PeerSync = Infer<typeof peerSync>;

const notReady = z.strictObject({
  /** The text that `/readyz?verbose` shows. */
  reason: text,
  /** The peers that it waits for: the address of each one without a link, and the name of each other one. */
  waitingFor: z.array(text),
});
/** Why a peer is not ready. @interface */
export type NotReady = Infer<typeof notReady>;

export const diskStatus = z.strictObject({
  /**
   * In the states `full` and `failed`, the peer rejects writes until it recovers. It may reject reads too.
   */
  state: z.enum(['ok', 'full', 'failed']),
  /** The failure, if there is one. `since` is in milliseconds since 1970. */
  code: code.exactOptional(),
  message: text.exactOptional(),
  since: number.exactOptional(),
  /**
   * The total size of the data files. Of this total, `liveBytes` is in use and `freeBytes` can be reclaimed
   * by compaction.
   */
  fileBytes: number,
  liveBytes: number,
  freeBytes: number,
  /**
   * Present if the peer has salvaged data from a corrupt store during the current run of its process.
   * `restored` is the number of salvaged writes that no other peer had. `unreadable` is the number of
   * sections of the store that could not be read.
   */
  salvaged: z.strictObject({ restored: count, unreadable: count }).exactOptional(),
  /**
   * When the peer found that its data directory was deleted, and started empty, in milliseconds since 1970.
   * Present until the process restarts.
   */
  lostAt: number.exactOptional(),
});
/** The state of the disk, and the size of the store. @interface */
export type DiskStatus = Infer<typeof diskStatus>;

const percentiles = z.strictObject({
  count,
  /** The median latency in milliseconds. This and the other percentiles are `null` if all writes failed. */
  p50Ms: number.nullable(),
  p95Ms: number.nullable(),
  p99Ms: number.nullable(),
});
/** Latency percentiles over the last 4 to 5 minutes. @interface */
export type Percentiles = Infer<typeof percentiles>;

const latencyStats = z.strictObject({
  /**
   * Statistics of local writes, with one sample per commit; absent if there were no local writes.
   * `successRate` ranges from 0 to 1. A failed write lowers the rate only if the peer caused the failure, for
   * example through a disk error.
   */
  writes: percentiles.extend({ successRate: number.min(0).max(1) }).exactOptional(),
  /**
   * How long writes from other peers took to arrive. Clock skew affects these figures. Absent if no write
   * arrived.
   */
  replication: percentiles.exactOptional(),
});
/** Write latency, success rate and replication delay over the last 4 to 5 minutes. @interface */
export type LatencyStats = Infer<typeof latencyStats>;

const memoryStatus: z.ZodType<MemoryStatus> = z.strictObject({
  state: z.enum(MEMORY_STATES),
  usedBytes: number,
  limitBytes: number,
  indexBytes: number,
});

const dnsStatus = z.strictObject({
  /** The entry of `peers`, such as `dns:rumeur.default.svc:3001`. */
  name: text,
  /** The URLs in the last answer. They stay in use while DNS fails. */
  addresses: z.array(text),
  /**
   * When DNS last answered, in milliseconds since 1970; `null` before the first answer. The answer that the
   * name does not exist also counts.
   */
  resolvedAt: number.nullable(),
  /** Why the last resolution returned no addresses; absent if it returned some, or has not finished. */
  error: text.exactOptional(),
});
/** The state of one `dns:` or `dns+srv:` entry of `peers`. @interface */
export type DnsStatus = Infer<typeof dnsStatus>;

export const status = z.strictObject({
  id: peerId,
  name: text,
  url: text,
  version: text,
  cluster: text,
  /** The labels that count for placement. Absent if the peer has none. */
  labels: z.record(text, text).exactOptional(),
  /** The fingerprint of the peer's public key. Present only if security is on. */
  fingerprint: text.exactOptional(),
  /** When the peer's certificate expires, in milliseconds since 1970. Present only if security is on. */
  certificateExpiresAt: number.exactOptional(),
  /** The number of keys that verify JWTs, and why their last load failed. Present only with `security.jwt`. */
  jwtKeys: z.strictObject({ count: number, error: text.exactOptional() }).exactOptional(),
  /** Present if the config allows access to any client that can reach the port. */
  insecure: z.literal(true).exactOptional(),
  uptimeMs: number,
  /** The peer's current time, in milliseconds since 1970. Subtract the other times from it to get their ages. */
  clock: number.exactOptional(),
  /** Present if this peer is temporary. */
  temporary: z.literal(true).exactOptional(),
  storage: text,
  durability: text,
  /** True while the peer rejects all writes. `failure` gives the reason. */
  readOnly: z.boolean(),
  /**
   * Why the peer is read-only, and since when (milliseconds since 1970). The code `INTERNAL` indicates a bug
   * in Rumeur. The replica restarts after such an error.
   */
  failure: z.strictObject({ code, message: text, since: number }).exactOptional(),
  /** Absent for a store in memory. */
  disk: diskStatus.exactOptional(),
  /** How full the JavaScript heap is. Absent while the store is read-only. */
  memory: memoryStatus.exactOptional(),
  /**
   * The buckets that this peer holds. The shards of a bucket are summed. While a name has several
   * definitions, each appears as `<name>@<id>`.
   */
  buckets: z.record(text, bucketStatus),
  /**
   * The buckets that have selectors or shards, whether or not this peer holds them. Absent if there are none.
   */
  placement: z.record(text, placementSummary).exactOptional(),
  /** The problems with the definition or the placement of any bucket. Absent if there are none. */
  bucketWarnings: z.array(namedBucketWarning).exactOptional(),
  /** The capacities that are close to their limits. Absent if there are none. */
  limitWarnings: z.array(limitWarning).exactOptional(),
  peers: z.array(peerSync),
  /** Absent if no neighbour holds a gossip bucket of this peer. */
  writeWaits: writeWaits.exactOptional(),
  /**
   * The former identities of peers. These identities should be evicted from the cluster. Absent if there are
   * none.
   */
  replacedMembers: z.array(replacedMember).exactOptional(),
  /** The id of the backup from which the cluster was rebuilt. Absent if it was never rebuilt. */
  restoredBackup: text.exactOptional(),
  /**
   * The recently refused peers of another generation or an unrelated cluster, at most 16. `reason` says what to
   * do. Absent if there are none.
   */
  refusedPeers: z
    .array(
      z.strictObject({
        id: peerId,
        name: text,
        url: text.nullable(),
        code: z.enum(['GENERATION_MISMATCH', 'CLUSTER_MISMATCH']),
        reason: text,
      }),
    )
    .exactOptional(),
  /**
   * The seed addresses at which no peer has been reached yet. A seed address is one that the local peer was
   * given in order to find other peers. Absent if there are none.
   */
  unreachedSeeds: z.array(z.strictObject({ url: text, state: peerState })).exactOptional(),
  /** One row for each `dns:` or `dns+srv:` entry of `peers`. Absent if there are none. */
  dns: z.array(dnsStatus).exactOptional(),
  /**
   * The target range for the number of links. The peer opens links when it has fewer than `min`, and closes
   * links when it has more than `max`. Present only in clusters that are too large for a full mesh.
   */
  activeView: z.strictObject({ min: count, max: count }).exactOptional(),
  /** Present while `/readyz` fails. `inSync` is then false, also for each bucket. */
  notReady: notReady.exactOptional(),
  /** Whether this peer reaches every member, and has the same writes as its neighbours. */
  inSync: z.boolean(),
  /**
   * The buckets that are deferring writes because the timestamps of those writes are too far in the future.
   * Maps each bucket name to the time when the deferral ends, in milliseconds since 1970.
   */
  deferredUntil: z.record(text, number).exactOptional(),
  /** The cluster's scheduled backups. Absent if this peer's config has no `backup`. */
  backup: backupStatus.exactOptional(),
  /**
   * The cluster's connectors. Absent if none has run, and in the status of one bucket; `null` if the peer
   * cannot read their state.
   */
  connectors: z.array(connectorStatus).nullable().exactOptional(),
  latency: latencyStats,
  /** Counters accumulated since the peer started. */
  counters: z.record(text, number),
});
/** The state of a peer, and its view of the cluster. @interface */
export type Status = Infer<typeof status>;

/** The parts of `Status` that describe replication. */
export type ReplicationStatus = Pick<
  Status,
  | 'buckets'
  | 'peers'
  | 'inSync'
  | 'replacedMembers'
  | 'unreachedSeeds'
  | 'activeView'
  | 'deferredUntil'
  | 'restoredBackup'
  | 'refusedPeers'
>;

export const syncCheck = z.strictObject({
  /** True if the peer is ready, all live peers have responded, and all have the writes from before the call. */
  inSync: z.boolean(),
  /** The number of peers that did not respond within 5 seconds; absent if all responded. */
  timedOut: count.exactOptional(),
  /** Why the peer is not ready; absent if it is. */
  notReady: text.exactOptional(),
  /**
   * The names of the peers that lack writes, have writes that this peer lacks, or did not respond. With
   * `notReady`, the peers that this peer waits for, as in the status.
   */
  waitingFor: z.array(text).exactOptional(),
});
/**
 * The result of comparing version vectors with all live peers.
 * @interface
 */
export type SyncCheck = Infer<typeof syncCheck>;

const differentWrite = z.strictObject({
  key: text,
  /** In a set: the member that the write adds. */
  member: text.exactOptional(),
  version: text,
  /**
   * Which of the two peers stores the write.
   * - `only-here`: the local peer stores the write. The remote peer stores neither the write nor a write that
   *   replaces it.
   * - `replaced-there`: the remote peer stores a write that replaces this one. The local peer still stores
   *   the old write, although its version vector includes the replacement.
   * - `only-there`: only the remote peer stores the write.
   * - `content`: both peers store a write with this version, but the content differs.
   */
  where: z.enum(['only-here', 'replaced-there', 'only-there', 'content']),
});
/**
 * A value that is stored by only one of two peers, although the version vectors of both peers show that
 * they have received it.
 * @interface
 */
export type DifferentWrite = Infer<typeof differentWrite>;

export const comparison = z.strictObject({
  peer: peerId,
  /** `null` if the name is not known. */
  name: text.nullable(),
  url: text.nullable(),
  bucket: text,
  /** Sharded buckets only: the compared shard, and the number of shards of the bucket. */
  shard: count.exactOptional(),
  shards: count.exactOptional(),
  /** The name of the holder that has compared its copy with `peer`. Absent if this peer has done so. */
  comparedAt: text.exactOptional(),
  /**
   * The outcome of the comparison.
   * - `equal`: both peers have seen the same writes and store the same data.
   * - `lagging`: one peer has not received some writes yet. The writes that both have seen match.
   * - `different`: the data differs for writes that both peers have seen. It will be repaired.
   * - `refused`: the bucket is not replicated between the two peers. See `reason`.
   * - `failed`: the comparison did not finish. See `reason`. The counts are partial results.
   */
  result: z.enum(['equal', 'lagging', 'different', 'refused', 'failed']),
  reason: text.nullable(),
  /**
   * The number of writes that the other peer has seen and this peer lacks; `null` if unknown. `ahead` is the
   * reverse.
   */
  behind: count.nullable(),
  ahead: count.nullable(),
  /** The number of blocks that differ between the two peers. A block is a group of 16 writes. */
  blocks: count,
  /**
   * The number of values that are stored by only one of the two peers, although both peers have seen
   * them.
   */
  differences: count,
  /**
   * The first 100 differences of this comparison. Across all comparisons, one reply contains at most 1,000.
   */
  examples: z.array(differentWrite),
  /**
   * The number of additional differences that are not conclusive, because writes still in flight may have
   * caused them.
   */
  inconclusive: count,
  /** The cost of the comparison: requests, bytes in both directions, and milliseconds. */
  roundTrips: count,
  bytes: count,
  ms: number,
});
/** The result of comparing one bucket with one peer. @interface */
export type BucketComparison = Infer<typeof comparison>;
