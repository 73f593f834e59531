import type { Link } from '../../protocol/link-state.js';
import type { PeerMessage } from '../../protocol/messages.js';
import type { ReplicaEvent, ReplicaEventOf } from './component-events.js';
import type { ReplicaInput, RequestOutcome } from './inputs-and-effects.js';
import type { Turn } from './turn.js';
import { toRumeurError } from '../../model/base/errors.js';
import { getOrCreate, incrementCount } from '../../model/base/collections.js';

/**
 * Handles a received message.
 * @param size the encoded size in bytes
 * @throws MalformedMessage to close the link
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
 * `ReplicaCore` and through events (`turn.emit`), and never call each other directly. The only exception is
 * `TransientBroadcast`, which is passed to the constructors of the components that use it.
 *
 * The handling of one `ReplicaInput` is called a *turn*. In each turn, the replica calls `begin`, then the
 * matching `handlers`, `inputs` or `wake`, then `end`, and finally `nextWakeAt`. Each phase calls the
 * components in registration order.
 *
 * A component must:
 * - be synchronous and deterministic. It does no I/O and sets no timers. It gets the time from the `Turn` and
 *   random numbers from `core.random`.
 * - store every change and send every message through the `Turn`, and not keep a reference to the `Turn`.
 * - not scan `core.view` once `turn.hasWritten` is true, because the store does not have those writes yet.
 * - call `turn.requestFlush` and wait for the `flushed` input before it reports anything as durable.
 *
 * If a message handler, event listener, `wake` or `end` throws a `TypeError`, `RangeError` or
 * `ReferenceError`, the replica logs the bug and continues. In a message handler, such a bug also closes the
 * link, and so does a `MalformedMessage`. Any other error propagates out of `Replica.handle`, as does every
 * error from `begin`, `inputs` or `nextWakeAt`.
 */
export interface Component {
  /** Identifies the component in log messages. */
  readonly name: string;
  readonly handlers?: MessageHandlers;
  readonly inputs?: InputHandlers;
  readonly on?: EventListeners;
  /** Runs at the start of every `Replica.handle` call. */
  begin?(turn: Turn): void;
  /** Runs at the end of every `Replica.handle` call, when all changes made by the call are known. */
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
 * Wraps the handler of a `ReplicaInput` so that the request gets a reply: `done` on success, or the error
 * that the handler throws.
 */
export function withReply<T extends { readonly request: number }>(perform: InputHandler<T>): InputHandler<T> {
  return (turn, input) => {
    try {
      perform(turn, input);
      turn.reply(input.request, DONE);
    } catch (error) {
      turn.reply(input.request, toRumeurError(error));
    }
  };
}

/** After a component's `wake` throws, that component is not woken again for this long. */
const FAILURE_BACKOFF_MS = 1_000;

interface Listener {
  readonly component: Component;
  readonly handle: (turn: Turn, ...args: unknown[]) => unknown;
}

/**
 * Dispatches peer messages, `ReplicaInput` values and events to the components, and isolates their failures
 * from each other.
 */
export class ComponentHost {
  readonly #components: readonly Component[];
  /** The components that take part in each phase of a turn. */
  readonly #withBegin: readonly Component[];
  readonly #withEnd: readonly Component[];
  readonly #withTimers: readonly Component[];
  readonly #handlers: ReadonlyMap<string, readonly Listener[]>;
  readonly #inputs: ReadonlyMap<string, readonly Listener[]>;
  readonly #events: ReadonlyMap<string, readonly Listener[]>;
  /** For each component whose `wake` has thrown, the earliest time at which it may be woken again. */
  readonly #backoffUntil = new Map<Component, number>();
  /** The number of wake-ups, by the name of the component whose timer was due first. */
  readonly wakeUpCounts = new Map<string, number>();
  #firstDue: Component | undefined;

  constructor(components: readonly Component[]) {
    this.#components = components;
    this.#withBegin = components.filter((component) => 'begin' in component);
    this.#withEnd = components.filter((component) => 'end' in component);
    this.#withTimers = components.filter((component) => 'nextWakeAt' in component);
    this.#handlers = this.#indexListeners(({ handlers }) => handlers);
    this.#inputs = this.#indexListeners(({ inputs }) => inputs);
    this.#events = this.#indexListeners(({ on }) => on);
  }

  #indexListeners(
    getTable: (component: Component) => object | undefined,
  ): ReadonlyMap<string, readonly Listener[]> {
    const all = new Map<string, Listener[]>();
    for (const component of this.#components) {
      const table = getTable(component) ?? {};
      for (const [kind, handle] of Object.entries(table)) {
        const listeners = getOrCreate(all, kind, () => []);
        listeners.push({ component, handle: handle as Listener['handle'] });
      }
    }
    return all;
  }

  /**
   * Calls `begin` on every component. Errors are not caught, because the `Replica.handle` call cannot
   * continue if its preparation has failed.
   */
  begin(turn: Turn): void {
    for (const component of this.#withBegin) component.begin?.(turn);
  }

  end(turn: Turn): void {
    for (const component of this.#withEnd) {
      try {
        component.end?.(turn);
      } catch (error) {
        reportFailure(turn, component.name, error);
      }
    }
  }

  /**
   * Passes a received message to its handlers.
   * @throws any error that a handler throws. The caller treats the error as a failure of this link.
   */
  dispatchMessage(turn: Turn, link: Link, message: PeerMessage, size: number): void {
    for (const { handle } of this.#handlers.get(message.type) ?? []) handle(turn, link, message, size);
  }

  /**
   * Passes a `ReplicaInput` to its handlers. Errors are not caught, so they shut the replica down. Restarting
   * is safer than continuing after a half-handled link or disk event.
   */
  dispatchInput(turn: Turn, input: ReplicaInput): void {
    for (const { handle } of this.#inputs.get(input.kind) ?? []) handle(turn, input);
  }

  readonly emit = (turn: Turn, event: ReplicaEvent): void => {
    for (const { component, handle } of this.#events.get(event.kind) ?? []) {
      try {
        handle(turn, event);
      } catch (error) {
        reportFailure(turn, component.name, error);
      }
    }
  };

  wake(turn: Turn): void {
    if (this.#firstDue) incrementCount(this.wakeUpCounts, this.#firstDue.name);
    for (const component of this.#components) {
      if (!component.wake) continue;
      const backoffUntil = this.#backoffUntil.get(component) ?? -Infinity;
      if (turn.now < backoffUntil) continue;
      try {
        component.wake(turn);
        this.#backoffUntil.delete(component);
      } catch (error) {
        reportFailure(turn, component.name, error);
        this.#backoffUntil.set(component, turn.now + FAILURE_BACKOFF_MS);
      }
    }
  }

  /** Returns the time of the next wake-up, and records which component needs it. */
  scheduleWake(now: number): number {
    let next = Infinity;
    for (const component of this.#withTimers) {
      const wantedAt = component.nextWakeAt?.(now) ?? Infinity;
      if (wantedAt >= next) continue;
      const backoffUntil = this.#backoffUntil.get(component) ?? -Infinity;
      const dueAt = Math.max(wantedAt, backoffUntil);
      if (dueAt >= next) continue;
      next = dueAt;
      this.#firstDue = component;
    }
    return next;
  }
}

/**
 * The error types that indicate a bug. Errors of other types are thrown on purpose, for example when the
 * store is unreadable, and they stop the whole replica.
 */
const BUG_ERRORS = [TypeError, RangeError, ReferenceError];

/**
 * Logs an error that indicates a bug, instead of propagating it. Only the affected message, write, event or
 * timer then fails. The changes made earlier in the `Replica.handle` call remain consistent, because a write
 * is always applied before it is added to the version vector.
 * @throws `error` itself if it does not indicate a bug
 */
export function reportFailure(turn: Turn, what: string, error: unknown): void {
  const isBug = BUG_ERRORS.some((kind) => error instanceof kind);
  if (!isBug) throw error;
  const bug = error as Error;
  turn.log('error', 'component-error', `internal error in ${what}: ${bug.message}`, {
    component: what,
    stack: bug.stack,
  });
}
