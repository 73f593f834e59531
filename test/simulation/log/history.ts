import { ModelStore } from './model-store.ts';
import { Violation } from '../violation.ts';

/** Records every state of the model store, and tracks which of those states a restart may recover. */
export class StateHistory {
  readonly states: ModelStore[];
  /**
   * `flushed` is the index of the last state that the log has reported as flushed. `written` is the index of
   * the last state that it has reported as written.
   */
  flushed: number;
  written: number;
  /** For each confirmed flush, the index of the flushed state and the position at which the log ended. */
  flushPoints: { readonly state: number; readonly segment: number; readonly size: number }[];

  /**
   * The states that were lost in a restart. Parts of their records may remain on disk beyond the end of the
   * log.
   */
  lostStates: readonly ModelStore[];

  constructor(former?: StateHistory) {
    this.states = former ? [...former.states] : [new ModelStore()];
    this.flushed = former?.flushed ?? 0;
    this.written = former?.written ?? 0;
    this.flushPoints = former ? [...former.flushPoints] : [];
    this.lostStates = former?.lostStates ?? [];
  }

  get last(): number {
    return this.states.length - 1;
  }

  get present(): ModelStore {
    return this.states[this.last] as ModelStore;
  }

  /**
   * Checks that the state recovered by replay equals a recorded state whose index is at least `minState`.
   * Then rewinds the history to that state.
   */
  resume(text: string, minState: number): void {
    let found = this.last;
    while (found >= minState && (this.states[found] as ModelStore).text !== text) found--;
    if (found < minState) throw new Violation('state', this.#explain(text, minState));
    const lost = this.states.splice(found + 1);
    this.lostStates = [...this.lostStates, ...lost];
    this.written = found;
    this.flushed = Math.min(this.flushed, found);
    this.flushPoints = this.flushPoints.filter(({ state }) => state <= found);
  }

  #explain(text: string, minState: number): string {
    const earlier = this.states.findIndex((state, i) => i < minState && state.text === text);
    if (earlier >= 0) {
      return `the store went back to state ${earlier}, although state ${minState} was confirmed`;
    }
    const difference = (state: ModelStore): string[] => {
      const recorded = state.text.split('\n');
      const replayed = text.split('\n');
      const lost = recorded.filter((line) => !replayed.includes(line));
      const added = replayed.filter((line) => !recorded.includes(line));
      return [...lost.map((line) => `- ${line}`), ...added.map((line) => `+ ${line}`)];
    };
    const all = this.states.slice(minState).map(difference);
    const nearest = all.reduce((a, b) => (b.length < a.length ? b : a));
    return `the state matches no past state; the nearest is ${minState + all.indexOf(nearest)} of ${minState} to ${this.last}:\n${nearest.join('\n')}`;
  }
}
