/**
 * Wraps every call from the `Database` facade to its `Invoker`. The guard rejects calls after `close`,
 * handles the abort signal, and adds the bucket option. It turns every failure into a rejection with a
 * `RumeurError`.
 */
import type { AsyncStream } from '../contract/database.ts';
import type { Invoker, StreamItem, StreamSource } from '../contract/invoker.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { Reply } from '../contract/operation.ts';
import { invalidArgument, RumeurError, toRumeurError } from '../model/base/errors.ts';
import { getAbortSignal, unlessAborted } from '../plumbing/async/abort.ts';
import { createAsyncStream } from './async-stream.ts';
import type { AbortOption, BucketDefaults, StreamOptions, StreamStatus } from '../contract/types/options.ts';
import type {
  ArgsOf,
  ItemOf,
  LookupName,
  OperationName,
  OptionsOf,
  ReplyOf,
  SiblingsReplyOf,
  StreamName,
  ValueOf,
} from '../contract/operations/operation-map.ts';
import { OPERATION_TABLE } from '../contract/operations/operation-table.ts';
import type { Lifetime } from './lifetime.ts';
import { isRecord } from '../model/base/is-json.ts';
import { selectDefaults } from '../contract/operations/select-defaults.ts';
import { findPrefixAccess, listCallKeys } from '../contract/operations/call-keys.ts';
import { CallOrder, type KeyAccess } from '../contract/operations/call-order.ts';
import { type Method, RESERVED_OPTIONS, restateError } from './restate-error.ts';

/**
 * The arguments of a call. Pass a function instead of an array if building them can throw or is asynchronous.
 */
type Args<N extends OperationName> = ArgsOf<N> | (() => MaybePromise<ArgsOf<N>>);

/** A key in the options of a call that is a step of a composed call, such as `take`, and so must not wait for it. */
export const COMPOSED_STEP = Symbol();

export type CallOptions<N extends OperationName> = (OptionsOf<N> & AbortOption) | undefined;

export class CallGuard {
  readonly invoker: Invoker;
  readonly lifetime: Lifetime;
  readonly defaults: BucketDefaults | undefined;
  readonly #scope: { readonly bucket: string } | undefined;

  /** @param bucket the bucket to use for every call. Callers must then omit the `bucket` option. */
  constructor(invoker: Invoker, lifetime: Lifetime, bucket?: string, defaults?: BucketDefaults) {
    this.defaults = defaults;
    this.invoker = invoker;
    this.lifetime = lifetime;
    this.#scope = bucket === undefined ? undefined : { bucket };
  }

  /** The bucket of every call, if the guard is bound to one. */
  get bucket(): string | undefined {
    return this.#scope?.bucket;
  }

  /**
   * Runs an operation.
   * @param options the caller's options, not yet validated
   * @param toResult converts the reply; by default the result is its `value`
   * @param ownOptions further options that the facade sets
   */
  call<N extends OperationName>(
    name: N,
    args: Args<N>,
    options: CallOptions<N>,
    toResult?: undefined,
    ownOptions?: OptionsOf<N>,
  ): Promise<ValueOf<N, 'stored'>>;
  call<N extends OperationName, R>(
    name: N,
    args: Args<N>,
    options: CallOptions<N>,
    toResult: (reply: ReplyOf<N, 'stored'>) => MaybePromise<R>,
    ownOptions?: OptionsOf<N> & { siblings?: never },
  ): Promise<R>;
  call<N extends LookupName, R>(
    name: N,
    args: Args<N>,
    options: CallOptions<N>,
    toResult: (reply: SiblingsReplyOf<N, 'stored'>) => MaybePromise<R>,
    ownOptions: { siblings: true },
  ): Promise<R>;
  call(
    name: OperationName,
    args: Args<OperationName>,
    options: unknown,
    toResult = getValue,
    ownOptions?: object,
  ): Promise<unknown> {
    return this.run(options, (signal) => {
      const prepared = this.prepareOptions(options, ownOptions);
      const list = typeof args === 'function' ? args() : args;
      const reply =
        list instanceof Promise
          ? this.#invokeLater(name, list, prepared, signal)
          : this.#invoke(name, list, prepared, signal, options);
      return reply instanceof Promise ? reply.then(toResult, rethrow) : toResult(reply);
    });
  }

  /** A schema may validate the arguments asynchronously. */
  async #invokeLater(
    name: OperationName,
    args: Promise<ArgsOf<OperationName>>,
    options: unknown,
    signal?: AbortSignal,
  ): Promise<Reply> {
    const list = await args;
    signal?.throwIfAborted();
    this.lifetime.check();
    return this.#invoke(name, list, options, signal);
  }

  #invoke(
    name: OperationName,
    args: ArgsOf<OperationName>,
    options: unknown,
    signal?: AbortSignal,
    userOptions?: unknown,
  ): MaybePromise<Reply> {
    const traits = OPERATION_TABLE[name];
    const defaults = this.defaults && selectDefaults(traits, this.defaults);
    const allOptions =
      defaults && (options === undefined || isRecord(options)) ? { ...defaults, ...options } : options;
    const context = signal && { signal };
    const mayFollowComposed =
      this.lifetime.composedOrder?.size && !(COMPOSED_STEP in (Object(userOptions) as object));
    const reply = mayFollowComposed
      ? this.runInTurn(listCallKeys(name, args[0], options), findPrefixAccess(traits) ?? 'exclusive', () => {
          signal?.throwIfAborted();
          return this.invoker.call(name, args, allOptions, context);
        })
      : this.invoker.call(name, args, allOptions, context);
    if (!(reply instanceof Promise) || traits.isBlocking) return reply;
    // `close` does not wait for a call that its caller has aborted.
    this.lifetime.track(signal ? unlessAborted(signal, () => reply) : reply);
    return reply;
  }

  /**
   * Runs `start` after the earlier calls of its keys. The invoker orders the calls that have started, but cannot keep
   * them from coming between the steps of a composed call.
   * @param access `read` for a `take`, because consecutive takes overlap
   * @param isComposed whether the call holds its keys until it settles
   */
  runInTurn<T>(
    keys: readonly string[],
    access: KeyAccess,
    start: () => MaybePromise<T>,
    isComposed = false,
  ): Promise<T> {
    this.lifetime.composedOrder ??= new CallOrder();
    const order = this.lifetime.composedOrder;
    const ticket = order.enter(keys, access);
    const leave = (): void => order.leave(ticket);
    return new Promise((resolve) => {
      ticket.onFree = () => {
        const result = new Promise<T>((settle) => settle(start()));
        resolve(result);
        if (isComposed) result.then(leave, leave);
        else leave();
      };
      if (ticket.isFree) ticket.onFree();
    });
  }

  /** Runs `action` unless the database is closed or the signal in `options` is aborted. */
  run<R>(options: unknown, action: (signal?: AbortSignal) => MaybePromise<R>): Promise<R> {
    try {
      const signal = getAbortSignal(options);
      if (signal) return unlessAborted(signal, () => this.run(undefined, () => action(signal)));
      this.lifetime.check();
      return Promise.resolve(action());
    } catch (thrown) {
      return Promise.reject(restateError(toRumeurError(thrown)));
    }
  }

  /**
   * Starts a watch or a subscription immediately. When the database closes, the stream ends without an error.
   */
  stream<N extends StreamName, T>(
    name: N,
    args: ArgsOf<N>,
    options: (CallOptions<N> & StreamOptions) | undefined,
    toItem: (item: ItemOf<N, 'stored'>) => MaybePromise<T>,
    ownOptions?: OptionsOf<N>,
    method?: Method,
  ): AsyncStream<T> & { ready: Promise<void> } {
    let started: Promise<unknown> | undefined;
    const open = (): AsyncIterator<StreamItem, unknown> => {
      this.lifetime.check();
      const onStatus = options?.onStatus ?? ((status) => this.#warnOfGap(status));
      if (typeof onStatus !== 'function') {
        throw invalidArgument('option "onStatus" must be a function');
      }
      const sentOptions = options?.onStatus ? { ...options, onStatus: undefined } : options;
      const source = this.#openSource(name, args, this.prepareOptions(sentOptions, ownOptions), method);
      started = Promise.resolve(source.started).then(
        (error) => error && rethrow(restateError(error, method)),
      );
      const removeListener = this.lifetime.onClose(() => source.end());
      return {
        next: createItemReader(source, onStatus, method),
        return: async () => {
          removeListener();
          await source.return();
          return { done: true, value: undefined };
        },
      };
    };
    // Invokers pass the items on as they come off the wire. Here they get the type of their stream.
    const stream = createAsyncStream(open as () => AsyncIterator<ItemOf<N, 'stored'>>, options, toItem);
    // If the stream did not open, every read rejects with the reason.
    const ready = (started ?? stream.next()) as Promise<void>;
    // The first read reports the same error, so the caller need not await `ready`.
    ready.catch(() => undefined);
    return Object.assign(stream, { ready });
  }

  #openSource<N extends StreamName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown,
    method?: Method,
  ): StreamSource {
    try {
      return this.invoker.stream(name, args, options);
    } catch (error) {
      throw restateError(error, method);
    }
  }

  #warnOfGap(status: StreamStatus): void {
    if (status !== 'gap') return;
    const hint = 'pass onStatus to subscribe, and reload your state after a gap';
    this.lifetime.onWarning(
      new RumeurError('MESSAGES_LOST', 'a subscription may have missed messages', { hint }),
    );
  }

  /**
   * Returns the options to send with the operation, without `signal` and without undefined fields. Input that
   * is not an object is passed through unchanged, because the dispatcher will reject it during validation.
   */
  prepareOptions(userOptions: unknown, own?: object): unknown {
    if (userOptions === undefined) return own ? { ...this.#scope, ...own } : this.#scope;
    if (!isRecord(userOptions)) return userOptions;
    const options: Record<string, unknown> = this.#scope ? { bucket: this.#scope.bucket } : {};
    for (const name in userOptions) {
      if (userOptions[name] === undefined || name === 'signal') continue;
      if (RESERVED_OPTIONS.has(name) || name === '__proto__') {
        throw invalidArgument(`option "${name}" is not available in the library`);
      }
      if (name === 'bucket' && this.#scope) {
        throw invalidArgument(
          `option "bucket" is not allowed here: this object is bound to bucket '${this.#scope.bucket}'`,
        );
      }
      options[name] = copyList(userOptions[name]);
    }
    return Object.assign(options, own);
  }
}

type ItemResult = IteratorResult<StreamItem, unknown>;

/** Returns a function that reads the next item, and reports the statuses before it. */
function createItemReader(
  source: StreamSource,
  onStatus: NonNullable<StreamOptions['onStatus']>,
  method: Method | undefined,
): () => Promise<ItemResult> {
  const fail = (error: unknown): never => {
    throw restateError(error, method);
  };
  const skipStatus = (result: ItemResult): MaybePromise<ItemResult> => {
    if (result.done || !('status' in result.value)) return result;
    const { status, cause } = result.value;
    onStatus(status as StreamStatus, cause as RumeurError | undefined);
    return read();
  };
  const read = (): Promise<ItemResult> => source.next().then(skipStatus, fail);
  return read;
}

/** A call may start later, when its caller has changed a list such as `tags`. */
const copyList = (value: unknown): unknown => (Array.isArray(value) ? value.slice() : value);

/** Copies an item of a batch or a transaction, for the same reason. */
export function copyItem<T extends object>(item: T): T {
  if ('remove' in item) return { ...item, remove: copyList(item.remove) };
  return 'tags' in item ? { ...item, tags: copyList(item.tags) } : { ...item };
}

const getValue = ({ value }: Reply): unknown => value;

function rethrow(thrown: unknown): never {
  throw restateError(toRumeurError(thrown));
}
