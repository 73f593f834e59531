import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketName, LinkId, PeerId, PeerSessionId } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import type { ErasureRule } from '../../model/erasure/erasure-rule.ts';
import type { RawLocalOp } from '../../model/write-op.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Quorum } from '../../model/quorum.ts';
import type { StoreBatch } from '../state/store-interface.ts';
import type { VerifyResult } from './repair-result.ts';
import type { LeaderCommand, CommandResult } from '../../model/consensus/leader-command-types.ts';
import type { QuorumRecoveryResult } from '../../model/consensus/leadership.ts';
import type {
  NamedPeer,
  TracedWrite,
  Vectors,
  StatusResponse,
  StatusRequest,
} from '../../protocol/messages.ts';
import type { PeerIdentity } from '../../protocol/authenticated-peer-identity.ts';
import type { BucketChange, CopyChange } from '../../model/placement/placement-view.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';
import type { MemoryState } from '../../model/memory-state.ts';
import type { PendingTransaction } from '../../model/transactions/transaction-types.ts';
import type { DialFailure } from '../../model/links/dial-failures.ts';

/** One or more local operations in one commit. Either all of `ops` are applied or none. */
export interface LocalWrite {
  readonly bucket: BucketName;
  readonly ops: readonly RawLocalOp[];
  /**
   * Set on the first part of a commit across buckets: the number of consecutive writes that are applied together or
   * not at all. Each is in another bucket, and they have the same idempotency key.
   */
  readonly partCount?: number;
}

/** The results of each part of a commit, or the error that rejects all parts. */
export type CommitOutcome = readonly (readonly OpResult[])[] | RumeurError;

/** When a wait runs out, in milliseconds of this peer's awake time. Both limits default to `Infinity`. */
export interface WaitLimits {
  readonly withinMs?: number | undefined;
  /** The longest time without progress. */
  readonly idleMs?: number | undefined;
}

/** `cluster` includes every peer that a chain of links reaches. */
export type VectorScope = 'neighbours' | 'cluster';

/** The holders for which a write waits: the near ones, those of this peer's zone, or all. */
export type HolderScope = 'near' | 'zone' | 'cluster';

/** A copy of a bucket at another peer. */
export interface PeerCopy {
  readonly policy: string;
  readonly copy: CopyState;
  /**
   * If the copy's vector has equalled that of this peer, this is the local vector at the time of the request. It is
   * `undefined` for a bucket that a neighbour does not replicate with this peer. The caller must not modify it.
   */
  readonly vector: VersionVector | undefined;
}

export interface PeerVectors extends NamedPeer {
  /** By stored name. Of the system buckets, a peer that is not a neighbour includes only the catalog. */
  readonly copies: ReadonlyMap<BucketName, PeerCopy>;
}

/**
 * Every event and request that `Replica.handle` accepts. The caller batches writes, messages and commands
 * that arrive together. The caller also chooses each `request` number. The reply carries that number in
 * `Effects.replies`, possibly from a later call to `handle`.
 */
export type ReplicaInput =
  | { readonly kind: 'writes'; readonly writes: readonly LocalWrite[] }
  | { readonly kind: 'received'; readonly messages: readonly ReceivedMessage[] }
  /** More bytes of a slow message have arrived, and the message is still incomplete. */
  | { readonly kind: 'receiving'; readonly link: LinkId }
  | {
      readonly kind: 'linkOpened';
      readonly link: LinkId;
      readonly direction: 'in' | 'out';
      readonly remote: string;
      readonly url?: string | undefined;
      readonly identity?: PeerIdentity | undefined;
    }
  | { readonly kind: 'linkClosed'; readonly link: LinkId; readonly reason: string }
  | ({ readonly kind: 'dialFailed'; readonly url: string } & DialFailure)
  /** The canonical URLs that the DNS entries of the config currently resolve to. */
  | { readonly kind: 'resolved'; readonly urls: readonly string[] }
  /** This peer is new from `startedNew` until `caughtUp`. Other new peers do not rely on its data meanwhile. */
  | { readonly kind: 'startedNew' }
  | { readonly kind: 'caughtUp' }
  /** `url` can also be the id of a removed peer. */
  | { readonly kind: 'addPeer'; readonly request: number; readonly url: string }
  | { readonly kind: 'removePeer'; readonly request: number; readonly target: string }
  /**
   * Evicts a peer from the cluster, so that the garbage collection of tombstones no longer waits for that
   * peer.
   */
  | { readonly kind: 'evict'; readonly request: number; readonly target: string }
  /**
   * Collects every tombstone and expired value that GC consent allows, and replies then. The values that have
   * expired by `expiredUpTo` need no further retention.
   */
  | { readonly kind: 'collect'; readonly request: number; readonly expiredUpTo: number }
  /** Removes the removal histories and the committed Raft entries from the store's metadata. */
  | { readonly kind: 'prepareRewrite'; readonly request: number }
  /** Moves this peer's shards to other peers. It stays a member, and serves each shard until it has moved. */
  | { readonly kind: 'vacate' }
  /** Starts this peer's decommission: it stops counting for quorums and tombstone collection. */
  | { readonly kind: 'retire' }
  /** Evicts this peer from the cluster. Replies when a neighbour has applied the eviction. */
  | { readonly kind: 'evictSelf'; readonly request: number; readonly evictsKey?: boolean }
  /**
   * Creates, updates or deletes a bucket. Replies when the change is on this peer's disk. Fails with
   * `EXISTS`, `BUCKET_UNKNOWN`, `ARGUMENT_INVALID` or `INVALID_STATE`.
   */
  | { readonly kind: 'changeBucket'; readonly request: number; readonly change: BucketChange }
  /** Fetches the current vectors of other peers. Replies when each has answered, or its limit has run out. */
  | ({
      readonly kind: 'fetchVectors';
      readonly request: number;
      readonly scope: VectorScope;
      /** Whether a peer that the failure detector suspects counts as silent at once. */
      readonly skipsSuspects?: boolean;
      /** A shorter `withinMs` for the neighbours that are far or in another zone. */
      readonly farWithinMs?: number;
    } & WaitLimits)
  /** Waits until the vectors of this peer cover `target`, or a limit has run out. */
  | ({
      readonly kind: 'awaitCovered';
      readonly request: number;
      readonly target: Vectors['buckets'];
    } & WaitLimits)
  /**
   * Compares data with neighbours entry by entry, without changing anything. By default it checks all buckets
   * against all neighbours.
   */
  | {
      readonly kind: 'verify';
      readonly request: number;
      /** A peer id or a canonical URL. */
      readonly target?: string;
      readonly bucket?: BucketName;
    }
  /**
   * Replays writes that were recovered from a corrupt store, skipping those that this peer already has. The
   * replica first catches up with its neighbours. The caller must wait for the reply before it sends the next
   * batch.
   */
  | {
      readonly kind: 'salvage';
      readonly request: number;
      readonly bucket: BucketName;
      readonly entries: readonly Entry[];
    }
  /** The caller has applied a delivery of rules. It passes the same array. */
  | ({ readonly kind: 'rulesApplied' } & PendingRules)
  /** All writes recovered from the corrupt store have been replayed. */
  | { readonly kind: 'salvaged' }
  /**
   * Waits until `wanted` peers (including this peer) have all the writes in `dots` on disk, or until the
   * timeout. If `dots` is empty, it waits until that many peers have responded.
   */
  | {
      readonly kind: 'confirm';
      readonly request: number;
      readonly bucket: BucketName;
      readonly dots: VersionVector;
      readonly wanted: Quorum;
      readonly withinMs: number;
    }
  /** Waits until the in-sync holders of a bucket can read these writes. `dots` must not be empty. */
  | {
      readonly kind: 'awaitVisible';
      readonly request: number;
      readonly bucket: BucketName;
      readonly dots: VersionVector;
      readonly scope: HolderScope;
    }
  /** Sends transient messages to the subscribers on all peers. Replies to each when the links have taken it. */
  | { readonly kind: 'publish'; readonly messages: readonly SubmittedMessage[] }
  /** Sends bytes of forwarded calls to a neighbour. */
  | { readonly kind: 'relay'; readonly link: LinkId; readonly payload: Uint8Array }
  /** The services start no further forwarded call, because this peer is stopping. */
  | { readonly kind: 'relayStopping' }
  /** The bytes that a neighbour has relayed are malformed. */
  | { readonly kind: 'relayFailed'; readonly link: LinkId; readonly reason: string }
  /** A forwarded call is overdue. Pings the link now, so that a frozen neighbour is suspected sooner. */
  | { readonly kind: 'checkLink'; readonly link: LinkId }
  /** Dials these members, because calls wait for them. It has no effect if discovery is off. */
  | { readonly kind: 'reach'; readonly peers: readonly PeerId[] }
  /** Broadcasts a heartbeat of this peer as a host of ephemeral keys. */
  | { readonly kind: 'hostAlive'; readonly host: string }
  /** The hosts whose ephemeral keys are visible to writes. The caller may update the set between inputs. */
  | { readonly kind: 'liveHosts'; readonly hosts: ReadonlySet<string> }
  /** Asks all peers for their status, and for the route by which each write in `traced` reached them. */
  | {
      readonly kind: 'statusRequest';
      readonly round: number;
      readonly traced: readonly TracedWrite[];
      readonly checkupFor?: PeerId;
      readonly maxClients?: number;
    }
  | {
      readonly kind: 'statusResponse';
      readonly to: PeerSessionId;
      readonly round: number;
      readonly text: string;
    }
  /** Submits commands to the leaders of their buckets. */
  | { readonly kind: 'commands'; readonly commands: readonly SubmittedCommand[] }
  /** A read barrier: waits until this peer may serve reads of a leader bucket. */
  | {
      readonly kind: 'catchUp';
      readonly request: number;
      readonly bucket: BucketName;
      readonly withinMs: number;
    }
  /** Bootstraps a leader bucket again from the local data, after the loss of its quorum. */
  | {
      readonly kind: 'recoverQuorum';
      readonly request: number;
      readonly bucket: BucketName;
      readonly isDryRun?: boolean;
    }
  /**
   * A flush has completed. `mark` is the value of `Effects.flushMark` in the flush request. All changes made
   * before that request are on disk.
   */
  | { readonly kind: 'flushed'; readonly mark: number }
  /** The level of memory pressure in the process has changed. The initial level is `ok`. */
  | { readonly kind: 'memory'; readonly state: MemoryState }
  /** The disk has stopped completing writes, or completes them again. */
  | { readonly kind: 'disk'; readonly isStalled: boolean }
  /** The time in the last `Effects.wakeAt` has been reached. */
  | { readonly kind: 'wake' }
  /** Asks the neighbours to hand no more writer ids to this peer, which will stop soon. */
  | { readonly kind: 'stopLending' }
  /** Hands the pooled writer ids to a neighbour, and optionally this peer's own. No write may be pending. */
  | { readonly kind: 'releaseWriterIds'; readonly request: number; readonly includesOwn: boolean }
  /** Makes each leader on this peer answer the commands that it has started, and then step down. */
  | { readonly kind: 'resign' }
  /** The peer is shutting down. */
  | { readonly kind: 'leave' };

export interface SubmittedCommand {
  readonly request: number;
  readonly bucket: BucketName;
  readonly command: LeaderCommand;
  readonly withinMs: number;
}

export interface SubmittedMessage {
  readonly request: number;
  readonly topic: string;
  readonly message: string;
}

export interface ReceivedMessage {
  readonly link: LinkId;
  readonly bytes: Uint8Array;
}

export type { Quorum };

/** The reply to a `ReplicaInput` that has a `request` number. */
export interface ReplicaReply {
  readonly request: number;
  readonly outcome: RequestOutcome | RumeurError;
}

/** The result of a successful request. */
export type RequestOutcome =
  | { readonly kind: 'salvaged'; readonly count: number }
  | { readonly kind: 'verified'; readonly comparisons: readonly VerifyResult[] }
  | { readonly kind: 'commandResult'; readonly result: CommandResult }
  | { readonly kind: 'quorumRecovered'; readonly result: QuorumRecoveryResult }
  | { readonly kind: 'released' }
  /** The new definition, or the last definition of a deleted bucket. */
  | { readonly kind: 'bucketChanged'; readonly definition: BucketDefinition }
  /** `members` is the cluster size on which the quorum is based. */
  | {
      readonly kind: 'confirmed';
      readonly isReached: boolean;
      readonly holders: readonly PeerId[];
      readonly members: number;
    }
  | {
      readonly kind: 'vectors';
      readonly peers: readonly PeerVectors[];
      /** The live peers that have not answered in time. */
      readonly silent: readonly NamedPeer[];
      /** The temporary neighbours that have stopped responding. They no longer count as live. */
      readonly gone: readonly NamedPeer[];
      /** Whether every live peer has answered. A skipped comparison or a new link makes it false. */
      readonly isComplete: boolean;
    }
  | { readonly kind: 'covered'; readonly isCovered: boolean }
  | { readonly kind: 'done' };

/** The outcome of a write: one result for each op, or the error that rejected all of them. */
export type WriteOutcome = readonly OpResult[] | RumeurError;

/** `found` is true if the key had a value before the op. `entry` is absent if the op wrote nothing. */
export interface OpResult {
  readonly found: boolean;
  readonly entry?: Entry;
  /** The current writes of the key after the op. */
  readonly cell: Cell;
  /** The value of the counter after an increment. */
  readonly sum?: number;
  /** When that counter expires, in milliseconds since 1970. */
  readonly expiresAt?: number;
}

/** The neighbour that delivered a write, and the mechanism by which the write arrived. */
export interface ChangeSource {
  readonly peer: PeerId;
  readonly via: 'push' | 'delta' | 'repair';
}

/** A change of the visible content of a key. */
export interface CellUpdate {
  readonly bucket: BucketName;
  /** The write that was applied, or that was removed without a replacement. */
  readonly entry: Entry;
  /** Whether `entry` was removed. The cells cannot show that, because a policy may resolve their entries to others. */
  readonly isRemoval?: boolean;
  /** The current writes of the key before the change. */
  readonly before: Cell;
  /** The current writes of the key after the change. */
  readonly cell: Cell;
  /** Where the write came from, or `undefined` for a local write. */
  readonly from: ChangeSource | undefined;
}

/** Changes of one bucket from one source. `changes` may be lazy, so read it only if you need it. */
export interface ChangeList extends Pick<CellUpdate, 'bucket' | 'from'> {
  readonly changes: readonly CellUpdate[];
  /** True if all written and replaced entries are known to be permanent values. */
  readonly isPermanent?: boolean;
}

/** A transient message for the current subscribers of a topic. */
interface PublishedMessage {
  readonly topic: string;
  /** The payload, encoded in the same way as a stored value. */
  readonly message: string;
  readonly from: PeerId;
}

/** This peer has missed messages of unknown topics. */
interface MessageGap {
  /** The monotonic time at which the last of them was published, or a later time. */
  readonly lostAt: number;
}

/** A heartbeat from a host of ephemeral keys. */
interface HostHeartbeat {
  readonly host: string;
  /** Set if this is no new heartbeat, because those wait behind a slow message on their way. */
  readonly isDelayed?: true;
}

/** Bytes of forwarded calls from a neighbour. `payload` is `null` if the link has closed. */
export interface RelayedBytes {
  readonly link: LinkId;
  readonly payload: Uint8Array | null;
  /** Whether the neighbour has executed none of the recent calls that got no reply on the closed link. */
  readonly canResend?: boolean;
}

/** A neighbour has acknowledged bytes on a link that carries forwarded calls. */
interface RelayDrain {
  readonly drainedLink: LinkId;
}

/** Asks the caller to run `recover`. The leader repeats it until the transaction's record is gone. */
interface OverdueTransaction {
  readonly overdue: PendingTransaction;
  /** How long each step of its recovery may take. */
  readonly stepTimeoutMs: number;
}

/** A payload for a service. The replica carries most of them between peers without interpreting them. */
export type Delivery =
  | PublishedMessage
  | MessageGap
  | HostHeartbeat
  | RelayedBytes
  | RelayDrain
  | StatusRequest
  | StatusResponse
  | OverdueTransaction
  | PendingRules;

/** Asks the caller to apply rules to the stored values. The replica repeats it until it gets `rulesApplied`. */
export interface PendingRules {
  readonly bucket: BucketName;
  readonly rules: readonly ErasureRule[];
}

/**
 * The time at which a `ReplicaInput` is handled. Deadlines use the monotonic clock, so a jump of the wall
 * clock cannot delay them.
 */
export interface Now {
  /** Milliseconds since an arbitrary start. It never decreases. */
  readonly mono: number;
  /** Milliseconds since 1970 by the local wall clock, which may be wrong. */
  readonly wall: number;
}

export interface LogEvent {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  /** A stable, machine-readable name. */
  readonly event: string;
  readonly message: string;
  readonly fields?: Readonly<Record<string, unknown>>;
}

/**
 * The output of one `Replica.handle` call, like `Ready` in etcd's Raft. Before it calls `handle` again, the
 * caller must perform the effects in this order:
 *
 * 1. Commit `persist` to the store as one transaction. Reads through `StoreView` must include it at once.
 * 2. If `flushMark` is set, start a flush.
 * 3. Perform `sends`, then `closes`, then `dials`. Messages on one link must keep their order.
 * 4. Pass on `writeOutcomes`, `replies`, `changes`, `absentDeletes`, `copyChanges`, `deliveries` and `logEvents`.
 * 5. Schedule a `wake` input for `wakeAt`.
 *
 * Nothing may be sent before `persist` is committed, but sends need not wait for the disk. The replica itself
 * withholds every message that promises durability (votes, acks, announcements) until it receives `flushed`.
 * Only `writeOutcomes` must wait for the disk. The caller releases them once `persist` has reached the
 * configured level of durability.
 *
 * If the commit or the flush fails, the replica's in-memory state is ahead of the store. The caller must then
 * stop sending and replying, and discard the replica.
 */
export interface Effects {
  readonly persist: StoreBatch | undefined;
  readonly sends: readonly { readonly link: LinkId; readonly bytes: Uint8Array }[];
  readonly closes: readonly { readonly link: LinkId; readonly reason: string }[];
  readonly dials: readonly string[];
  readonly replies: readonly ReplicaReply[];
  /**
   * The outcome of each write in the oldest unanswered `ReplicaInput` of kind `writes`, in order. That is the
   * current input, unless `WriteGate` has delayed writes.
   */
  readonly writeOutcomes: readonly WriteOutcome[] | undefined;
  /** The changes that readers can notice, in order. */
  readonly changes: readonly (CellUpdate | ChangeList)[];
  /** The keys that were deleted while they had no value. `changes` omits them. */
  readonly absentDeletes?: readonly { readonly bucket: BucketName; readonly key: string }[] | undefined;
  readonly copyChanges?: readonly CopyChange[] | undefined;
  readonly deliveries: readonly Delivery[] | undefined;
  readonly logEvents: readonly LogEvent[];
  /**
   * If set, the replica is requesting a flush. Once all changes so far are on disk, the caller must pass this
   * number back in a `ReplicaInput` of kind `flushed`.
   */
  readonly flushMark: number | undefined;
  /**
   * When to pass the next `wake` to the replica, in monotonic time. It replaces the previous wake time. A
   * time in the past means immediately, and `Infinity` means never.
   */
  readonly wakeAt: number;
}
