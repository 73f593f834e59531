import type { ReplicaInput } from '../src/replica/core/inputs-and-effects.ts';
import type { VirtualTime } from './sim-timer.ts';

/**
 * The events that are queued for a paused or slow process. Consecutive events of the same kind are merged, as
 * they are in a real peer's event loop.
 */
class WaitingInputs {
  #inputs: ReplicaInput[] = [];

  get length(): number {
    return this.#inputs.length;
  }

  add(input: ReplicaInput): void {
    const last = this.#inputs.at(-1);
    if (last?.kind === 'wake' && input.kind === 'wake') return;
    if (last?.kind === 'received' && input.kind === 'received') {
      this.#inputs[this.#inputs.length - 1] = {
        kind: 'received',
        messages: [...last.messages, ...input.messages],
      };
    } else if (last?.kind === 'writes' && input.kind === 'writes') {
      this.#inputs[this.#inputs.length - 1] = { kind: 'writes', writes: [...last.writes, ...input.writes] };
    } else {
      this.#inputs.push(input);
    }
  }

  /** Removes and returns all queued events. */
  takeAll(): ReplicaInput[] {
    const inputs = this.#inputs;
    this.#inputs = [];
    return inputs;
  }
}

/**
 * Delivers events (`ReplicaInput`) to a process. Delivery is immediate unless the process is paused or slow.
 */
export class SimInbox {
  readonly #time: VirtualTime;
  readonly #handle: (input: ReplicaInput) => void;
  readonly #waiting = new WaitingInputs();
  /** Incremented when the process ends, so that events queued for that process are discarded. */
  #incarnation = 0;
  /** The process is paused until this time. */
  #stoppedUntil = 0;
  /** While this field is set, the process handles its queued events only once every `everyMs`. */
  #slow: { readonly everyMs: number; readonly until: number } | undefined;

  constructor(time: VirtualTime, handle: (input: ReplicaInput) => void) {
    this.#time = time;
    this.#handle = handle;
  }

  get isAwake(): boolean {
    return this.#stoppedUntil <= this.#time.now;
  }

  stop(forMs: number): void {
    this.#stoppedUntil = Math.max(this.#stoppedUntil, this.#time.now + forMs);
  }

  slowDown(everyMs: number, forMs: number): void {
    this.#slow = { everyMs, until: this.#time.now + forMs };
  }

  resume(): void {
    this.#stoppedUntil = 0;
    this.#slow = undefined;
    this.#drain();
  }

  /** Discards the queued events, and cancels any pause or slowdown. Call this when the process ends. */
  end(): void {
    this.#incarnation++;
    this.#stoppedUntil = 0;
    this.#slow = undefined;
    this.#waiting.takeAll();
  }

  take(input: ReplicaInput): void {
    const { now } = this.#time;
    // A slow process pauses again at the first event after each pause, until the slowdown ends.
    if (this.#slow && this.isAwake) {
      if (now < this.#slow.until) this.#stoppedUntil = now + this.#slow.everyMs;
      else this.#slow = undefined;
    }
    if (this.isAwake && this.#waiting.length === 0) {
      this.#handle(input);
      return;
    }
    if (this.#waiting.length === 0) this.#drainAt(this.#stoppedUntil);
    this.#waiting.add(input);
  }

  #drainAt(at: number): void {
    const incarnation = this.#incarnation;
    this.#time.at(at, () => {
      if (this.#incarnation !== incarnation) return;
      // The pause may have been extended in the meantime.
      if (this.isAwake) this.#drain();
      else this.#drainAt(this.#stoppedUntil);
    });
  }

  #drain(): void {
    const incarnation = this.#incarnation;
    for (const input of this.#waiting.takeAll()) {
      if (this.#incarnation === incarnation) this.#handle(input);
    }
  }
}
