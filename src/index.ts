/**
 * Rumeur: a peer-to-peer gossip database over Socket.IO.
 *
 * @packageDocumentation
 */
export { Peer, type Snapshot } from './node/peer.ts';
export { openShared } from './node/shared/open-shared.ts';
export type { PeerWaits, WaitOptions } from './contract/types/peer-waits.ts';
export type { OpenSharedOptions, SharedDatabase } from './contract/types/open-shared-options.ts';
export type * from './contract/database.ts';
export {
  type CookieRequest,
  type CookieResponse,
  sessionFromCookie,
} from './client/sessions/session-cookie.ts';
export type { TracedCall } from './client/call-tracing.ts';
export type { ServingPeer } from './client/serving-peer.ts';
export { configFromEnv } from './config/load-config.ts';
export type * from './contract/types/standard-schema.ts';
export type { HttpServer, AttachedServerConfig } from './node/attached-server-config.ts';
export type * from './contract/types/options.ts';
export type {
  BucketInfo,
  BucketLag,
  BucketStatus,
  DiskStatus,
  DnsStatus,
  GcBlocker,
  LinkOutcome,
  NotReady,
  PeerInfo,
  PeerState,
  PeerSync,
  LackingPeer,
  Status,
  SyncCheck,
} from './contract/schemas/status.ts';
export type { LatencyStats, Percentiles } from './contract/schemas/status.ts';
export type { ExplainedArrival, ExplainedWrite, ReplacedWrite } from './contract/schemas/kv-replies.ts';
export type { PeerRef } from './contract/schemas/shared-reply-fields.ts';
export type { BucketComparison, DifferentWrite } from './contract/schemas/status.ts';
export type { VerifyOptions } from './contract/types/verify-options.ts';
export type {
  BucketSummary,
  Checkup,
  ClusterPeer,
  ClusterStatus,
  DiskMeasurement,
  LatencySummary,
  LinkSummary,
  MetricsSample,
  NodeSummary,
  PeerSummary,
  Propagation,
  RecentMetrics,
  RecentWrite,
  Trace,
  TracedArrival,
  WriteArrival,
  WriteId,
} from './contract/schemas/diagnostics.ts';
export type { InvalidateFilter } from './model/base/wildcard-pattern.ts';
export type * from './contract/types/buckets.ts';
export type {
  BucketDetails,
  BucketHolder,
  BucketIdentity,
  BucketWarning,
} from './contract/schemas/buckets.ts';
export type { BucketPolicy } from './contract/types/bucket-policy.ts';
export type { ConnectorStatus } from './contract/schemas/connectors.ts';
export type {
  BackupStatus,
  LimitWarning,
  ReplacedMember,
  WriteError,
  WriteWaits,
} from './contract/schemas/shared-reply-fields.ts';
export type {
  LeaderInfo,
  Leadership,
  PendingTransactionSummary,
  QuorumRecoveryResult,
  Role,
  VoterInfo,
  VoterState,
} from './model/consensus/leadership.ts';
export type * from './contract/types/locks.ts';
export type * from './contract/types/cache.ts';
export type * from './contract/types/view.ts';
export type * from './contract/types/transaction-builders.ts';
export type * from './contract/types/transactions.ts';
export { VERSION } from './model/base/package-version.ts';
export { type ErrorBody, type ErrorCode, RumeurError } from './model/base/errors.ts';
export { escapeSubject } from './model/security/escape-subject.ts';
export type { PeerId } from './model/base/ids.ts';
export type { LinkDirection } from './net/transport.ts';
export type { AddressSource } from './model/base/addresses.ts';
export type { ConfigInput } from './config/config.ts';

export type {
  InvitationInfo,
  InviteResult,
  LastCopyWarning,
} from './contract/schemas/lock-and-admin-replies.ts';
export type { InviteOptions, JoinResult } from './contract/types/invitations.ts';
export type { NewToken, TokenInfo } from './contract/schemas/lock-and-admin-replies.ts';
export type { CompactionResult, KeptData } from './contract/schemas/compaction.ts';
export type { TokenOptions } from './contract/types/tokens.ts';
export type { MemoryState, MemoryStatus } from './model/memory-state.ts';
