/**
 * The state of a peer at one moment. `services/status/take-snapshot.ts` reads it from the engine and the
 * services. The status, the node summary, the peer report, the health probes, the Prometheus metrics and the
 * console's samples are derived from it alone, so they agree with each other.
 *
 * A section is read at its first use, so a probe pays only for what it shows. The caller must therefore use a
 * snapshot at once, and take a new one after an `await`.
 */
import type {
  BucketSummary,
  MetricsSample,
  NodeSummary,
  PeerSummary,
} from '../../contract/schemas/diagnostics.ts';
import type { WriteError } from '../../contract/schemas/shared-reply-fields.ts';
import type { PeerInfo, ReplicationStatus, Status } from '../../contract/schemas/status.ts';
import type { Readiness } from '../../contract/types/health.ts';
import type { ClusterIdentity } from '../../contract/types/peer-report.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import type { TableUsage } from '../../model/base/table-registry.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import type { RecentWriters, VersionVector } from '../../model/vector/version-vector.ts';

/** Buckets have their stored names, unless a section states otherwise. */
export interface StatusSnapshot {
  /** Milliseconds since 1970. */
  readonly clock: number;
  readonly self: Pick<Status, IdentityField | SecurityField | 'uptimeMs' | StorageField>;
  readonly resources: Pick<Status, 'readOnly' | 'failure' | 'disk' | 'memory'>;
  readonly dns: Status['dns'];
  readonly backup: Status['backup'];
  readonly readiness: Readiness;
  /** The read-only view of the bucket definitions, their holders and the labels of the peers. */
  readonly placement: PlacementView;
  /** The buckets that are not plain, under the users' names, including those that this peer does not hold. */
  readonly placed: Pick<Status, 'placement' | 'bucketWarnings'>;
  readonly leaderships: ReadonlyMap<string, Leadership>;
  /** The bucket of a lock request that names no bucket. */
  readonly lockBucket: string | undefined;
  /** The error that a write would get now, for each local copy that has one. */
  readonly writeErrors: ReadonlyMap<string, WriteError>;
  /** The error that a write to any bucket would get now. */
  readonly peerWriteError: WriteError | undefined;
  /** The write error and the Raft state of each local copy. The latter includes the pending transactions. */
  readonly bucketChecks: Readonly<
    Record<string, Pick<BucketSummary, 'leadership' | 'deciders' | 'writeError'>>
  >;
  readonly copies: readonly LocalCopy[];
  readonly replication: ReplicationStatus;
  /** The rows of `getPeers`. */
  readonly peers: readonly PeerInfo[];
  /** The permanent peers, to which a client may fail over. */
  readonly overlay: { readonly peers: readonly OverlayPeer[]; readonly isPartialView: boolean };
  readonly clusterIdentity: ClusterIdentity;
  readonly unreachable: NodeSummary['unreachable'];
  readonly writeWaits: Status['writeWaits'];
  readonly links: PeerSummary['links'];
  readonly replica: { readonly writerId: WriterId } & Pick<NodeSummary, 'trustHash'> &
    Pick<PeerSummary, 'protocol' | 'memory' | 'replacedMembers'>;
  readonly speed: Pick<
    PeerSummary,
    'eventLoop' | 'isLagging' | 'keepsPausing' | 'flushMs' | 'throttled' | 'lateHolders'
  >;
  readonly load: Pick<MetricsSample, 'links' | 'behind' | 'flushMs' | 'memoryBytes'>;
  readonly tables: readonly TableUsage[];
  readonly limitWarnings: NonNullable<Status['limitWarnings']>;
  readonly latency: Status['latency'];
  readonly counters: Status['counters'];
  /** The refusals by code, the received messages by type, and the wake-ups by component. */
  readonly activity: Readonly<Record<'refusals' | 'messages' | 'wakeUps', ReadonlyMap<string, number>>>;
}

type IdentityField = 'id' | 'name' | 'url' | 'version' | 'cluster' | 'labels';
type SecurityField = 'fingerprint' | 'certificateExpiresAt' | 'jwtKeys' | 'insecure';
type StorageField = 'storage' | 'temporary' | 'durability';

/** This peer's copy of a bucket or of a shard. */
export interface LocalCopy {
  readonly name: BucketName;
  readonly state: CopyState;
  readonly contents: Pick<BucketSummary, 'policy' | 'keys' | 'conflicts' | 'bytes' | 'hash'>;
  readonly vector: VersionVector;
  readonly recentWriters: RecentWriters;
}

export interface OverlayPeer extends Pick<PeerInfo, 'id' | 'url' | 'state'> {
  readonly authenticatedUrl: string | undefined;
}
