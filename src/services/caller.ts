/** The parties of a call: its caller, its router and its operation. */
import type { AccessRequest, Permission } from './auth/required-permissions.ts';
import type { RumeurError } from '../model/base/errors.ts';
import type { BucketName, LinkId } from '../model/base/ids.ts';
import type { Access, Grant, Keys } from '../model/security/grant.ts';
import type { Identity } from '../contract/schemas/lock-and-admin-replies.ts';
import type { Reply } from '../contract/operation.ts';
import type { SpecWithTraits } from '../contract/operations/operation-table.ts';
import type { Options } from '../contract/shared-options.ts';
import type { ParseContext } from '../contract/parameter-builders.ts';
import type { CallerQuota } from './auth/caller-quota.ts';
import type { ClientUsage } from './diagnostics/client-usage.ts';
import type { LocalOwner } from './ephemeral/local-owner.ts';
import type { CallerSession } from './sessions/session-request.ts';
import type { ServiceName, Services } from './services.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { RawWriteOp } from '../model/write-op.ts';
import type { WriteResult } from '../contract/types/rows.ts';
import type { WaitingCaller } from './call-waits.ts';

/** The part of `Authorizer` that the stages of a call use. */
export interface CallAuthorizer {
  authorize(request: AccessRequest, args: readonly unknown[], services: Services): readonly Permission[];
  restrictOptions(options: Options): Options;
  isAudited(operation: Operation): boolean;
  auditCall(
    request: AccessRequest & { operation: Operation },
    permissions: readonly Permission[],
    outcome: string,
  ): void;
  createLoginLink(): { secret: string; ttlMs: number } | undefined;
  reject(event: { act: string }, rejection: RumeurError): RumeurError;
}

/** The identity of a caller, and its permissions and quotas. */
export interface AuthContext {
  readonly identity: Identity;
  /** The client's IP address, also behind a trusted proxy. Absent if security is off. */
  readonly address?: string;
  /**
   * The id used to track the caller's usage of shared resources. It is the token id, the id of a JWT's
   * subject, or one common id for all anonymous clients. Absent if the caller has no limits.
   */
  readonly callerId?: string | undefined;
  /** Present only for a JWT: its write grants, under each of which it may store a limited amount. */
  readonly subjectGrants?: readonly Grant[] | undefined;
  /** Checks and audits each call. Absent if the caller may do everything. */
  readonly authorizer?: CallAuthorizer;
  /** Absent if the caller has no limits. */
  readonly quota?: CallerQuota | undefined;
  /** Returns whether the caller has this access. All permission checks go through this method. */
  isAllowed(access: Access, bucket: string, keys: Keys): boolean;
  /**
   * Counts one request against the rate limit.
   * @param pending the requests that use the connection's share of the quota. Default: 0.
   * @throws `RATE_LIMITED`
   */
  countRequest(pending?: number): void;
  /** Starts a watch within the caller's quota, and returns its stop function. @throws `RATE_LIMITED` */
  watch(startWatch: () => () => void, since?: string): () => void;
  /** Returns the error without any details that the caller is not allowed to see. */
  redactError(error: RumeurError): RumeurError;
}

/**
 * The watches and subscriptions of one connection. `start`, `follow` and `subscribe` return the id to pass to
 * `stop`.
 */
export interface Subscriptions {
  /** @param since the cursor from a holder, if this peer does not serve the bucket */
  start(bucket: string, prefix: string, raw: boolean, since?: string): string;
  follow(bucket: string, prefix: string, since: string, options: Pick<Options, 'raw' | 'purpose'>): string;
  subscribe(pattern: string, raw: boolean): string;
  /** Stops a watch or subscription, and returns whether its id existed. */
  stop(id: string): boolean;
}

/**
 * Carries the calls of one client connection to one holder. It closes with that connection or with the link,
 * which aborts the `disconnectSignal` of its calls at the holder.
 */
export interface Channel {
  readonly isClosed: boolean;
  /**
   * Runs an operation at the holder, and decodes the reply for `caller`. The values in `args` must be stored
   * text, and `options.bucket` must be a stored name.
   * @throws the holder's error; `PEER_UNREACHABLE` if the link closes first
   */
  call<R extends Reply>(caller: Caller, name: string, args: readonly unknown[], options: Options): Promise<R>;
}

/**
 * A call that can run at any serving copy. A method that fails with `BUCKET_UNAVAILABLE` must have no effect.
 */
export interface RoutedCall<R = Reply> {
  /** A write is not repeated after its reply is lost. It fails with `OUTCOME_UNKNOWN`. */
  readonly isWrite: boolean;
  /**
   * Set for a call that may wait for a long time, such as a long poll. Later calls neither follow it nor wait
   * for it.
   */
  readonly isUnordered?: true;
  /** How long to wait for a holder. Default: `DEFAULT_HOLDER_WAIT_MS`. */
  readonly timeoutMs?: number | undefined;
  /** Returns the size of the call in bytes. */
  measure?(): number;
  runLocal(): MaybePromise<R>;
  runRemote(channel: Channel): Promise<R>;
}

/** The services that every route may use. */
type RoutingService = 'engine' | 'placement' | 'sessions';

/** An authorized call in a bucket that is not plain. */
export interface BucketCall<R> {
  readonly operation: Operation<R>;
  readonly caller: Caller<RoutingService>;
  readonly args: readonly unknown[];
  readonly options: Options;
  /** The user's name of the bucket. */
  readonly name: string;
}

/** Sends a call to the shards that it concerns, and combines their replies. */
export type CallRouter<R> = (call: BucketCall<R>) => MaybePromise<R>;

/** Routes calls to a copy that serves their bucket. See docs/internals/placement.md. */
export interface Router {
  /** Runs an authorized call on one shard or unsharded bucket. `options.bucket` is its stored name. */
  run<R extends Reply>(
    operation: Operation<R>,
    caller: Caller,
    args: readonly unknown[],
    options: Options,
  ): MaybePromise<R>;
  /**
   * Runs a call at this peer or at a holder, after the caller's earlier calls for the stored bucket have
   * started. If a copy refuses it, the router tries another.
   * @throws `BUCKET_UNAVAILABLE`, `OUTCOME_UNKNOWN`, `OVERLOADED`, and the errors of the call
   */
  submit<R extends Reply>(caller: Caller, stored: BucketName, call: RoutedCall<R>): MaybePromise<R>;
  /** Returns the channel for this peer's own calls on a link. */
  openChannel(link: LinkId): MaybePromise<Channel>;
}

/** The part of `ConnectionOrder` that the stages of a call use. */
interface CallSequencer {
  run(
    operation: Operation,
    caller: FullCaller,
    args: readonly unknown[],
    options: Options,
  ): MaybePromise<Reply>;
}

/** The client or program that calls a handler. `S` names the services that the receiving code may use. */
export interface Caller<S extends ServiceName = never> extends ParseContext, WaitingCaller {
  readonly services: Pick<Services, S>;
  readonly router: Router;
  readonly auth: AuthContext;
  /** The caller's row in `clients`. Absent for a forwarded call, and for the peer's own calls. */
  readonly usage?: ClientUsage;
  /** Present only if the caller has a connection. */
  readonly watches?: Subscriptions;
  /** Present only for the connection of a library client. */
  readonly session?: CallerSession | undefined;
  /** Present only for the connection of a plain Socket.IO client. */
  readonly order?: CallSequencer | undefined;
  /** Cancels the call. Only calls to the embedded library have a signal. */
  readonly signal?: AbortSignal | undefined;
  /** If set, the reply of `get` may hold a value of at least this size as its stored bytes. */
  readonly minValueBytes?: number | undefined;
  /** The maximum size of a page of entries, in bytes. Defaults to `MAX_PAGE_BYTES`. */
  readonly maxPageBytes?: number;
  /**
   * Writes the ops as one commit. The write counts against the caller's limit on bytes in flight.
   * @throws `OVERLOADED`
   */
  write(bucket: string, ops: readonly RawWriteOp[], options?: Options): Promise<WriteResult[]>;
  /**
   * Runs a write that cannot use the `write` method. Like `write`, it counts `bytes` against the caller's
   * limit on bytes in flight.
   */
  trackWrite<T>(bytes: number, write: () => Promise<T>): Promise<T>;
  /** Returns the owner of the caller's ephemeral keys. Present only if the caller has a lasting connection. */
  getOwner?(): LocalOwner;
  /** Returns a signal that is aborted when the client can no longer receive the reply. */
  disconnectSignal?(): AbortSignal;
}

/** A caller as a transport builds it, with all services. */
export type FullCaller = Caller<ServiceName>;

export interface Operation<R = Reply> extends SpecWithTraits {
  /** Routes the call by the user's bucket name, and executes it. The options must be valid. */
  readonly run: (caller: Caller, args: readonly unknown[], options: Options) => MaybePromise<R>;
  /**
   * Parses the arguments and calls the handler. `options.bucket` must be a stored name that this peer serves.
   */
  readonly execute: Operation<R>['run'];
  /** Whether the resource belongs to one bucket, so that any holder of that bucket can execute the call. */
  readonly isRouted: boolean;
  /** Variants of this operation that use its `httpHandler`, or that return all pages as a `RowsReply`. */
  readonly httpVariant?: Operation | undefined;
  readonly ndjsonVariant?: Operation | undefined;
}
