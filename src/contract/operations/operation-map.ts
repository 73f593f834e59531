/**
 * The arguments, options and reply of every operation, and the items of every stream. The compiler checks both
 * sides against this map: the definitions in `services`, and the facade, invokers, CLI and console that call them.
 *
 * The module has only types, so it adds nothing to a client bundle. The peer still validates every request.
 */
import type { Leadership, QuorumRecoveryResult } from '../../model/consensus/leadership.ts';
import type { Fault } from '../demo-fault.ts';
import type { Reply } from '../operation.ts';
import type * as Schemas from '../schemas/index.ts';
import type { OptionalFields } from '../shared-arguments.ts';
import type { OptionName, Options } from '../shared-options.ts';
import type { CreateBucketOptions, DeleteBucketOptions, UpdateBucketOptions } from '../types/buckets.ts';
import type { InviteOptions, JoinResult } from '../types/invitations.ts';
import type { LockInfo, LockMode, LockState } from '../types/locks.ts';
import type {
  BackupOptions,
  FeedItem,
  SetMemberChange,
  IncrementResult,
  KeyChange,
  KeyExplanation,
  KeyValue,
  Message,
  MutationResult,
  RetainResult,
  SetResult,
} from '../types/options.ts';
import type { StoredValue } from '../../model/base/stored-value.ts';
import type { PeerReport } from '../types/peer-report.ts';
import type { RestoreCheck, RestoreEntry, RestoreResult } from '../types/restore.ts';
import type { TransactionItem, TransactionResult } from '../types/transactions.ts';

/** How a user's value appears in a reply: by itself, and in a row of a list, where bytes have only a size. */
interface Encodings {
  /** For the library, which receives the stored text. */
  stored: { value: string; listed: { readonly value: string } };
  /** For a call with the option `raw`. */
  raw: { value: string | Uint8Array; listed: { readonly value?: string; readonly bytes?: number } };
  /** For any other call. */
  json: { value: unknown; listed: { readonly value?: unknown; readonly bytes?: number } };
}

export type Encoding = keyof Encodings;
type EncodedValue<E extends Encoding> = Encodings[E]['value'];
export type ListedValue<E extends Encoding> = Encodings[E]['listed'] & { readonly omitted?: number };

export type EntriesRow<E extends Encoding> = Omit<KeyValue, 'value'> &
  ListedValue<E> & { readonly by?: string | undefined };

export type ExplainedValue<E extends Encoding> = Schemas.ExplainedWrite &
  (
    | (ListedValue<E> & { readonly deleted?: never })
    | { readonly deleted: true; readonly value?: never; readonly bytes?: never; readonly omitted?: number }
  );

interface ExplainedKey<E extends Encoding> extends Omit<KeyExplanation, 'writes'> {
  readonly shard?: number;
  readonly writes: readonly ExplainedValue<E>[];
}

/** The counts are absent if the caller may not read the whole bucket, or if a shard is out of reach. */
export type BucketListing = Pick<Schemas.BucketInfo, 'policy'> & Partial<Schemas.BucketInfo>;

interface Call<Args extends unknown[], CallOptions, Value> {
  args: Readonly<Args>;
  options: CallOptions;
  reply: Reply<Value>;
}

/** A read of one key. With the option `siblings`, it returns `SiblingsValue` instead of `Value`. */
interface Lookup<CallOptions, Value, SiblingsValue> {
  args: readonly [key: string];
  options: CallOptions & Shared<'bucket' | 'raw' | 'siblings' | 'consistency'>;
  reply: (Reply<Value> & { readonly found: true }) | (Reply<null> & { readonly found: false });
  siblingsReply: Reply<SiblingsValue> & { readonly found: boolean; readonly context: string | null };
}

type NoOptions = object;
type Shared<Names extends OptionName> = Pick<Options, Names>;
type ConditionOptions = Shared<'bucket' | 'idempotencyKey' | 'consistency'>;
type CommitOptions = ConditionOptions & Shared<'acks' | 'timeoutMs'>;
type VisibilityOptions = Shared<'acks'>;
type RangeOptions = Shared<'bucket' | 'prefix' | 'from' | 'to'>;
type CountOptions = RangeOptions & Shared<'tag' | 'consistency'>;
type PageOptions = CountOptions & Shared<'after' | 'reverse' | 'limit'>;
type HolderOptions = Shared<'bucket'> & { id?: string };
type SetMemberArgs = [key: string, members: string | readonly string[]];
type CounterCall = Call<
  [key: string, by: number],
  CommitOptions & Shared<'ttlMs' | 'expiresAt' | 'min' | 'max' | 'clamp'>,
  IncrementResult & SetResult
>;

interface OperationMap<E extends Encoding = 'json'> {
  // Keys
  get: Lookup<NoOptions, E extends 'stored' ? StoredValue : EncodedValue<E>, EncodedValue<E>[]>;
  entry: Lookup<
    Shared<'since' | 'prefix' | 'purpose'>,
    KeyValue<EncodedValue<E>>,
    { key: string; values: (SetResult & ListedValue<E>)[] }
  >;
  has: Call<[key: string], Shared<'bucket' | 'consistency'>, boolean>;
  size: Call<[key: string], Shared<'bucket' | 'after'>, Schemas.KeySize>;
  getMany: Call<
    [keys: readonly string[]],
    Shared<'bucket' | 'raw' | 'consistency'>,
    ({ key: string; found: boolean } & Partial<ListedValue<E>>)[]
  >;
  set: Call<
    [key: string, value: unknown],
    CommitOptions &
      Shared<'raw' | 'context' | 'ifVersion' | 'ttlMs' | 'tags' | 'lease'> & {
        ephemeral?: boolean;
        restores?: string;
      },
    SetResult & { restoreToken?: string }
  >;
  patch: Call<
    [key: string, fields: unknown],
    CommitOptions & Shared<'raw' | 'ifVersion'> & { remove?: readonly string[]; base?: string },
    SetResult
  >;
  setMany: Call<
    [pairs: readonly (readonly [key: string, value: unknown])[]],
    CommitOptions & Shared<'raw'>,
    { count: number; results: SetResult[] }
  >;
  batch: Call<
    [changes: readonly KeyChange[]],
    CommitOptions & Shared<'raw'>,
    { count: number; results: MutationResult[] }
  >;
  delete: Call<[key: string], CommitOptions & Shared<'context' | 'ifVersion'>, MutationResult>;
  touch: Call<[key: string], Shared<'bucket' | 'ttlMs'> & VisibilityOptions, MutationResult>;
  lease: Call<[key: string], Shared<'bucket' | 'tags'>, { lease: string }>;
  incr: CounterCall;
  decr: CounterCall;
  sadd: Call<SetMemberArgs, ConditionOptions & VisibilityOptions, { added: number }>;
  srem: Call<SetMemberArgs, ConditionOptions & VisibilityOptions, { removed: number }>;
  smembers: Call<[key: string], Shared<'bucket' | 'after' | 'limit' | 'consistency'>, string[]>;
  sismember: Call<[key: string, member: string], Shared<'bucket' | 'consistency'>, boolean>;
  scard: Call<[key: string], Shared<'bucket' | 'consistency'>, { count: number }>;
  txn: Call<[items: readonly TransactionItem[]], CommitOptions & Shared<'raw'>, TransactionResult>;
  lostKeys: Call<[], NoOptions, string[]>;

  // Ranges
  keys: Call<[], PageOptions, string[]>;
  entries: Call<
    [],
    PageOptions & Shared<'conflicts' | 'maxValueBytes' | 'raw'> & { skipShards?: number[] },
    EntriesRow<E>[]
  >;
  count: Call<[], CountOptions, { count: number }>;
  sizes: Call<[], Shared<'bucket' | 'prefix' | 'after' | 'limit'>, Schemas.KeySize[]>;
  clear: Call<[], RangeOptions & Shared<'all' | 'dryRun'> & VisibilityOptions, { count: number }>;
  invalidate: Call<
    [],
    Shared<'bucket' | 'tag' | 'prefix' | 'pattern' | 'all' | 'dryRun'> & VisibilityOptions,
    { count: number }
  >;

  // Streams
  watch: Call<
    [],
    Shared<'bucket' | 'prefix' | 'raw' | 'since' | 'purpose'>,
    { id: string; cursor?: string }
  > & {
    item: FeedItem<EncodedValue<E>, SetMemberChange>;
  };
  unwatch: Call<[id: string], NoOptions, null>;
  retainChanges: Call<
    [consumer: string],
    Shared<'bucket' | 'prefix' | 'since'> & { ttlMs?: number },
    RetainResult
  >;
  publish: Call<[topic: string, message: unknown], Shared<'raw'>, null>;
  subscribe: Call<[pattern: string], Shared<'raw'>, { id: string; cursor?: never }> & {
    item: Message<EncodedValue<E>>;
  };
  unsubscribe: Call<[id: string], NoOptions, null>;

  // Locks and voters
  lock: Call<
    [name: string],
    HolderOptions & Shared<'timeoutMs'> & { ttlMs?: number; mode?: LockMode; waitedMs?: number },
    { id: string; fencingToken: number; ttlMs: number }
  >;
  renewLock: Call<[name: string], HolderOptions, { fencingToken: number; ttlMs: number }>;
  unlock: Call<[name: string], HolderOptions, { released: boolean }>;
  forceUnlock: Call<[name: string], Shared<'bucket'>, { holders: readonly LockInfo[] }>;
  locks: Call<[], Shared<'bucket'>, LockState>;
  voters: Call<[], Shared<'bucket'>, Leadership>;
  setVoters: Call<[peers: readonly string[]], Shared<'bucket'>, Leadership>;
  recoverQuorum: Call<[], Shared<'bucket' | 'dryRun'> & { acceptDataLoss?: boolean }, QuorumRecoveryResult>;

  // Buckets
  buckets: Call<[], { catchUp?: boolean }, Record<string, BucketListing>>;
  createBucket: Call<[name: string], CreateBucketOptions, Schemas.BucketDetails>;
  showBucket: Call<[name: string], NoOptions, Schemas.BucketDetails>;
  updateBucket: Call<
    [name: string],
    UpdateBucketOptions & Pick<CreateBucketOptions, 'policy' | 'shards'>,
    Schemas.BucketDetails
  >;
  deleteBucket: Call<[name: string], DeleteBucketOptions, Schemas.BucketIdentity>;

  // Peers
  getPeers: Call<[], NoOptions, Schemas.PeerInfo[]>;
  addPeer: Call<[url: string | number], { wait?: boolean }, Schemas.LinkOutcome | null>;
  removePeer: Call<[peer: string | number], Shared<'evict'>, Schemas.LastCopyWarning | null>;
  decommission: Call<[peer: string | number], Shared<'dryRun'>, Schemas.DecommissionProgress>;
  invite: Call<[], InviteOptions, Schemas.InviteResult>;
  invitations: Call<[], NoOptions, Schemas.InvitationInfo[]>;
  revokeInvitation: Call<[id: string], NoOptions, null>;
  join: Call<[invitation: string], { merge?: boolean }, JoinResult>;

  // Tokens
  createToken: Call<[name: string], Shared<'grants'> & { ttlMs?: number }, Schemas.NewToken>;
  tokens: Call<[], NoOptions, Schemas.TokenInfo[]>;
  revokeToken: Call<[nameOrId: string], NoOptions, { count: number }>;
  consoleLink: Call<[], NoOptions, { path: string; ttlMs: number | null }>;
  whoami: Call<[], NoOptions, Schemas.Identity & { now: number }>;

  // Diagnostics
  status: Call<[], Shared<'bucket'>, Schemas.Status>;
  clusterStatus: Call<[], { checkup?: boolean }, Schemas.ClusterStatus>;
  clients: Call<[], { limit?: number }, Schemas.ClientList>;
  nodeSummary: Call<[], NoOptions, Schemas.NodeSummary>;
  checkSync: Call<[], Shared<'timeoutMs'> & { bucket?: string }, Schemas.SyncCheck>;
  verify: Call<[], Shared<'bucket'> & { peer?: string }, Schemas.BucketComparison[]>;
  explain: Call<[key: string], Shared<'bucket' | 'maxValueBytes' | 'raw' | 'consistency'>, ExplainedKey<E>>;
  trace: Call<[version: string], Shared<'bucket'> & { shard?: number }, Schemas.Trace>;
  recentMetrics: Call<[], NoOptions, Schemas.RecentMetrics>;
  compact: Call<[], NoOptions, Schemas.CompactionResult>;
  fault: Call<[fault: Fault], NoOptions, Schemas.DemoTopology>;

  // Backups
  startBackup: Call<
    [],
    BackupOptions & { buckets?: readonly string[] },
    { id: string; cluster: string; startedAt: number }
  >;
  readBackup: Call<[id: string], NoOptions, { data: string; done: boolean }>;
  checkRestore: Call<[], Shared<'bucket' | 'prefix' | 'timeoutMs'>, RestoreCheck>;
  restore: Call<
    [entries: readonly RestoreEntry[]],
    Shared<'bucket' | 'prefix' | 'dryRun'> & { source?: string; replace?: boolean; imported?: boolean },
    RestoreResult
  >;
  prune: Call<
    [keptKeys: readonly string[]],
    Shared<'bucket' | 'prefix' | 'all' | 'after' | 'dryRun'> & { through?: string; shard?: number },
    RestoreResult
  >;
}

/** The Socket.IO events that have a reply. The transport itself answers `PROBE_EVENT`. */
interface EventMap<E extends Encoding = 'json'> extends OperationMap<E> {
  probe: Call<[listsPeers: boolean], NoOptions, PeerReport>;
}

export type OperationName = keyof OperationMap;
export type EventName = keyof EventMap;
export type LookupName = 'get' | 'entry';
export type ListingName = 'keys' | 'entries' | 'smembers';
export type StreamName = 'watch' | 'subscribe';

export type ArgsOf<N extends EventName> = EventMap[N]['args'];
/** Every operation accepts `session`. An option that is `undefined` counts as absent. */
export type OptionsOf<N extends EventName> = OptionalFields<EventMap[N]['options'] & Shared<'session'>>;
export type ReplyOf<N extends EventName, E extends Encoding = 'json'> = EventMap<E>[N]['reply'];
export type ValueOf<N extends EventName, E extends Encoding = 'json'> = ReplyOf<N, E>['value'];
export type SiblingsReplyOf<
  N extends LookupName,
  E extends Encoding = 'json',
> = OperationMap<E>[N]['siblingsReply'];
export type ItemOf<N extends StreamName, E extends Encoding = 'json'> = OperationMap<E>[N]['item'];

/** What follows the name of a Socket.IO event. The options `raw` and `siblings` change the type of the reply. */
export type EventArgs<N extends EventName> = [...ArgsOf<N>, options?: OptionsOf<N> | undefined];
export type RawEventArgs<N extends EventName> = [...ArgsOf<N>, options: OptionsOf<N> & { raw: true }];
export type SiblingsEventArgs<N extends LookupName> = [
  key: string,
  options: OptionsOf<N> & { raw: true; siblings: true },
];
