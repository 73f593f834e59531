/**
 * Rumeur: a peer-to-peer gossip database over Socket.IO.
 *
 * @packageDocumentation
 */
export { Peer, type Snapshot } from './node/peer.js';
export { openShared } from './node/shared/open-shared.js';
export type { PeerWaits, WaitOptions } from './contract/types/peer-waits.js';
export type { OpenSharedOptions, SharedDatabase } from './contract/types/open-shared-options.js';
export type * from './contract/database.js';
export {
  type CookieRequest,
  type CookieResponse,
  sessionFromCookie,
} from './client/sessions/session-cookie.js';
export type { TracedCall } from './client/call-tracing.js';
export type { ServingPeer } from './client/serving-peer.js';
export { configFromEnv } from './config/load-config.js';
export type * from './contract/types/standard-schema.js';
export type { HttpServer, AttachedServerConfig } from './node/attached-server-config.js';
export type * from './contract/types/options.js';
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
  Status,
  SyncCheck,
} from './contract/schemas/status.js';
export type { LatencyStats, Percentiles } from './contract/schemas/status.js';
export type { ExplainedArrival, ExplainedWrite, ReplacedWrite } from './contract/schemas/kv-replies.js';
export type { PeerRef } from './contract/schemas/shared-reply-fields.js';
export type { BucketComparison, DifferentWrite } from './contract/schemas/status.js';
export type { VerifyOptions } from './contract/types/verify-options.js';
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
} from './contract/schemas/diagnostics.js';
export type { InvalidateFilter } from './contract/wildcard-pattern.js';
export type * from './contract/types/buckets.js';
export type {
  BucketDetails,
  BucketHolder,
  BucketIdentity,
  BucketWarning,
} from './contract/schemas/buckets.js';
export type { BucketPolicy } from './contract/types/bucket-policy.js';
export type { ConnectorStatus } from './contract/schemas/connectors.js';
export type {
  BackupStatus,
  LimitWarning,
  ReplacedMember,
  WriteError,
} from './contract/schemas/shared-reply-fields.js';
export type {
  LeaderInfo,
  Leadership,
  PendingTransactionSummary,
  QuorumRecoveryResult,
  Role,
  VoterInfo,
  VoterState,
} from './model/consensus/leadership.js';
export type * from './contract/types/locks.js';
export type * from './contract/types/cache.js';
export type * from './contract/types/view.js';
export type * from './contract/types/transaction-builders.js';
export type * from './contract/types/transactions.js';
export { VERSION } from './model/base/package-version.js';
export { type ErrorBody, type ErrorCode, RumeurError } from './model/base/errors.js';
export { escapeSubject } from './model/security/escape-subject.js';
export type { PeerId } from './model/base/ids.js';
export type { LinkDirection } from './net/transport.js';
export type { AddressSource } from './model/base/addresses.js';
export type { ConfigInput } from './config/config.js';

export type {
  InvitationInfo,
  InviteResult,
  LastCopyWarning,
} from './contract/schemas/lock-and-admin-replies.js';
export type { InviteOptions, JoinResult } from './contract/types/invitations.js';
export type { NewToken, TokenInfo } from './contract/schemas/lock-and-admin-replies.js';
export type { TokenOptions } from './contract/types/tokens.js';
export type { MemoryState, MemoryStatus } from './model/memory-state.js';
