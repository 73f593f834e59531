import { getOrMake } from '../../model/base/get-or-make.js';
import type { Link } from '../../protocol/link.js';
import type { Message } from '../../protocol/messages.js';
import type { Fact } from './facts.js';
import type { Part } from './part.js';
import type { Input } from './step.js';
import type { Turn } from './turn.js';

/** A part that has failed when it was woken is left alone for so long, milliseconds. */
const REST_MS = 1_000;

type Listener<T> = readonly [part: Part, handle: (turn: Turn, ...about: T[]) => unknown];

/** Hands messages, inputs and facts to the parts that take them, and keeps what goes wrong in one from the others. */
export class Parts {
  readonly #parts: readonly Part[];
  readonly #handlers: ReadonlyMap<string, readonly Listener<unknown>[]>;
  readonly #inputs: ReadonlyMap<string, readonly Listener<unknown>[]>;
  readonly #facts: ReadonlyMap<string, readonly Listener<unknown>[]>;
  /** Of those that have failed when they were woken. */
  readonly #restsUntil = new Map<Part, number>();

  constructor(parts: readonly Part[]) {
    this.#parts = parts;
    this.#handlers = this.#listeners(({ handlers }) => handlers);
    this.#inputs = this.#listeners(({ inputs }) => inputs);
    this.#facts = this.#listeners(({ on }) => on);
  }

  #listeners(tableOf: (part: Part) => object | undefined): ReadonlyMap<string, readonly Listener<unknown>[]> {
    const all = new Map<string, Listener<unknown>[]>();
    for (const part of this.#parts)
      for (const [kind, handle] of Object.entries(tableOf(part) ?? {}))
        getOrMake(all, kind, () => []).push([part, handle as Listener<unknown>[1]]);
    return all;
  }

  /** Nothing may go on without what comes before it. */
  begin(turn: Turn): void {
    for (const part of this.#parts) part.begin?.(turn);
  }

  end(turn: Turn): void {
    for (const part of this.#parts) if (part.end) this.#guard(turn, part, () => part.end?.(turn));
  }

  /** @throws what a handler throws, of which the caller knows the link. @returns whether anybody had asked for it */
  message(turn: Turn, link: Link, message: Message, size: number): boolean {
    for (const [, handle] of this.#handlers.get(message.type) ?? [])
      if (handle(turn, link, message, size) === 'unasked') return false;
    return true;
  }

  /** A link or a disk of which only a half was noted would be worse than a new start: what is thrown ends this life of the peer. */
  input(turn: Turn, input: Input): void {
    for (const [, handle] of this.#inputs.get(input.kind) ?? []) handle(turn, input);
  }

  readonly tell = (turn: Turn, fact: Fact): void => {
    for (const [part, handle] of this.#facts.get(fact.kind) ?? [])
      this.#guard(turn, part, () => handle(turn, fact));
  };

  wake(turn: Turn): void {
    for (const part of this.#parts) {
      if (!part.wake || turn.now < (this.#restsUntil.get(part) ?? -Infinity)) continue;
      if (this.#guard(turn, part, () => part.wake?.(turn))) this.#restsUntil.delete(part);
      else this.#restsUntil.set(part, turn.now + REST_MS);
    }
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const part of this.#parts)
      next = Math.min(
        next,
        Math.max(part.nextWakeAt?.(now) ?? Infinity, this.#restsUntil.get(part) ?? -Infinity),
      );
    return next;
  }

  /** @returns whether nothing went wrong */
  #guard(turn: Turn, part: Part, run: () => unknown): boolean {
    try {
      run();
      return true;
    } catch (error) {
      reportFailure(turn, part.name, error);
      return false;
    }
  }
}

/** What the language says of a program that is wrong. All else was thrown on purpose: by a store that cannot be read, which is everybody's affair. */
const MISTAKES = [TypeError, RangeError, ReferenceError];

/**
 * A mistake of ours costs what it was about, and never the peer. What the turn has noted until then goes together, as a write is applied before
 * it is covered. @throws what is none
 */
export function reportFailure(turn: Turn, what: string, error: unknown): void {
  const mistake = MISTAKES.some((kind) => error instanceof kind) ? (error as Error) : undefined;
  if (!mistake) throw error;
  turn.note('error', 'component-error', `a mistake in Rumeur, in ${what}: ${mistake.message}`, {
    part: what,
    stack: mistake.stack,
  });
}
