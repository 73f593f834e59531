/**
 * Operation definitions. Each feature lists its definitions in its `operations.ts`. The library, the
 * Socket.IO events, the HTTP routes, OpenAPI, AsyncAPI and the reference docs derive from them.
 */
import type { ZodType } from 'zod';
import { toQualifiedName } from '../model/placement/stored-names.ts';
import { DEFAULT_PAGE_ROWS } from '../contract/limits.ts';
import {
  accessesKeys,
  accessesLeader,
  type OperationSpec,
  type Reply,
  type Schemas,
} from '../contract/operation.ts';
import { getBucket, type Options } from '../contract/shared-options.ts';
import type { Argument, InferOptions, OptionSet } from '../contract/parameter-builders.ts';
import { executeCall, type Implementation, startCall } from './call-stages.ts';
import type { ServiceName } from './services.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { OptionalFields } from '../contract/shared-arguments.ts';
import type {
  ArgsOf,
  LookupName,
  OperationName,
  OptionsOf,
  ReplyOf,
  SiblingsReplyOf,
} from '../contract/operations/operation-map.ts';
import { findTraits, type SpecWithTraits } from '../contract/operations/operation-table.ts';
import type { Caller, CallRouter, FullCaller, Operation } from './caller.ts';

export type * from './caller.ts';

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
  /** Replaces `routeByKey` for this operation. */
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

/** Like `defineOperation`, but also accepts an operation that is not in `OperationMap`. */
export function buildOperation<
  const A extends readonly Argument[] = readonly [],
  O extends OptionSet = NoOptions,
  R extends Reply = Reply,
  S extends ServiceName = never,
>({ handler, httpHandler, streamsPages, route, ...definition }: Definition<A, O, R, S>): Operation<R> {
  const spec: SpecWithTraits = { args: [], options: {}, traits: findTraits(definition.name), ...definition };
  const needsLeader = accessesLeader(spec);
  const usesKeys = accessesKeys(spec);
  const hasBucket = needsLeader || usesKeys || spec.resource === 'rangeContent';
  const isRouted = hasBucket && !spec.isLocal;
  const bind = (handle: Handler<A, O, R, S>): Operation<R> => {
    // The parsed arguments have the types that the definition declares.
    const handleParsed = handle as unknown as Operation<R>['run'];
    const implementation: Implementation<R> = {
      spec,
      isRouted,
      needsLeader,
      usesKeys,
      route,
      handler: handleParsed,
    };
    // One operation may run another that uses other services. That is safe, because every caller derives from
    // `Dispatcher.defaultCaller`, and only its type is narrowed.
    const operation: Operation<R> = {
      ...spec,
      isRouted,
      execute: (caller, args, options) => executeCall(implementation, caller as FullCaller, args, options),
      run(caller, args, requested) {
        const options = (caller as FullCaller).services.configuredDefaults.apply(spec.traits, requested);
        return startCall(implementation, operation, caller as FullCaller, args, options);
      },
    };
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
  const { placement } = (caller as FullCaller).services;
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
