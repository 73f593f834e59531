import type { Leadership, QuorumRecoveryResult } from '../model/consensus/leadership.ts';
import type { InviteOptions, JoinResult } from './types/invitations.ts';
import type {
  InvitationInfo,
  InviteResult,
  LastCopyWarning,
  NewToken,
  TokenInfo,
} from './schemas/lock-and-admin-replies.ts';
import type { BucketComparison, LinkOutcome, PeerInfo, Status, SyncCheck } from './schemas/status.ts';
import type { CompactionResult } from './schemas/compaction.ts';
import type { BucketDetails, BucketIdentity } from './schemas/buckets.ts';
import type { CreateBucketOptions, DeleteBucketOptions, UpdateBucketOptions } from './types/buckets.ts';
import type { VerifyOptions } from './types/verify-options.ts';
import type { ClusterStatus, RecentMetrics, Trace } from './schemas/diagnostics.ts';
import type { LeaderOption } from './types/locks.ts';
import type { AbortOption, BucketOption, RetainOptions, RetainResult } from './types/options.ts';
import type { TokenOptions } from './types/tokens.ts';

/**
 * The methods for buckets, membership, tokens, voters and diagnostics. In their descriptions, "the peer"
 * means the embedded peer, or the peer that the client is connected to. The methods for invitations and
 * tokens fail with `INVALID_STATE` if security is off at that peer.
 */
export interface Admin {
  /** Returns the state of the peer, and its replication lag to each neighbour. */
  status(options?: AbortOption): Promise<Status>;
  /**
   * Creates a bucket in the whole cluster, and resolves when it is usable through the peer. A name that two
   * peers create concurrently fails with `BUCKET_CONFLICT`, until you delete one definition. Check the
   * `warnings` of the result.
   * @param name 1 to 64 characters from `a-z 0-9 _ -`
   * @throws `EXISTS`, `ARGUMENT_INVALID`; `TIMEOUT` if the bucket was created but is not usable yet
   */
  createBucket(name: string, options?: AbortOption & CreateBucketOptions): Promise<BucketDetails>;
  /**
   * Returns the definition and the holders of a bucket. If the name has several definitions, returns the
   * oldest, and lists the others in `conflicts`.
   * @throws `BUCKET_UNKNOWN`
   */
  showBucket(name: string, options?: AbortOption): Promise<BucketDetails>;
  /**
   * Changes the placement of a bucket. The data then moves in the background: see `showBucket`.
   * @throws `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`, `ARGUMENT_INVALID`; `INVALID_STATE` for a change of the
   *   policy or of the number of shards
   */
  updateBucket(name: string, options: AbortOption & UpdateBucketOptions): Promise<BucketDetails>;
  /**
   * Deletes a bucket and its data at every peer, permanently. A peer that is offline deletes its copy when it
   * returns.
   * @throws `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`; `INVALID_STATE` for a bucket that only config files declare,
   *   and for a leader bucket that has no leader or has unfinished transactions; `OUTCOME_UNKNOWN`
   */
  deleteBucket(name: string, options?: AbortOption & DeleteBucketOptions): Promise<BucketIdentity>;
  /**
   * Makes the holders of a bucket keep the deletes and expiries that follow the cursor `since`, across
   * restarts. Read the feed from the cursor that this call returns. That feed delivers only writes that are
   * on the peer's disk, and reports the expiries that the consumer has missed. Call this method regularly
   * with the last processed cursor, to move the hold forward. See docs/guides/changes.md.
   * @param consumer a name of 1 to 128 characters. Each consumer has one hold for each bucket.
   * @throws the errors of `changes`; `LIMIT_REACHED` if the bucket has 64 other consumers
   */
  retainChanges(consumer: string, options?: RetainOptions): Promise<RetainResult>;
  /** Lists the other known peers, connected or not, sorted by URL. */
  getPeers(options?: AbortOption): Promise<PeerInfo[]>;
  /**
   * Connects to another peer, and reconnects to it after a restart. With `wait`, it waits at most 6 s for the
   * first attempt and returns its outcome. The peer keeps trying after a failure.
   * @param url a URL, `host:port`, or the id of a peer that `removePeer` has removed
   */
  addPeer(
    url: string,
    options?: AbortOption & { readonly wait?: boolean | undefined },
  ): Promise<LinkOutcome | undefined>;
  /**
   * Disconnects a peer, and refuses it until `addPeer`. With `evict`, all peers refuse it, and tombstone
   * collection stops waiting for it.
   * @param peer the URL, name or id of the peer to remove
   * @returns a warning if the evicted peer had the last complete copy of a bucket or shard, or if its key
   *   joined before this peer and could undo the eviction. Without a warning, it returns `null`.
   * @throws `NOT_FOUND`, `ARGUMENT_INVALID`; `INVALID_STATE` if you try to evict a voter that is still
   *   connected
   */
  removePeer(
    peer: string,
    options?: AbortOption & { readonly evict?: boolean | undefined },
  ): Promise<LastCopyWarning | null>;
  /**
   * Creates an invitation to a secure cluster. It admits one peer, or as many as `uses` says.
   * @throws `ARGUMENT_INVALID`; `INVALID_STATE` if security is off
   */
  invite(options?: AbortOption & InviteOptions): Promise<InviteResult>;
  /** Lists the unexpired invitations that this peer has created since its start. Other peers do not know them. */
  invitations(options?: AbortOption): Promise<InvitationInfo[]>;
  /**
   * Revokes an invitation at the peer that created it. The peers that it has admitted stay members.
   * @param id the id that `invite` and `invitations` return
   * @throws `NOT_FOUND`
   */
  revokeInvitation(id: string, options?: AbortOption): Promise<null>;
  /**
   * Uses an invitation to join a secure cluster. A peer that belongs to another cluster needs `merge: true`,
   * which merges the data and the members of both clusters.
   * @throws `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`, `CLUSTER_MISMATCH`;
   *   `INVALID_STATE` if `merge` is needed, which leaves the invitation unused
   */
  join(
    invitation: string,
    options?: AbortOption & { readonly merge?: boolean | undefined },
  ): Promise<JoinResult>;
  /** Creates a client token that all members accept. Several tokens may have the same name. */
  createToken(name: string, options: AbortOption & TokenOptions): Promise<NewToken>;
  /** Lists the client tokens, oldest first. Expired tokens are included, and revoked tokens are omitted. */
  tokens(options?: AbortOption): Promise<TokenInfo[]>;
  /** Revokes all tokens with this name or id, and ends their sessions. @throws `NOT_FOUND` */
  revokeToken(nameOrId: string, options?: AbortOption): Promise<{ count: number }>;
  /**
   * Returns the leader and the voters of a bucket, as far as the peer knows.
   * @throws `UNSUPPORTED_BY_POLICY`, `BUCKET_UNKNOWN`
   */
  voters(options?: LeaderOption): Promise<Leadership>;
  /**
   * Replaces the voters of a bucket. Needs a majority of both the old and the new voters. No data is lost.
   * @param peers their URLs, names or ids
   * @throws the errors of `voters`, and `ARGUMENT_INVALID`, `NOT_FOUND`, `PEER_UNREACHABLE`, `NOT_LEADER`,
   * `CATCHING_UP`, `OUTCOME_UNKNOWN`
   */
  setVoters(peers: Iterable<string>, options?: LeaderOption): Promise<Leadership>;
  /**
   * Makes the peer the only voter of a bucket whose majority is gone for good. Acknowledged writes that only
   * those voters had are lost.
   * @throws `ARGUMENT_INVALID`, `CATCHING_UP`; `INVALID_STATE` while a majority is reachable
   */
  recoverQuorum(
    options: AbortOption & { readonly bucket: string; readonly acceptDataLoss: true },
  ): Promise<QuorumRecoveryResult>;
  /**
   * Compares version vectors with every live peer. `status` then shows the current lag of the linked ones.
   * With `timeoutMs`, it waits up to that long until all have the writes from before the call.
   * A peer that is not ready is never in sync. `whenSynced` is the form that throws.
   *
   * With `bucket`, the holders that answer this peer's reads instead fetch the bucket's writes from all peers.
   * `inSync` is then true if they have every write from before the call, and false if a peer is unreachable.
   * @throws `ARGUMENT_INVALID` if both options are set
   */
  checkSync(
    options?: AbortOption & { readonly bucket?: string | undefined; readonly timeoutMs?: number | undefined },
  ): Promise<SyncCheck>;
  /**
   * Compares the data with connected peers, entry by entry, and returns the differences. It changes nothing.
   * Without `peer`, it covers whole buckets: a holder compares each shard that this peer lacks. The result is
   * empty if no other holder is connected.
   * @throws `BUCKET_UNKNOWN`, `OVERLOADED`; `NOT_FOUND` for an unknown peer; `PEER_UNREACHABLE` for a peer
   *   that is not connected
   */
  verify(options?: VerifyOptions & AbortOption): Promise<BucketComparison[]>;
  /**
   * Removes the deleted, replaced and expired values from the files of the peer, and deletes its folder
   * `damaged`. Call it at each peer: a client calls its first endpoint. `kept` lists what must stay, such as
   * a deleted key of which an offline member has not heard. The call waits for running backups, and changes
   * none.
   * @throws `DISK_FULL`, `DISK_FAILED`; `INVALID_STATE` while the peer recovers from corruption
   */
  compact(options?: AbortOption): Promise<CompactionResult>;
  /** Collects the status of all peers, in one round trip, or in one second if a peer does not respond. */
  clusterStatus(options?: AbortOption): Promise<ClusterStatus>;
  /**
   * Returns when each peer received a write, from which peer, and over how many hops. Each peer remembers at
   * least its last 5,000 writes.
   * @param version the version that `set` returned
   * @param options a sharded bucket requires `shard`, which `explain` returns
   * @throws `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `OVERLOADED`
   */
  trace(version: string, options?: BucketOption & { readonly shard?: number | undefined }): Promise<Trace>;
  /** Returns the metrics of the peer for the last ten minutes, one sample for every two seconds. */
  recentMetrics(options?: AbortOption): Promise<RecentMetrics>;
}
