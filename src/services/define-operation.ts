/**
 * Operation definitions. Each feature lists its definitions in its `operations.ts`. The library, the
 * Socket.IO events, the HTTP routes, OpenAPI, AsyncAPI and the reference docs derive from them.
 */
import type { RumeurError } from '../model/base/errors.js';
import type { Access, Keys } from '../model/security/grant.js';
import type { Identity } from '../contract/schemas/lock-and-admin-replies.js';
import { accessesKeys, accessesLeader, type OperationSpec, type Reply } from '../contract/operation.js';
import { getBucket, type Options } from '../contract/shared-options.js';
import type { Argument, InferOptions, OptionSet, ParseContext } from '../contract/parameter-builders.js';
import type { LocalOwner } from './ephemeral/local-owner.js';
import type { Services } from './services.js';
import type { MaybePromise } from '../contract/maybe-promise.js';
import type { WriteOp } from '../model/write-op.js';
import type { WriteResult } from '../contract/types/rows.js';

/** The identity of a caller, and its permissions and quotas. */
export interface AuthContext {
  readonly identity: Identity;
  /**
   * The id used to track the caller's usage of shared resources. It is the token id, or one common id for all
   * anonymous clients. Absent if the caller has no limits.
   */
  readonly callerId?: string | undefined;
  /** Returns whether the caller has this access. All permission checks go through this method. */
  isAllowed(access: Access, bucket: string, keys: Keys): boolean;
  /** Counts one request against the rate limit. @throws `RATE_LIMITED` */
  countRequest(): void;
  /** Authorizes, runs and audits an operation. @throws `UNAUTHENTICATED`, `FORBIDDEN`, `RATE_LIMITED` */
  perform(
    operation: Operation,
    caller: Caller,
    args: readonly unknown[],
    options: Options,
  ): MaybePromise<Reply>;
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
  start(bucket: string, prefix: string, raw: boolean): string;
  follow(bucket: string, prefix: string, since: string, raw: boolean): string;
  subscribe(pattern: string, raw: boolean): string;
  /** Stops a watch or subscription, and returns whether its id existed. */
  stop(id: string): boolean;
}

/** The client or program that calls a handler. */
export interface Caller extends ParseContext {
  readonly service: Services;
  readonly auth: AuthContext;
  /** Present only if the caller has a connection. */
  readonly watches?: Subscriptions;
  /** Cancels the call. Only calls to the embedded library have a signal. */
  readonly signal?: AbortSignal | undefined;
  /** The maximum size of a page of entries, in bytes. Defaults to `MAX_PAGE_BYTES`. */
  readonly maxPageBytes?: number;
  /**
   * Writes the ops as one commit. The write counts against the caller's limit on bytes in flight.
   * @throws `OVERLOADED`
   */
  write(bucket: string, ops: readonly WriteOp[], options?: Options): Promise<WriteResult[]>;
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

export interface Operation extends OperationSpec {
  /** Routes the call by the user's bucket name, and executes it. The options must be valid. */
  readonly run: (caller: Caller, args: readonly unknown[], options: Options) => MaybePromise<Reply>;
  /** Parses the arguments and calls the handler. `options.bucket` must be a stored name that this peer serves. */
  readonly execute: Operation['run'];
  /** Variants of this operation that use its `httpHandler` or its `ndjsonHandler`. */
  readonly httpVariant?: Operation;
  readonly ndjsonVariant?: Operation;
}

type Handler<A extends readonly Argument[], O extends OptionSet, R = Reply> = (
  caller: Caller,
  args: { readonly [I in keyof A]: A[I] extends Argument<infer T> ? T : never },
  options: InferOptions<O>,
) => MaybePromise<R>;

type UntypedHandler = (caller: Caller, args: readonly unknown[], options: object) => MaybePromise<Reply>;

/** The reply of an `ndjsonHandler`: pages of rows. */
export interface RowsReply {
  readonly value: AsyncIterable<readonly unknown[]>;
}

interface Definition<A extends readonly Argument[], O extends OptionSet> extends Omit<
  OperationSpec,
  'args' | 'options'
> {
  readonly args?: A;
  readonly options?: O;
  /** Receives the parsed arguments and validated options. A read should return synchronously when it can. */
  readonly handler: Handler<A, O>;
  /** Used instead of `handler` for HTTP requests. */
  readonly httpHandler?: Handler<A, O>;
  /** Replaces `handler` for an HTTP request that accepts NDJSON. */
  readonly ndjsonHandler?: Handler<A, O, RowsReply>;
}

/**
 * Builds an operation from its definition. Add the result to the feature's list, which `OPERATIONS` includes.
 *
 * The definition must declare every argument and option, because the dispatcher rejects undeclared options.
 * It must set `access` and `resource` to cover all data that the handler touches, because the authorizer
 * checks only those. `resource` usually applies to the first argument. `output` feeds the API descriptions
 * and is not checked at run time.
 *
 * The handler runs after validation and authorization. It returns a `Reply` or a promise of one, and reports
 * failures as a `RumeurError`. It must write client data through `caller.write` or `caller.trackWrite`, so
 * that the limit on bytes in flight applies. It must decode stored values with `caller.codec`.
 *
 * If the resource belongs to one bucket, `options.bucket` is the stored name of a copy that this peer serves.
 * Any other handler receives the user's name, and must resolve it with `service.placement`.
 */
export function defineOperation<
  const A extends readonly Argument[] = readonly [],
  O extends OptionSet = Readonly<Record<string, never>>,
>({ handler, httpHandler, ndjsonHandler, ...definition }: Definition<A, O>): Operation {
  const spec: OperationSpec = { args: [], options: {}, ...definition };
  const needsLeader = accessesLeader(spec);
  const isRouted = !spec.isLocal && (needsLeader || accessesKeys(spec) || spec.resource === 'rangeContent');
  const bind = (handle: Handler<A, O>): Operation => {
    const execute: Operation['run'] = (caller, given, options) => {
      const args = spec.args.map((argument, i) => argument.parse(given[i], caller, options));
      return options.session === undefined || !accessesKeys(spec)
        ? handle(caller, args as Parameters<typeof handle>[1], options as InferOptions<O>)
        : caller.service.sessions.run(spec, caller, args, options, handle as unknown as UntypedHandler);
    };
    const route: Operation['run'] = (caller, given, options) => {
      const { placement, consensus } = caller.service;
      const bucket = needsLeader ? (options.bucket ?? consensus.findDefaultName()) : getBucket(options);
      return bucket === undefined || placement.isPlain(bucket)
        ? execute(caller, given, options)
        : execute(caller, given, { ...options, bucket: placement.resolveLocal(bucket) });
    };
    const operation: Operation = { ...spec, execute, run: isRouted ? route : execute };
    return operation;
  };
  return {
    ...bind(handler),
    ...(httpHandler && { httpVariant: bind(httpHandler) }),
    ...(ndjsonHandler && { ndjsonVariant: bind(ndjsonHandler) }),
  };
}
