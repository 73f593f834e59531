import type { Link } from '../../protocol/link.js';
import type { Message } from '../../protocol/messages.js';
import type { ReplicaEvent, ReplicaEventOf } from './events.js';
import type { ReplicaInput, RequestOutcome } from './inputs-and-effects.js';
import type { Turn } from './turn-context.js';
import { toRumeurError } from '../../model/base/errors.js';
import { getOrCreate } from '../../model/base/collections.js';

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
 * One feature of the replica. It uses the shared core, the turn and events, and never another component. All
 * members except `name` are optional.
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

const DONE: RequestOutcome = { kind: 'done' };

/** An input that somebody waits for: says that it is done, or what it has thrown. */
export const withReply =
  <T extends { readonly request: number }>(perform: (turn: Turn, input: T) => void) =>
  (turn: Turn, input: T): void => {
    try {
      perform(turn, input);
      turn.reply(input.request, DONE);
    } catch (error) {
      turn.reply(input.request, toRumeurError(error));
    }
  };

/** A part that has failed when it was woken is left alone for so long, milliseconds. */
const FAILURE_BACKOFF_MS = 1_000;

type Listener<T> = readonly [part: Component, handle: (turn: Turn, ...about: T[]) => unknown];

/** Dispatches messages, inputs and events to the components, and isolates their failures from each other. */
export class ComponentHost {
  readonly #components: readonly Component[];
  readonly #handlers: ReadonlyMap<string, readonly Listener<unknown>[]>;
  readonly #inputs: ReadonlyMap<string, readonly Listener<unknown>[]>;
  readonly #events: ReadonlyMap<string, readonly Listener<unknown>[]>;
  /** Of those that have failed when they were woken. */
  readonly #backoffUntil = new Map<Component, number>();

  constructor(components: readonly Component[]) {
    this.#components = components;
    this.#handlers = this.#listeners(({ handlers }) => handlers);
    this.#inputs = this.#listeners(({ inputs }) => inputs);
    this.#events = this.#listeners(({ on }) => on);
  }

  #listeners(
    getTable: (component: Component) => object | undefined,
  ): ReadonlyMap<string, readonly Listener<unknown>[]> {
    const all = new Map<string, Listener<unknown>[]>();
    for (const component of this.#components)
      for (const [kind, handle] of Object.entries(getTable(component) ?? {}))
        getOrCreate(all, kind, () => []).push([component, handle as Listener<unknown>[1]]);
    return all;
  }

  /** Nothing may go on without what comes before it. */
  begin(turn: Turn): void {
    for (const component of this.#components) component.begin?.(turn);
  }

  end(turn: Turn): void {
    for (const component of this.#components)
      if (component.end) this.#guard(turn, component, () => component.end?.(turn));
  }

  /** @throws what a handler throws, of which the caller knows the link. @returns whether anybody had asked for it */
  message(turn: Turn, link: Link, message: Message, size: number): boolean {
    for (const [, handle] of this.#handlers.get(message.type) ?? [])
      if (handle(turn, link, message, size) === 'unasked') return false;
    return true;
  }

  /** A link or a disk of which only a half was noted would be worse than a new start: what is thrown ends this life of the peer. */
  input(turn: Turn, input: ReplicaInput): void {
    for (const [, handle] of this.#inputs.get(input.kind) ?? []) handle(turn, input);
  }

  readonly emit = (turn: Turn, event: ReplicaEvent): void => {
    for (const [component, handle] of this.#events.get(event.kind) ?? [])
      this.#guard(turn, component, () => handle(turn, event));
  };

  wake(turn: Turn): void {
    for (const component of this.#components) {
      if (!component.wake || turn.now < (this.#backoffUntil.get(component) ?? -Infinity)) continue;
      if (this.#guard(turn, component, () => component.wake?.(turn))) this.#backoffUntil.delete(component);
      else this.#backoffUntil.set(component, turn.now + FAILURE_BACKOFF_MS);
    }
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const component of this.#components)
      next = Math.min(
        next,
        Math.max(component.nextWakeAt?.(now) ?? Infinity, this.#backoffUntil.get(component) ?? -Infinity),
      );
    return next;
  }

  /** @returns whether nothing went wrong */
  #guard(turn: Turn, component: Component, run: () => unknown): boolean {
    try {
      run();
      return true;
    } catch (error) {
      reportFailure(turn, component.name, error);
      return false;
    }
  }
}

/** What the language says of a program that is wrong. All else was thrown on purpose: by a store that cannot be read, which is everybody's affair. */
const BUG_ERRORS = [TypeError, RangeError, ReferenceError];

/**
 * A mistake of ours costs what it was about, and never the peer. What the turn has noted until then goes together, as a write is applied before
 * it is covered. @throws what is none
 */
export function reportFailure(turn: Turn, what: string, error: unknown): void {
  const bug = BUG_ERRORS.some((kind) => error instanceof kind) ? (error as Error) : undefined;
  if (!bug) throw error;
  turn.log('error', 'component-error', `a mistake in Rumeur, in ${what}: ${bug.message}`, {
    part: what,
    stack: bug.stack,
  });
}
