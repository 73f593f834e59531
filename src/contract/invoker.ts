/**
 * The seam between the `Database` facade and its two implementations: the dispatcher of an embedded peer, and
 * a Socket.IO connection.
 *
 * Names, arguments, options and replies are those of the operation definitions. Values cross the seam as
 * stored text (`encodeValue`), so an embedded call serialises nothing else.
 */
import type { ValueLimits } from './json.js';
import type { MaybePromise } from './maybe-promise.js';
import type { Reply } from './operation.js';

/** What a remote invoker must know about a call that gets no reply. */
export interface CallKind {
  /** The call changes something, so without a reply its outcome is unknown. */
  readonly isWrite: boolean;
  /** Its duration depends on the amount of data or on other peers, so it has no time limit. */
  readonly isLong: boolean;
}

/** A change or a message, as in the events `change` and `message`, without `id`. */
export type StreamItem = Readonly<Record<string, unknown>>;

export interface StreamSource extends AsyncIterator<StreamItem, unknown> {
  /** Ends the stream without an error. Buffered items can still be read. */
  end(): void;
}

export interface Invoker {
  /** The peer's limits for keys and values. */
  readonly limits: ValueLimits;
  /** Runs an operation. It may return or throw synchronously. */
  call(
    name: string,
    args: readonly unknown[],
    options: unknown,
    kind: CallKind,
    signal?: AbortSignal,
  ): MaybePromise<Reply>;
  /** Starts a watch or a subscription. It is active for every later call. It may throw synchronously. */
  stream(name: 'watch' | 'subscribe', args: readonly unknown[], options: unknown): StreamSource;
  close(): Promise<void>;
}
