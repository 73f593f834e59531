import type { OriginId } from '../../model/base/ids.js';
import type { Intervals } from '../../model/vector/intervals.js';
import type { ErrorCode } from '../../model/base/errors.js';
import type { Leadership } from '../../model/consensus/leadership.js';
import type { MemoryState } from '../../model/memory-state.js';
import type { BucketPolicy } from './bucket-policy.js';
import type { ReplacedMember, WriteError } from './health.js';
import type { DemoTopology } from './demo-topology.js';

/** A metrics sample or a node summary lists at most this many lagging or unreachable peers. */
export const MAX_LISTED_PEERS = 16;
/** A peer counts as lagging once it has missed a write for this long, in milliseconds. */
export const LAG_THRESHOLD_MS = 1_000;

/** A bucket, as one peer holds it. */
export interface BucketSummary {
  readonly policy: BucketPolicy;
  readonly keys: number;
  /** Keys with several values; absent when there are none. */
  readonly conflicts?: number;
  /** As in `status`: equal where the same data are held. `null` while it is not to be compared. */
  readonly hash: string | null;
  readonly leadership?: Leadership;
  /** As in `status`. */
  readonly writeError?: WriteError;
}

/** A link, as one of its ends sees it. */
export interface LinkSummary {
  /** The id of the other end. */
  readonly peer: string;
  readonly rttMs: number | null;
  /** Buckets that are not replicated over it, and why; absent when there are none. */
  readonly refused?: Readonly<Record<string, string>>;
}

/** Names a write: versions repeat between buckets. */
export interface WriteId {
  readonly bucket: string;
  readonly version: string;
}

/** A write, as the peer that made it tells of it. */
export interface RecentWrite extends WriteId {
  readonly key: string;
  /** Milliseconds since 1970, by that peer's clock. */
  readonly at: number;
}

/** What a peer says of itself in a status query: the part of its `status` that does not grow with the cluster. */
export interface PeerSummary {
  readonly version: string;
  readonly uptimeMs: number;
  /** Why nothing can be written there; absent when all is well. */
  readonly failure?: { readonly code: ErrorCode; readonly message: string };
  /** How full its heap is; absent in the state `ok`. */
  readonly memory?: MemoryState;
  readonly buckets: Readonly<Record<string, BucketSummary>>;
  /** As in `status`. */
  readonly replacedMembers?: readonly ReplacedMember[];
  /** Those whose other end answers. */
  readonly links: readonly LinkSummary[];
  /** The last few that were made there and still stand, the last first. */
  readonly writes: readonly RecentWrite[];
}

/** When a write came to a peer, by its clock, and from whom; at its writer, its key instead. */
export interface WriteArrival {
  readonly at: number;
  readonly from?: { readonly peer: string; readonly via: 'push' | 'delta' | 'repair' } | undefined;
  readonly key?: string | undefined;
}

/** A peer's response to a cluster status query. */
export interface NodeSummary {
  readonly id: string;
  readonly name: string;
  readonly url: string;
  readonly cluster: string;
  /** Milliseconds since 1970. */
  readonly clock: number;
  readonly status: PeerSummary;
  /** Whom it knows and does not reach: who asks may never have heard of them. */
  readonly unreachable: readonly {
    readonly id: string;
    readonly name: string | null;
    readonly url: string | null;
  }[];
  /** By bucket. */
  readonly vectors: Readonly<Record<string, readonly (readonly [OriginId, Intervals])[]>>;
  /** One for each write that the request names. */
  readonly arrivals: readonly (WriteArrival | null)[];
}

/** One peer in a status query. */
export interface ClusterPeer {
  /** Of a peer that was never met: its url. */
  readonly id: string;
  /** With the beginning of its id where two have the same. */
  readonly name: string;
  readonly url: string | null;
  /** `null`: it has not answered. */
  readonly status: PeerSummary | null;
  /** What came of calling it at its address instead, as the log tells of a dial; absent where that was not tried. */
  readonly lastError?: string;
  /** For how long at least it has not, milliseconds. */
  readonly unresponsiveMs: number;
  /** Writes that another peer has and this one has not, by bucket; of a silent one, going by its last answer. */
  readonly lag: Readonly<Record<string, number>>;
  /** How long ago a status query first saw a write that it still lacks: 0 where all of them may just be on their way. */
  readonly behindMs: number;
  /** By how much at least its clock is ahead of the median of all, milliseconds; below 0: behind. */
  readonly clockAheadMs: number;
}

/** How far a write has come. */
export interface Propagation extends WriteId {
  /** `null` where it has been replaced, and nobody remembers. */
  readonly key: string | null;
  /** The id of the peer that made it, if that remembers. */
  readonly by: string | null;
  /** How many peers have it, and after how many milliseconds the last of them had; `null` while that is not known. */
  readonly replicas: number;
  readonly ms: number | null;
}

/** How a write came to one peer. All but `peer` is `null` where it has the write, and does not remember how. */
export interface TracedArrival {
  readonly peer: string;
  /** The id of who brought it; `null` at its writer. */
  readonly from: string | null;
  readonly via: 'written' | 'push' | 'delta' | 'repair' | null;
  /** Links that it has crossed. */
  readonly hops: number | null;
  /** Whole milliseconds since it was written, when it could be read there: before the disk had it. */
  readonly ms: number | null;
}

/** The way of one write through the cluster. */
export interface Trace extends Propagation {
  /** In the order of time. */
  readonly arrivals: readonly TracedArrival[];
}

/** All peers at about one moment. */
export interface ClusterStatus {
  /** The id of the peer that has asked the others. */
  readonly self: string;
  /** By name. */
  readonly peers: readonly ClusterPeer[];
  /** The latest writes, the last first; a sample of them where there are more than 8 between two status queries. */
  readonly writes: readonly Propagation[];
  readonly writesPerSecond: number;
  /** Only in a demo. */
  readonly demo?: DemoTopology;
}

/** Of so many writes that were timed, half took no longer than `p50Ms`, and 99 of 100 no longer than `p99Ms`. */
export interface LatencySummary {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** Two seconds in the life of a peer. */
export interface MetricsSample {
  /** Their end, milliseconds since 1970. */
  readonly at: number;
  /** Those that were made here or came here, and changed something. */
  readonly writesPerSecond: number;
  /** From their writers to this peer; `null` where none came. */
  readonly replicationLatency: LatencySummary | null;
  /** To the last of the peers that answer; `null` where no write was followed, which takes status queries. */
  readonly convergenceLatency: LatencySummary | null;
  /** How often each write came here: 1 is the least that will do. `null` where none came. */
  readonly redundancy: number | null;
  readonly links: number;
  /** Writes that peers lack, by name, and the names of those out of reach; 16 of each at most. Without status queries, what this peer can tell alone. */
  readonly behind: Readonly<Record<string, number>>;
  readonly unreachable: readonly string[];
  /** The resident memory of the process, and the files of the store (`null`: it has none). */
  readonly memoryBytes: number;
  readonly diskBytes: number | null;
}

/** The last ten minutes, or as much of them as a peer has run. */
export interface RecentMetrics {
  readonly intervalMs: number;
  /** The oldest first. */
  readonly points: readonly MetricsSample[];
  /** Over all of that time. */
  readonly convergenceLatency: LatencySummary | null;
}
