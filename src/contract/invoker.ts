/**
 * The interface through which the `Database` facade runs operations. It has three implementations: the
 * dispatcher of an embedded peer, a Socket.IO connection, and the cluster client.
 *
 * Names, arguments, options and replies follow `OperationMap`. Values are passed as stored text
 * (`encodeValue`). A call to an embedded peer needs no other serialisation.
 */
import type { RumeurError } from '../model/base/errors.js';
import type { ValueLimits } from './json-validation.js';
import type { MaybePromise } from './maybe-promise.js';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from './operations/operation-map.js';

/** Determines how a remote invoker handles a call that gets no reply. */
export interface CallKind {
  /** True if the call modifies state. If its reply is lost, the outcome is unknown. */
  readonly isWrite: boolean;
  /**
   * True if the call has no timeout, because its duration depends on the amount of data or on other peers.
   */
  readonly isLong: boolean;
  /**
   * True if the call depends on the connection that carries it, for its order or for state at the peer. An
   * invoker with several connections sends all such calls over one of them, the *pinned connection*.
   */
  readonly isPinned?: boolean;
}

/** The payload of a `change` or `message` event, without its `id` field; or a `StreamStatus` in the field `status`. */
export type StreamItem = Readonly<Record<string, unknown>>;

export interface StreamSource extends AsyncIterator<StreamItem, unknown> {
  /** Present if the stream starts later than its call. It resolves to the error, if the start has failed. */
  readonly started?: Promise<RumeurError | undefined>;
  /** Ends the stream without an error. Buffered items can still be read. */
  end(): void;
}

/** The explicit session of a call. */
export interface CallSession {
  /** The same object for all calls of the session. */
  readonly owner: object;
  /**
   * Returns the current value of the option `session`. An invoker that holds a call back until earlier calls
   * have settled must send this value, so that the call depends on their results.
   */
  getToken(): string;
}

export interface Invoker {
  /** The peer's limits for keys and values. */
  readonly limits: ValueLimits;
  /** Replaces `decodeValue` for the result of a `get`. An embedded peer uses its value cache for that. */
  readonly decode?: (text: string) => unknown;
  /**
   * Runs an operation. It may return or throw synchronously.
   * @param options as the user passed them. The peer validates them.
   * @param session set for the calls of an explicit session
   */
  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown,
    kind: CallKind,
    signal?: AbortSignal,
    session?: CallSession,
  ): MaybePromise<ReplyOf<N, 'stored'>>;
  /**
   * Starts a watch or a subscription. The stream includes the effects of every call that is made after this
   * one. May throw synchronously.
   */
  stream(name: StreamName, args: ArgsOf<StreamName>, options: unknown): StreamSource;
  /**
   * Registers a listener that runs each time a new pinned connection replaces a lost one. While a listener is
   * registered, the invoker reconnects without waiting for a call. An embedded peer has no such method.
   * @returns a function that removes the listener
   */
  onPinnedReconnect?(listener: () => void): () => void;
  close(): Promise<void>;
}
