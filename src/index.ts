/**
 * Rumeur: a peer-to-peer gossip database over Socket.IO.
 *
 * @packageDocumentation
 */
export type { Snapshot } from './api/snapshot/snapshot.js';
export { Peer } from './api/peer.js';
export { configFromEnv } from './peer/load-config.js';
export type { AbortOption } from './api/abort.js';
export type { Items } from './api/items.js';
export type { PeerBucket, WithoutBucket } from './api/peer-bucket.js';
export type { InputOf, OutputOf, SchemaIssue, SchemaResult, StandardSchema } from './api/schema.js';
export type { HttpServer, SharedConfig } from './api/shared-config.js';
export type {
  AsJson,
  AsValue,
  BucketOption,
  Deleted,
  FeedItem,
  FeedOptions,
  Json,
  KeyChange,
  KeyExplanation,
  KeyValue,
  Message,
  OpenOptions,
  PeerChange,
  RangeOptions,
  ReadOptions,
  IncrementOptions,
  SafetyOptions,
  SiblingValues,
  SpanOptions,
  WriteOptions,
  Written,
} from './api/peer-types.js';
export type {
  BucketInfo,
  BucketLag,
  BucketStatus,
  Counted,
  DiskStatus,
  HeldBy,
  PeerInfo,
  PeerState,
  PeerSync,
  Status,
  SyncCheck,
} from './api/service.js';
export type { ServiceLevels, ServiceTimes } from './api/service-levels.js';
export type { ExplainedArrival, ExplainedWrite, PeerName, ReplacedWrite } from './api/explanation.js';
export type { BucketComparison, DifferentWrite, VerifyOptions } from './api/comparison.js';
export type * from './api/survey/types.js';
export type { Actor, Scene, SceneLink } from './api/survey/scene.js';
export type { BulkDeleteOptions } from './api/bulk-delete.js';
export type { Invalid } from './api/pattern.js';
export type { BucketPolicy } from './api/bucket-policy.js';
export type { ReplacedMember, WriteError } from './api/health-report.js';
export type { LeaderInfo, Leadership, Remains, Role, VoterInfo, VoterState } from './data/leadership.js';
export type { LockMode, LockRow } from './data/deed.js';
export type { LeaderOption, Lock, LockOptions, LockState } from './api/leader/lock-types.js';
export type { PeerLocks } from './api/leader/peer-locks.js';
export { VERSION } from './peer/version.js';
export { type ErrorBody, type ErrorCode, RumeurError } from './data/base/errors.js';
export type { PeerId } from './data/base/ids.js';
export type { Direction } from './peer/transport/transport.js';
export type { AddressSource } from './wire/address-book.js';
export type { ConfigInput } from './peer/config/config.js';

export type { Invitation, InviteOptions, Joined } from './api/admission-types.js';
export type { NewToken, TokenInfo, TokenOptions } from './api/token-types.js';
export type { MemoryState, MemoryStatus } from './data/memory-state.js';
