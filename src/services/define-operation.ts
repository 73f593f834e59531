/**
 * Operation definitions. Each feature lists its definitions in its `operations.ts`. The library, the
 * Socket.IO events, the HTTP routes, OpenAPI, AsyncAPI and the reference docs derive from them.
 */
import type { ZodType } from 'zod';
import type { RumeurError } from '../model/base/errors.js';
import type { BucketName } from '../model/base/ids.js';
import { toQualifiedName } from '../model/placement/stored-names.js';
import { DEFAULT_PAGE_ROWS } from '../contract/limits.js';
import type { Access, Grant, Keys } from '../model/security/grant.js';
import type { Identity } from '../contract/schemas/lock-and-admin-replies.js';
import {
  accessesKeys,
  accessesLeader,
  type OperationSpec,
  type Reply,
  type Schemas,
} from '../contract/operation.js';
import { getBucket, type Options } from '../contract/shared-options.js';
import type { Argument, InferOptions, OptionSet, ParseContext } from '../contract/parameter-builders.js';
import type { CallerQuota } from './auth/caller-quota.js';
import type { LocalOwner } from './ephemeral/local-owner.js';
import type { CallerSession } from './sessions/session-request.js';
import type { ServiceName, Services } from './services.js';
import type { MaybePromise } from '../contract/maybe-promise.js';
import type { RawWriteOp } from '../model/write-op.js';
import type { WriteResult } from '../contract/types/rows.js';
import type { OptionalFields } from '../contract/shared-arguments.js';
import type {
  ArgsOf,
  LookupName,
  OperationName,
  OptionsOf,
  ReplyOf,
  SiblingsReplyOf,
} from '../contract/operations/operation-map.js';

/** The identity of a caller, and its permissions and quotas. */
export interface AuthContext {
  readonly identity: Identity;
  /**
   * The id used to track the caller's usage of shared resources. It is the token id, the id of a JWT's
   * subject, or one common id for all anonymous clients. Absent if the caller has no limits.
   */
  readonly callerId?: string | undefined;
  /** Present only for a JWT: its write grants, under each of which it may store a limited amount. */
  readonly subjectGrants?: readonly Grant[] | undefined;
  /** Lets a transport delay a call that the quota would refuse. Absent if the caller has no limits. */
  readonly quota?: Pick<CallerQuota, 'mayStart' | 'getDelayMs'> | undefined;
  /** Returns whether the caller has this access. All permission checks go through this method. */
  isAllowed(access: Access, bucket: string, keys: Keys): boolean;
  /** Counts one request against the rate limit. @throws `RATE_LIMITED` */
  countRequest(): void;
  /** Authorizes, runs and audits an operation. @throws `UNAUTHENTICATED`, `FORBIDDEN`, `RATE_LIMITED` */
  perform(
    operation: Operation,
    caller: Caller<'consensus'>,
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
  /** @param since the cursor from a holder, if this peer does not serve the bucket */
  start(bucket: string, prefix: string, raw: boolean, since?: string): string;
  follow(bucket: string, prefix: string, since: string, raw: boolean): string;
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
  /** Shortens the wait for a holder. */
  readonly timeoutMs?: number | undefined;
  /** Returns the size of the call in bytes. */
  measure?(): number;
  runLocal(): MaybePromise<R>;
  runRemote(channel: Channel): Promise<R>;
}

/** The services that every route may use. */
type RoutingService = 'engine' | 'placement' | 'sessions';

/** Sends a call to the shards that it concerns, and combines their replies. */
export type CallRouter<R> = (
  operation: Operation<R>,
  caller: Caller<RoutingService>,
  args: readonly unknown[],
  options: Options,
  bucket: string,
) => MaybePromise<R>;

/** Routes calls to a copy that serves their bucket. See docs/internals/placement.md. */
export interface Router {
  /** Runs an authorized call. @param bucket the user's name of a bucket that is not plain */
  readonly route: <R extends Reply>(...call: Parameters<CallRouter<R>>) => MaybePromise<R>;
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
}

/** The client or program that calls a handler. `S` names the services that the receiving code may use. */
export interface Caller<S extends ServiceName = never> extends ParseContext {
  readonly services: Pick<Services, S>;
  readonly router: Router;
  readonly auth: AuthContext;
  /** Present only if the caller has a connection. */
  readonly watches?: Subscriptions;
  /** Present only for the connection of a library client. */
  readonly session?: CallerSession | undefined;
  /** Cancels the call. Only calls to the embedded library have a signal. */
  readonly signal?: AbortSignal | undefined;
  /** Whether the reply of `get` may hold a large value as its stored bytes. */
  readonly attachesValues?: boolean;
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

/**
 * One operation may run another that uses other services. That is safe, because every caller derives from
 * `Dispatcher.defaultCaller`, and only its type is narrowed.
 */
const widen = (caller: Caller): FullCaller => caller as FullCaller;

export interface Operation<R = Reply> extends OperationSpec {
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

/** The type that an argument has after parsing. */
type Parsed<A> = A extends Argument<infer T> ? T : never;

/** Turns a tuple of argument definitions into the tuple of their parsed values. */
type ParsedArguments<A extends readonly Argument[]> = { readonly [I in keyof A]: Parsed<A[I]> };

/** Implements an operation. See `Definition` for the type parameters. */
type Handler<A extends readonly Argument[], O extends OptionSet, R, S extends ServiceName> = (
  caller: Caller<NoInfer<S>>,
  args: ParsedArguments<A>,
  options: InferOptions<O>,
) => MaybePromise<R>;

/** A read of one key has a second form of reply, for the option `siblings`. */
export type HandlerReply<N extends OperationName> = N extends LookupName
  ? ReplyOf<N> | SiblingsReplyOf<N>
  : ReplyOf<N>;

/*
 * The types from here to `CheckedDefinition` are compile-time checks of a definition against `OperationMap`.
 * The type of the definition is intersected with the result of each check.
 */

/** The result of a check that passes. An intersection with `unknown` changes nothing. */
type Pass = unknown;

/** The result of a check that fails. No definition has this field, so the compiler reports `Message`. */
interface Fail<Message> {
  readonly mismatch: Message;
}

/** Passes if each of the two types is assignable to the other. */
type RequireEqual<A, B, Message> = [A, B] extends [B, A] ? Pass : Fail<Message>;

/** A list may be parsed into another type. Any other argument keeps its type, or gets a narrower one. */
type ArgumentFor<Value> = [Value] extends [readonly unknown[]] ? Argument : Argument<Value | undefined>;

/** Turns a tuple of argument values into the tuple of the definitions that parse them. */
type ArgumentsFor<Args> = { readonly [I in keyof Args]: ArgumentFor<Args[I]> };

/** The fields that all variants of a union have. A schema may describe a union as one object. */
type CommonFields<Union> = Pick<Union, keyof Union>;

/** An object with the same field names, whose values may have any type. */
type WithAnyValues<Fields> = { [K in keyof Fields]: unknown };

/** Only the field names of an object are checked. The brackets test a union as a whole. */
type ShapeOf<Value> = [Value] extends [object] ? WithAnyValues<CommonFields<Value>> : unknown;

type ReplyValue<N extends OperationName> = HandlerReply<N>['value'];

/** The schema of a reply must have the fields that the map requires. */
type OutputFor<N extends OperationName> = ZodType<{ value: ShapeOf<ReplyValue<N>> }>;

/** The option set of a definition that declares no options: an object without keys. */
type NoOptions = Readonly<Record<string, never>>;

/** The value of each declared option, by name. All are made required, to compare them with `ExpectedOptions`. */
type OptionValues<O extends OptionSet> = Required<OptionalFields<InferOptions<O>>>;

/** The options that a definition declares. "No options" becomes `object`, which has no fields to compare. */
type DeclaredOptions<O extends OptionSet> = O extends NoOptions ? object : OptionValues<O>;

/** No definition declares `session`, because the dispatcher accepts it for every operation. */
type ExpectedOptions<N extends OperationName> = Required<Omit<OptionsOf<N>, 'session'>>;

type MatchesOptions<N extends OperationName, O extends OptionSet> = RequireEqual<
  DeclaredOptions<O>,
  ExpectedOptions<N>,
  'the options differ from OperationMap'
>;

type MatchesArgumentCount<N extends OperationName, A extends readonly Argument[]> = RequireEqual<
  A['length'],
  ArgsOf<N>['length'],
  'the arguments differ from OperationMap'
>;

/** The name alone selects the entry of the map. `NoInfer` makes the compiler only check the other fields. */
interface MatchesTypes<N extends OperationName> {
  readonly name: N;
  readonly args?: NoInfer<ArgumentsFor<ArgsOf<N>>>;
  readonly output: (shared: Schemas) => NoInfer<OutputFor<N>>;
}

/** Ties a definition to its entry in `OperationMap`. */
type MatchesMap<
  N extends OperationName,
  A extends readonly Argument[],
  O extends OptionSet,
> = MatchesTypes<N> & MatchesArgumentCount<N, A> & MatchesOptions<N, O>;

/** A definition of the operation named `N` that matches its entry in `OperationMap`. */
type CheckedDefinition<
  N extends OperationName,
  A extends readonly Argument[],
  O extends OptionSet,
  S extends ServiceName,
> = Definition<A, O, HandlerReply<NoInfer<N>>, S> & MatchesMap<N, A, O>;

type Scan = Operation<Reply<readonly unknown[]>>;

/** The reply of an `ndjsonVariant`: pages of rows. */
export interface RowsReply {
  readonly value: AsyncIterable<readonly unknown[]>;
}

/**
 * Describes an operation and its handler. The compiler infers the type parameters from the definition.
 * @typeParam A the argument definitions, in order
 * @typeParam O the option definitions, by name
 * @typeParam R the reply
 * @typeParam S the names of the services that the handler uses
 */
export interface Definition<
  A extends readonly Argument[],
  O extends OptionSet,
  R,
  S extends ServiceName,
> extends Omit<OperationSpec, 'args' | 'options'> {
  readonly args?: A;
  readonly options?: O;
  /** The services that the handler receives. The compiler rejects the use of any other. */
  readonly uses?: readonly S[];
  /** Receives the parsed arguments and validated options. A read should return synchronously when it can. */
  readonly handler: Handler<A, O, R, S>;
  /** Used instead of `handler` for HTTP requests. */
  readonly httpHandler?: Handler<A, O, R, S>;
  /** Set for a scan whose pages an HTTP client can request as one NDJSON stream. Its reply must be a list. */
  readonly streamsPages?: R extends Reply<readonly unknown[]> ? true : never;
  /** Replaces `Router.route` for this operation. */
  readonly route?: CallRouter<R>;
}

/**
 * Builds an operation from its definition. Add the result to the feature's list, which `OPERATIONS` includes.
 * The definition must match its entry in `OperationMap`.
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
 * Any other handler receives the user's name, and must resolve it with the placement service.
 */
export function defineOperation<
  Name extends OperationName,
  const Args extends readonly Argument[] = readonly [],
  OptionDefinitions extends OptionSet = NoOptions,
  UsedService extends ServiceName = never,
>(definition: CheckedDefinition<Name, Args, OptionDefinitions, UsedService>): Operation {
  return buildOperation<Args, OptionDefinitions, HandlerReply<Name>, UsedService>(definition);
}

const findLeaderBucket = (consensus: Services['consensus'], { bucket }: Options): string | undefined =>
  bucket ?? consensus.findDefaultName();

/** Every call runs this. A callback for `map` would be allocated each time. */
function parseArguments(
  { args }: OperationSpec,
  rawArgs: readonly unknown[],
  caller: Caller,
  options: Options,
): unknown[] {
  const parsed = new Array<unknown>(args.length);
  for (let i = 0; i < args.length; i++) parsed[i] = args[i]?.parse(rawArgs[i], caller, options);
  return parsed;
}

/** Like `defineOperation`, but also accepts an operation that is not in `OperationMap`. */
export function buildOperation<
  const A extends readonly Argument[] = readonly [],
  O extends OptionSet = NoOptions,
  R extends Reply = Reply,
  S extends ServiceName = never,
>({ handler, httpHandler, streamsPages, route, ...definition }: Definition<A, O, R, S>): Operation<R> {
  const spec: OperationSpec = { args: [], options: {}, ...definition };
  const needsLeader = accessesLeader(spec);
  const usesKeys = accessesKeys(spec);
  const hasBucket = needsLeader || usesKeys || spec.resource === 'rangeContent';
  const isRouted = hasBucket && !spec.isLocal;
  const bind = (handle: Handler<A, O, R, S>): Operation<R> => {
    // The values that `execute` passes have the types that the definition declares.
    const handleParsed = handle as unknown as Operation<R>['run'];
    const handleForSubject: Operation<R>['run'] = (caller, args, options) => {
      const { auth, services } = widen(caller);
      const call = { auth, operation: spec, args, options };
      return services.subjectStorage.run(call, () => handleParsed(caller, args, options));
    };
    const execute: Operation<R>['run'] = (caller, rawArgs, options) => {
      const args = parseArguments(spec, rawArgs, caller, options);
      const runHandler = caller.auth.subjectGrants && usesKeys ? handleForSubject : handleParsed;
      const usesSession = options.session !== undefined && accessesKeys(spec);
      if (!usesSession) return runHandler(caller, args, options);
      const { sessions } = widen(caller).services;
      return sessions.run(spec, caller, args, options, runHandler);
    };
    const run: Operation<R>['run'] = (narrowCaller, rawArgs, options) => {
      const caller = widen(narrowCaller);
      const { placement, consensus } = caller.services;
      const bucket = needsLeader ? findLeaderBucket(consensus, options) : getBucket(options);
      // The handler reports that there is no default leader bucket.
      if (bucket === undefined) return execute(caller, rawArgs, options);
      if (placement.isPlain(bucket)) return execute(caller, rawArgs, options);
      if (route) return route(operation, caller, rawArgs, options, bucket);
      return caller.router.route(operation, caller, rawArgs, options, bucket);
    };
    const operation: Operation<R> = { ...spec, isRouted, execute, run: isRouted ? run : execute };
    return operation;
  };
  const main = bind(handler);
  const runAll: Operation['run'] = (caller, _args, options) => readAllPages(main as Scan, caller, options);
  const httpVariant = httpHandler ? bind(httpHandler) : undefined;
  const ndjsonVariant = streamsPages ? { ...main, run: runAll } : undefined;
  return { ...main, httpVariant, ndjsonVariant };
}

/**
 * The page size of a streamed scan, in bytes. It is small because a page stays in memory until the client
 * reads it, which the client may never do.
 */
const MAX_STREAM_PAGE_BYTES = 2 ** 16;

/**
 * Streams all pages of a scan. The first page is read before the promise resolves, so that an invalid request
 * fails before the response starts.
 */
async function readAllPages(scan: Scan, caller: Caller, requested: Options): Promise<Reply & RowsReply> {
  const { placement } = widen(caller).services;
  const name = getBucket(requested);
  // The qualified name keeps the scan from continuing in a new bucket of the same name.
  const bucket = placement.isPlain(name) ? name : toQualifiedName(placement.resolve(name));
  const reader = { ...caller, maxPageBytes: MAX_STREAM_PAGE_BYTES };
  let remaining = requested.limit ?? Infinity;
  const read = (options: Options) =>
    scan.run(reader, [], { ...options, bucket, limit: Math.min(DEFAULT_PAGE_ROWS, remaining) });
  const first = await read(requested);
  const session = first.session ?? requested.session;
  // Only the first page waits for a read barrier. A later page may come from another holder.
  const consistency = requested.consistency === undefined ? undefined : 'stale';
  const range = { ...requested, consistency, session } as unknown as Options;
  async function* pages(): RowsReply['value'] {
    let page = first;
    for (;;) {
      const rows = page.value;
      remaining -= rows.length;
      if (rows.length > 0) yield rows;
      if (page.after === undefined || remaining <= 0) return;
      page = await read({ ...range, after: page.after });
    }
  }
  if (session === undefined) return { value: pages() };
  // The token precedes the rows in the response, so it covers only the state at the first page.
  return { value: pages(), session };
}
