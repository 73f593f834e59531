import { getOrCreate } from '../../model/base/get-or-make.js';
import type { Link } from '../../protocol/link.js';
import type { Message } from '../../protocol/messages.js';
import type { ReplicaEvent } from './facts.js';
import type { Component } from './part.js';
import type { ReplicaInput } from './step.js';
import type { Turn } from './turn.js';

/** A part that has failed when it was woken is left alone for so long, milliseconds. */
const FAILURE_BACKOFF_MS = 1_000;

type Listener<T> = readonly [part: Component, handle: (turn: Turn, ...about: T[]) => unknown];

/** Hands messages, inputs and facts to the parts that take them, and keeps what goes wrong in one from the others. */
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
