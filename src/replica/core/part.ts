import type { Link } from '../../protocol/link.js';
import type { Message } from '../../protocol/messages.js';
import type { ReplicaEvent, ReplicaEventOf } from './facts.js';
import type { ReplicaInput } from './step.js';
import type { Turn } from './turn.js';

/**
 * Takes a message that has come. @param size in bytes
 * @returns `unasked` when it answers what nobody asked for
 */
export type MessageHandler<T extends Message['type']> = (
  turn: Turn,
  link: Link,
  message: Extract<Message, { type: T }>,
  size: number,
) => unknown;

/** By type of message. Several parts may take the same. */
export type MessageHandlers = { readonly [T in Message['type']]?: MessageHandler<T> };
/** By kind of input. */
export type InputHandlers = {
  readonly [K in ReplicaInput['kind']]?: (turn: Turn, input: Extract<ReplicaInput, { kind: K }>) => void;
};
/** By kind of fact, whoever tells it. */
export type EventListeners = {
  readonly [K in ReplicaEvent['kind']]?: (turn: Turn, event: ReplicaEventOf<K>) => void;
};

/**
 * One job of the replica. It knows the core that all share, the turn, and the facts that others tell, and no other part. Each field
 * may be left out; a part that has nothing to do in a turn is not called.
 */
export interface Component {
  /** For the log. */
  readonly name: string;
  readonly handlers?: MessageHandlers;
  readonly inputs?: InputHandlers;
  readonly on?: EventListeners;
  /** Before every input. */
  begin?(turn: Turn): void;
  /** After every input: what it has changed is known. */
  end?(turn: Turn): void;
  /** Does what is due. The store is behind when others have written in this turn (`turn.wrote`). */
  wake?(turn: Turn): void;
  /** When something is due, on the monotonic clock; infinite never. */
  nextWakeAt?(now: number): number;
}
