import TinyQueue from 'tinyqueue';

interface ScheduledEvent {
  /** Milliseconds of virtual time. */
  readonly at: number;
  /** Breaks ties: events with the same time run in insertion order. */
  readonly order: number;
  run(): void;
}

/**
 * A time-ordered event queue, implemented as a calendar queue (Brown, 1988). A simulation of 1,000 peers has
 * about 100,000 pending events, most of them far in the future. Future events are stored in unsorted lists,
 * one list per millisecond. Only the events of the current millisecond are sorted, in a heap.
 */
export class EventQueue {
  /** The events of the current millisecond, sorted by time. */
  readonly #present = new TinyQueue<ScheduledEvent>([], (a, b) => a.at - b.at || a.order - b.order);
  readonly #later = new Map<number, ScheduledEvent[]>();
  /** The keys of `#later`. */
  readonly #millis = new TinyQueue<number>([], (a, b) => a - b);
  /** The latest millisecond whose events have been moved from `#later` to `#present`. */
  #opened = -1;
  #order = 0;

  add(at: number, run: () => void): void {
    const event = { at, order: this.#order++, run };
    const milli = Math.floor(at);
    if (milli <= this.#opened) {
      this.#present.push(event);
      return;
    }
    const list = this.#later.get(milli);
    if (list) {
      list.push(event);
    } else {
      this.#later.set(milli, [event]);
      this.#millis.push(milli);
    }
  }

  /** Removes and returns the next event, unless it is due after `until`. */
  takeUntil(until: number): ScheduledEvent | undefined {
    if (this.#present.length === 0) this.#open();
    const next = this.#present.peek();
    if (!next || next.at > until) return undefined;
    return this.#present.pop();
  }

  #open(): void {
    const milli = this.#millis.pop();
    if (milli === undefined) return;
    this.#opened = milli;
    for (const event of this.#later.get(milli) ?? []) this.#present.push(event);
    this.#later.delete(milli);
  }
}
