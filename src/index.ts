/**
 * Rumeur: a peer-to-peer gossip database over Socket.IO.
 *
 * @packageDocumentation
 */
export type { Snapshot } from './client/snapshot.js';
export { Peer } from './node/peer.js';
export { configFromEnv } from './config/load-config.js';
export type { AbortOption } from './client/abort.js';
export type { AsyncStream } from './client/async-stream.js';
export type { PeerBucket, WithoutBucket } from './client/peer-bucket.js';
export type { InputOf, OutputOf, SchemaIssue, SchemaResult, StandardSchema } from './client/bucket-schema.js';
export type { HttpServer, AttachedServerConfig } from './node/attached-server-config.js';
export type {
  AsJson,
  AsValue,
  BucketOption,
  MutationResult,
  FeedItem,
  FeedOptions,
  Json,
  KeyChange,
  KeyExplanation,
  KeyValue,
  Message,
  OpenOptions,
  PeerChange,
  ScanOptions,
  ReadOptions,
  IncrementOptions,
  CommitOptions,
  SiblingValues,
  KeyRange,
  WriteOptions,
  SetResult,
} from './contract/types/options.js';
export type {
  BucketInfo,
  BucketLag,
  BucketStatus,
  DiskStatus,
  GcBlocker,
  PeerInfo,
  PeerState,
  PeerSync,
  Status,
  SyncCheck,
} from './contract/types/status.js';
export type { IncrementResult } from './contract/types/rows.js';
export type { LatencyStats, Percentiles } from './contract/types/latency.js';
export type {
  ExplainedArrival,
  ExplainedWrite,
  PeerRef,
  ReplacedWrite,
} from './contract/types/explanation.js';
export type { BucketComparison, DifferentWrite, VerifyOptions } from './contract/types/comparison.js';
export type * from './contract/types/diagnostics.js';
export type { BulkDeleteOptions } from './services/kv/writes/bulk-delete.js';
export type { InvalidateFilter } from './contract/pattern.js';
export type { BucketPolicy } from './contract/types/bucket-policy.js';
export type { ReplacedMember, WriteError } from './contract/types/health.js';
export type {
  LeaderInfo,
  Leadership,
  QuorumRecoveryResult,
  Role,
  VoterInfo,
  VoterState,
} from './model/consensus/leadership.js';
export type { LockMode, LockInfo } from './model/consensus/proposal.js';
export type { LeaderOption, Lock, LockOptions, LockState } from './contract/types/locks.js';
export type { PeerLocks } from './client/locks/locks.js';
export { VERSION } from './model/base/package-version.js';
export { type ErrorBody, type ErrorCode, RumeurError } from './model/base/errors.js';
export type { PeerId } from './model/base/ids.js';
export type { LinkDirection } from './net/transport.js';
export type { AddressSource } from './protocol/address-book.js';
export type { ConfigInput } from './config/config.js';

export type { InviteResult, InviteOptions, JoinResult } from './contract/types/admission.js';
export type { NewToken, TokenInfo, TokenOptions } from './contract/types/tokens.js';
export type { MemoryState, MemoryStatus } from './model/memory-state.js';
