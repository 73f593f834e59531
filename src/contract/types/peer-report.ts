/** The leader of a bucket, as one peer sees it. */
export interface ReportedLeader {
  /** The leader's peer id, or `null` if the peer knows no leader. */
  readonly id: string | null;
  /** The Raft term. If two peers disagree, the higher term is more recent. */
  readonly term: number;
}

/** Another peer of the cluster. */
export interface ReportedPeer {
  readonly id: string;
  /** The peer's address. `null` if the address is unknown, or if the reporting peer cannot reach it. */
  readonly url: string | null;
  /** Present if the peer has proven its membership on a direct link. No stranger has supplied this address. */
  readonly authenticatedUrl?: string | undefined;
  readonly zone?: string | undefined;
}

/** Two peers are in one cluster if they have the same name and generation, and know a peer in common. */
export interface ClusterIdentity {
  /** The cluster name from the config. */
  readonly name: string;
  /** Present if the cluster was rebuilt from a backup. */
  readonly generation?: string | undefined;
  /** The peer's own id, and the smallest ids of the other peers and of all past and present members. */
  readonly peerIds: readonly string[];
  /** Whether the cluster has a member, whose id survives a restart. */
  readonly isDurable: boolean;
  /** Whether the peer has no data on disk, and has never reached one of its seeds. */
  readonly isJoining: boolean;
}

/** A peer's reply to the probe of a library client. */
export interface PeerReport {
  readonly id: string;
  /** Present if the client's token may read the state of the cluster. */
  readonly name?: string;
  /** Present only if the probe asks for the peers. */
  readonly identity?: ClusterIdentity;
  /** The peer's `zone` label, if it has one. */
  readonly zone?: string | undefined;
  /** The peer's monotonic clock, in milliseconds. `CallHeader.notAfter` refers to this clock. */
  readonly clockMs: number;
  /** False while the peer is catching up or rejects all writes, for example because its disk is full. */
  readonly isServing: boolean;
  /** How many peers it knows and how many of them it reaches. Both numbers include the peer itself. */
  readonly known: number;
  readonly reachable: number;
  /** The leader buckets that the client's token may use. */
  readonly leaders: Readonly<Record<string, ReportedLeader>>;
  /**
   * The placed buckets that the peer serves and that the client's token may use. Each value has one character
   * per shard, which is `1` if the peer serves that shard. An unsharded bucket counts as one shard.
   */
  readonly copies?: Readonly<Record<string, string>>;
  /** The placed buckets that the client's token may use, and of which the peer does not serve every shard. */
  readonly forwarded?: readonly string[];
  /** The bucket of a lock request that names no bucket. */
  readonly lockBucket?: string;
  /** Up to 64 other peers. Present only if the probe asks for them. */
  readonly peers?: readonly ReportedPeer[];
}
