import { getOrCreate, incrementCount } from '../../model/base/collections.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { PeerMessage } from '../../protocol/messages.ts';
import type { ReplicaEvent } from './component-events.ts';
import type { Component } from './component.ts';
import type { ReplicaInput } from './inputs-and-effects.ts';
import type { Turn } from './turn.ts';

interface Slot {
  readonly component: Component;
  /** Whether the component takes part in the current turn. */
  isActive: boolean;
  /** The last result of `nextWakeAt`. */
  wakeAt: number;
}

interface Listener {
  readonly slot: Slot;
  readonly handle: (turn: Turn, ...args: unknown[]) => unknown;
}

/**
 * Dispatches peer messages, `ReplicaInput` values and events to the components. It catches no exception.
 *
 * A component takes part in a turn if it handles something in that turn, or if it is busy. The others are not
 * visited, and keep their wake time. So a write costs nothing in the components that it does not concern.
 *
 * Every component takes part in the first turn, in a wake-up, and in a turn that changes state on which an idle
 * component may depend (`Turn.concernsAll`).
 */
export class ComponentHost {
  /** The number of wake-ups, by the name of the component whose timer was due first. */
  readonly wakeUpCounts = new Map<string, number>();
  readonly #slots: readonly Slot[];
  readonly #handlers: ReadonlyMap<string, readonly Listener[]>;
  readonly #inputs: ReadonlyMap<string, readonly Listener[]>;
  readonly #events: ReadonlyMap<string, readonly Listener[]>;
  #firstDue: Component | undefined;

  constructor(components: readonly Component[]) {
    this.#slots = components.map((component) => ({ component, isActive: true, wakeAt: Infinity }));
    this.#handlers = this.#indexListeners(({ handlers }) => handlers);
    this.#inputs = this.#indexListeners(({ inputs }) => inputs);
    this.#events = this.#indexListeners(({ on }) => on);
  }

  #indexListeners(
    getTable: (component: Component) => object | undefined,
  ): ReadonlyMap<string, readonly Listener[]> {
    const all = new Map<string, Listener[]>();
    for (const slot of this.#slots) {
      const table = getTable(slot.component) ?? {};
      for (const [kind, handle] of Object.entries(table)) {
        const listeners = getOrCreate(all, kind, () => []);
        listeners.push({ slot, handle: handle as Listener['handle'] });
      }
    }
    return all;
  }

  begin(turn: Turn): void {
    for (const { component, isActive } of this.#slots) {
      if (isActive) component.begin?.(turn);
    }
  }

  dispatchMessage(turn: Turn, link: Link, message: PeerMessage, size: number): void {
    for (const { slot, handle } of this.#handlers.get(message.type) ?? []) {
      slot.isActive = true;
      handle(turn, link, message, size);
    }
  }

  dispatchInput(turn: Turn, input: ReplicaInput): void {
    for (const { slot, handle } of this.#inputs.get(input.kind) ?? []) {
      slot.isActive = true;
      handle(turn, input);
    }
  }

  readonly emit = (turn: Turn, event: ReplicaEvent): void => {
    for (const { slot, handle } of this.#events.get(event.kind) ?? []) {
      slot.isActive = true;
      handle(turn, event);
    }
  };

  /** Wakes every component, so that work which is nearly due can share this wake-up. */
  wake(turn: Turn): void {
    if (this.#firstDue) incrementCount(this.wakeUpCounts, this.#firstDue.name);
    turn.concernsAll = true;
    for (const { component } of this.#slots) component.wake?.(turn);
  }

  end(turn: Turn): void {
    for (const { component, isActive } of this.#slots) {
      if (isActive || turn.concernsAll) component.end?.(turn);
    }
  }

  /** Returns the time of the next wake-up, and records which components take part in the next turn. */
  scheduleWake({ now, concernsAll }: Turn): number {
    let next = Infinity;
    for (const slot of this.#slots) {
      const { component } = slot;
      if (slot.isActive || concernsAll) {
        slot.wakeAt = component.nextWakeAt?.(now) ?? Infinity;
        slot.isActive = component.isBusy ?? false;
      }
      if (slot.wakeAt >= next) continue;
      next = slot.wakeAt;
      this.#firstDue = component;
    }
    return next;
  }
}
