/**
 * The reference model. A workload writes each key with one call at a time, and all peers share one clock, so
 * the last write must win. Only unknown outcomes leave a choice, which the next checkpoint resolves.
 */
import type { CallOutcome } from './recorder.ts';
import { UNMODELLED_PREFIX } from './work/workload.ts';

/** The JSON text of a value, or `undefined` for an absent key. */
export type ValueState = string | undefined;
type Status = CallOutcome<unknown>['status'];

export const toValueState = (value: unknown): ValueState =>
  value === undefined ? undefined : JSON.stringify(value);

export class RegisterModel {
  /** The result of the last acknowledged write. */
  #acknowledged: ValueState;
  /** The results of writes that may take effect at any time before the next checkpoint, or never. */
  readonly #possible = new Set<ValueState>();
  /** Every state since the last checkpoint. A lagging peer may return any of them. */
  #recent = new Set<ValueState>([undefined]);
  /** Every state between the last two checkpoints. */
  #previous = new Set<ValueState>();
  /** Every state that a backup may hold. */
  readonly #all = new Set<ValueState>();

  /** Whether every peer is known to have the same state. */
  get isSettled(): boolean {
    return this.#recent.size === 1;
  }

  write(state: ValueState, status: Status): void {
    if (status === 'rejected') return;
    this.#recent.add(state);
    this.#all.add(state);
    if (status === 'acknowledged') this.#acknowledged = state;
    else this.#possible.add(state);
  }

  /** Records a value that ends by itself before the next checkpoint. */
  writeTransient(state: ValueState, status: Status): void {
    if (status === 'rejected') return;
    this.#recent.add(state);
    this.write(undefined, status);
  }

  /** Records a call that removes only the values that its peer has received, such as `srem`. */
  removeObserved(status: Status): void {
    this.changeObserved(undefined, status);
  }

  /** Records a call that may lose against an earlier write that its peer has not received. */
  changeObserved(state: ValueState, status: Status): void {
    if (status === 'rejected') return;
    if (!this.isSettled) {
      for (const recent of this.#recent) this.#possible.add(recent);
    }
    this.write(state, status);
  }

  /** Records a restore of the absent keys from an earlier backup. */
  restore(): void {
    if (this.#acknowledged !== undefined) return;
    for (const state of this.#all) this.write(state, 'unknown');
  }

  /** Records that a peer restarts from a copy that precedes the last checkpoint. It serves that until it catches up. */
  rollBackPeer(): void {
    for (const state of this.#previous) this.#recent.add(state);
  }

  allowsStaleRead(state: ValueState): boolean {
    return this.#recent.has(state);
  }

  /** Whether the peers may converge on this state. */
  allows(state: ValueState): boolean {
    return state === this.#acknowledged || this.#possible.has(state);
  }

  settle(state: ValueState): void {
    this.#acknowledged = state;
    this.#possible.clear();
    this.#previous = this.#recent;
    this.#recent = new Set([state]);
  }

  toString(): string {
    return [...new Set([this.#acknowledged, ...this.#possible])].map(String).join(' or ');
  }
}

/** The bounds of a sum. */
class SumRange {
  lowest = 0;
  highest = 0;

  add(amount: number): void {
    this.lowest += amount;
    this.highest += amount;
  }

  /** Adds an amount that may or may not count. */
  addPossible(amount: number): void {
    this.lowest += Math.min(amount, 0);
    this.highest += Math.max(amount, 0);
  }
}

export class CounterModel {
  #allowed = new SumRange();
  /** The state at the last checkpoint. */
  #settled: ValueState;
  /** The increments since the last checkpoint. A delete may miss any of them. */
  #recent: number[] = [];
  /** Every sum that a backup may hold. */
  readonly #all = new SumRange();
  #hasUnknownDelete = false;

  /** Whether every peer had the counter at the last checkpoint. */
  get hasSettledValue(): boolean {
    return this.#settled !== undefined;
  }

  add(amount: number, status: Status): void {
    if (status === 'rejected') return;
    this.#recent.push(amount);
    this.#all.addPossible(amount);
    // A delete with an unknown outcome may still run after this increment.
    const isCertain = status === 'acknowledged' && !this.#hasUnknownDelete;
    if (isCertain) this.#allowed.add(amount);
    else this.#allowed.addPossible(amount);
  }

  /**
   * Records a delete, which removes the amounts that its peer has received. Those include the sum at the last
   * checkpoint. Record the increments that overlap the delete first.
   */
  removeObserved(status: Status): void {
    if (status === 'rejected') return;
    this.#allowed = new SumRange();
    for (const amount of this.#recent) this.#allowed.addPossible(amount);
    if (status === 'acknowledged') return;
    this.#allowed.addPossible(Number(this.#settled ?? 0));
    this.#hasUnknownDelete = true;
  }

  /** Records a restore of the absent keys from an earlier backup. Call it directly after a checkpoint. */
  restore(): void {
    if (this.hasSettledValue) return;
    this.#allowed.addPossible(this.#all.lowest);
    this.#allowed.addPossible(this.#all.highest);
  }

  allows(state: ValueState): boolean {
    const sum = Number(state ?? 0);
    return sum >= this.#allowed.lowest && sum <= this.#allowed.highest;
  }

  settle(state: ValueState): void {
    this.#settled = state;
    this.#allowed = new SumRange();
    this.#allowed.add(Number(state ?? 0));
    this.#recent = [];
    this.#hasUnknownDelete = false;
  }

  toString(): string {
    return `${this.#allowed.lowest} to ${this.#allowed.highest}`;
  }
}

/** The models of the keys of one bucket. */
export class BucketModel {
  readonly registers = new Map<string, RegisterModel>();
  readonly counters = new Map<string, CounterModel>();

  register(key: string): RegisterModel {
    const register = this.registers.get(key) ?? new RegisterModel();
    this.registers.set(key, register);
    return register;
  }

  counter(key: string): CounterModel {
    const counter = this.counters.get(key) ?? new CounterModel();
    this.counters.set(key, counter);
    return counter;
  }

  findViolations(contents: ReadonlyMap<string, string>): string[] {
    const keys = new Set([...contents.keys(), ...this.registers.keys(), ...this.counters.keys()]);
    return [...keys].flatMap((key) => {
      if (key.startsWith(UNMODELLED_PREFIX)) return [];
      const model = this.counters.get(key) ?? this.register(key);
      const state = contents.get(key);
      return model.allows(state) ? [] : [`${key} is ${String(state)} instead of ${model.toString()}`];
    });
  }

  settle(contents: ReadonlyMap<string, string>): void {
    for (const [key, model] of [...this.registers, ...this.counters]) model.settle(contents.get(key));
  }
}

export function findDifferences(
  copy: ReadonlyMap<string, string>,
  original: ReadonlyMap<string, string>,
): string[] {
  const keys = new Set([...copy.keys(), ...original.keys()]);
  return [...keys]
    .filter((key) => copy.get(key) !== original.get(key))
    .map((key) => `${key} is ${String(copy.get(key))} instead of ${String(original.get(key))}`);
}
