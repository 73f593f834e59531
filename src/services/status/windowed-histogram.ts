import type { Percentiles } from '../../contract/types/latency.js';

/** How far is looked back, the present minute included. */
const MINUTES = 5;
const MINUTE_MS = 60_000;
/** Of what happens in a minute so many are timed, and then one in so many, which stands for the others. */
const [ALL_OF, ONE_IN] = [1024, 16];
/** Times within an eighth of each other count as one: 20 steps to each power of ten, from a microsecond to three years. */
const [STEPS, POWERS, LEAST_MS] = [20, 14, 0.001];

interface Minute {
  readonly number: number;
  /** How many, by steps of how long they took. */
  readonly times: Float64Array;
  failed: number;
}

/** A small histogram for each of the last minutes. Most of what happens often is only counted. */
export class RecentTimes {
  readonly #clock: () => number;
  #minutes: Minute[] = [];
  #seen = 0;

  /** @param clock milliseconds since 1970, or some other moment */
  constructor(clock: () => number) {
    this.#clock = clock;
  }

  /** For how many the next one stands: 0 where it need not be timed. */
  next(): number {
    const seen = this.#seen++;
    if (seen < ALL_OF) return 1;
    return seen % ONE_IN === 0 ? ONE_IN : 0;
  }

  add(ms: number, count: number): void {
    const { times } = this.#present();
    const step = Math.ceil(STEPS * Math.log10(Math.max(ms, LEAST_MS) / LEAST_MS));
    const place = Math.min(step, times.length - 1);
    times[place] = (times[place] ?? 0) + count;
  }

  fail(count: number): void {
    this.#present().failed += count;
  }

  #present(): Minute {
    const number = this.#number();
    const last = this.#minutes.at(-1);
    if (last?.number === number) return last;
    const minute = { number, times: new Float64Array(STEPS * POWERS), failed: 0 };
    this.#minutes = [...this.#minutes.slice(1 - MINUTES), minute];
    this.#seen = 0;
    return minute;
  }

  #number(): number {
    return Math.floor(this.#clock() / MINUTE_MS);
  }

  /** @returns also how many have failed; `undefined` when there was nothing */
  read(): { readonly times: Percentiles; readonly failed: number } | undefined {
    const now = this.#number();
    // A clock that was set back leaves minutes that are yet to come.
    const recent = this.#minutes.filter(({ number }) => number <= now && number > now - MINUTES);
    const failed = recent.reduce((sum, minute) => sum + minute.failed, 0);
    const done = Array.from({ length: STEPS * POWERS }, (_, step) =>
      recent.reduce((sum, { times }) => sum + (times[step] ?? 0), 0),
    );
    const well = done.reduce((sum, count) => sum + count, 0);
    if (well + failed === 0) return undefined;
    const within = (share: number): number | null => {
      let left = share * well;
      const step = done.findIndex((count) => (left -= count) <= 0);
      return well === 0 ? null : Number((LEAST_MS * 10 ** (step / STEPS)).toPrecision(2));
    };
    const times = { count: well + failed, p50Ms: within(0.5), p95Ms: within(0.95), p99Ms: within(0.99) };
    return { times, failed };
  }
}
