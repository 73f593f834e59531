import type { Link } from '../../protocol/link-state.ts';
import type { PeerMessage } from '../../protocol/messages.ts';
import type { ReplicaEvent, ReplicaEventOf } from './component-events.ts';
import type { ReplicaInput, RequestOutcome } from './inputs-and-effects.ts';
import type { Turn } from './turn.ts';
import { RumeurError } from '../../model/base/errors.ts';

/**
 * Handles a received message.
 * @param size the encoded size in bytes
 * @throws MalformedMessage to close the link. The replica keeps running, so the state must be consistent then.
 */
type MessageHandler<T extends PeerMessage['type']> = (
  turn: Turn,
  link: Link,
  message: Extract<PeerMessage, { type: T }>,
  size: number,
) => void;

/** Handlers by message type. Several components may handle the same type. */
export type MessageHandlers = { readonly [T in PeerMessage['type']]?: MessageHandler<T> };
type InputHandler<T> = (turn: Turn, input: T) => void;

/** Handlers by input kind. Each one receives the `ReplicaInput` of its kind. */
export type InputHandlers = {
  readonly [K in ReplicaInput['kind']]?: InputHandler<Extract<ReplicaInput, { kind: K }>>;
};
/** Listeners by event kind. Each one receives the `ReplicaEvent` of its kind. */
export type EventListeners = {
  readonly [K in ReplicaEvent['kind']]?: (turn: Turn, event: ReplicaEventOf<K>) => void;
};

/**
 * One mechanism of the replica, such as broadcast or repair. Components communicate through the shared
 * `ReplicaCore` and through events (`turn.emit`), and never call each other directly. The exceptions are
 * `Flood`, the broadcast strategy and queries such as `isSuspect`, which a component gets in its constructor.
 *
 * The handling of one `ReplicaInput` is called a *turn*. In each turn, the replica calls `begin`, then the
 * matching `handlers`, `inputs` or `wake`, then `end`, and finally `nextWakeAt`. Each phase calls the
 * components in registration order, and skips those that have nothing to do (see `ComponentHost`).
 *
 * A component must:
 * - be synchronous and deterministic. It does no I/O and sets no timers. It gets the time from the `Turn` and
 *   random numbers from `core.random`.
 * - store every change and send every message through the `Turn`, and not keep a reference to the `Turn`.
 * - not scan `core.view` once `turn.hasWritten` is true, because the store does not have those writes yet.
 * - call `turn.requestFlush` and wait for the `flushed` input before it reports anything as durable.
 *
 * A `MalformedMessage` closes the link of the message. Any other exception may leave the state half changed,
 * so it propagates out of `Replica.handle`. The effects of that turn are never performed, and the supervisor
 * builds a new replica from the store.
 */
export interface Component {
  /** The label under which the component's wake-ups are counted. */
  readonly name: string;
  readonly handlers?: MessageHandlers;
  readonly inputs?: InputHandlers;
  readonly on?: EventListeners;
  /**
   * Whether the component has work in progress that depends on the state of other components, such as a
   * transfer that waits for a link to drain. It then takes part in every turn. Default: false.
   */
  readonly isBusy?: boolean;
  /** Runs at the start of the first turn, and of each turn while `isBusy` is true. */
  begin?(turn: Turn): void;
  /** Runs at the end of a turn in which the component takes part, when all changes of that turn are known. */
  end?(turn: Turn): void;
  /**
   * Performs the work that is due. It is called on every wake-up of the replica, including wake-ups that
   * another component scheduled.
   */
  wake?(turn: Turn): void;
  /** Returns the monotonic time at which the component next needs `wake`, or `Infinity` for never. */
  nextWakeAt?(now: number): number;
}

const DONE: RequestOutcome = { kind: 'done' };

/**
 * Wraps the handler of a `ReplicaInput` so that the request gets a reply: `done` on success, or the
 * `RumeurError` that the handler throws.
 */
export function withReply<T extends { readonly request: number }>(perform: InputHandler<T>): InputHandler<T> {
  return (turn, input) => {
    try {
      perform(turn, input);
      turn.reply(input.request, DONE);
    } catch (error) {
      rejectRequest(turn, input.request, error);
    }
  };
}

/**
 * Replies with the error that the handler of a request has thrown.
 * @throws `error` itself if it is not a `RumeurError`, because a bug must stop the replica
 */
export function rejectRequest(turn: Turn, request: number, error: unknown): void {
  if (!(error instanceof RumeurError)) throw error;
  turn.reply(request, error);
}
