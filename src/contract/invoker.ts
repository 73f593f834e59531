/**
 * The interface through which the `Database` facade runs operations. It has two implementations: the
 * dispatcher of an embedded peer, and the remote client.
 *
 * Names, arguments, options and replies follow `OperationMap`. Values are passed as stored text
 * (`encodeValue`), and those of `get` and `set` may be bytes (`StoredValue`). A call to an embedded peer needs
 * no other serialisation.
 */
import type { RumeurError } from '../model/base/errors.ts';
import type { ValueLimits } from './json-validation.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from './operations/operation-map.ts';
import type { CacheStats } from './types/cache.ts';

/** What an invoker knows about a call besides its arguments and the caller's options. */
export interface CallContext {
  readonly signal?: AbortSignal | undefined;
  readonly session?: CallSession | undefined;
  /**
   * Set if the call writes an ephemeral key, which belongs to a connection. A remote invoker sends these calls
   * and all messages over one connection, the *pinned connection*.
   */
  readonly isPinned?: true;
}

/**
 * The payload of a `change` or `message` event, without its `id` field; or a `StreamStatus` in the field `status`.
 * Several streams may share one item, so the application must receive a copy.
 */
export type StreamItem = Readonly<Record<string, unknown>>;

export interface StreamSource extends AsyncIterator<StreamItem, unknown> {
  /** Present if the stream starts later than its call. It resolves to the error, if the start has failed. */
  readonly started?: Promise<RumeurError | undefined>;
  return(): Promise<IteratorResult<StreamItem, unknown>>;
  /** Ends the stream without an error. Buffered items can still be read. */
  end(): void;
}

/** The explicit session of a call. */
interface CallSession {
  /** The same object for all calls of the session. */
  readonly owner: object;
  /**
   * Returns the current token of the session. An invoker that holds a call back until earlier calls
   * have settled must send this value, so that the call depends on their results.
   */
  getToken(): string;
}

export interface Invoker {
  /** The peer's limits for keys and values. */
  readonly limits: ValueLimits;
  /** Replaces `decodeValue` for the result of a `get`. An embedded peer uses its value cache for that. */
  readonly decode?: (text: string) => unknown;
  /** Present for an embedded peer, whose application can read a view before any feed has noticed a stall. */
  readonly stalls?: {
    /** Whether the peer has stalled, and has not caught up yet. */
    readonly isRecovering: boolean;
    /** @returns a function that removes the listener */
    onCaughtUp(listener: () => void): () => void;
  };
  /** Present if the client has a cache. */
  readonly cacheStats?: (() => CacheStats[]) | undefined;
  /**
   * Runs an operation. It may return or throw synchronously.
   * @param options as the user passed them. The peer validates them.
   */
  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown,
    context?: CallContext,
  ): MaybePromise<ReplyOf<N, 'stored'>>;
  /**
   * Starts a watch or a subscription. The stream includes the effects of every call that is made after this
   * one. May throw synchronously.
   */
  stream(name: StreamName, args: ArgsOf<StreamName>, options: unknown, sessionToken?: string): StreamSource;
  /**
   * Registers a listener that runs each time a new pinned connection replaces a lost one. An embedded peer
   * has no such method.
   * @returns a function that removes the listener
   */
  onPinnedReconnect?(listener: () => void): () => void;
  /** @param pendingCalls resolves when the calls that must finish first have settled. Absent if there are none. */
  close(pendingCalls?: Promise<void>): Promise<void>;
}
