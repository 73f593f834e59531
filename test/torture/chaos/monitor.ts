import type { ChaosTestbed } from './testbed.js';

const SAMPLE_MS = 1000;
const SUMMED = [
  'writes',
  'reconciliations',
  'repairRemoved',
  'repaired',
  'divergences',
  'tombstonesDropped',
  'lateWrites',
  'rowsDamaged',
] as const;
type Counter = (typeof SUMMED)[number];

interface Sample {
  /** Milliseconds since the observation began. */
  readonly at: number;
  /** The highest memory usage of any peer, in bytes. */
  readonly memory: number;
}

/** Samples the memory and counters of all peers, across process restarts. */
export class ChaosMonitor {
  readonly samples: Sample[] = [];
  readonly #testbed: ChaosTestbed;
  #startedAt = performance.now();
  /** The most recent counter values of each process, by pid. */
  readonly #counters = new Map<number, Record<string, number>>();
  #timer: NodeJS.Timeout | undefined;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(testbed: ChaosTestbed) {
    this.#testbed = testbed;
  }

  start(): void {
    this.#startedAt = performance.now();
    this.#timer = setInterval(() => void (this.#reading = this.sample()), SAMPLE_MS);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await this.#reading;
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedAt;
  }

  async sample(): Promise<void> {
    const { awake } = this.#testbed;
    this.samples.push({
      at: this.elapsedMs,
      memory: Math.max(0, ...awake.map((slot) => this.#testbed.readMemory(slot))),
    });
    await Promise.all(
      awake.map(async (slot) => {
        const { pid } = slot.peer;
        try {
          const { counters } = await this.#testbed.status(slot);
          if (pid !== undefined && pid === slot.peer.pid) this.#counters.set(pid, counters);
        } catch {
          // A fault interrupted the call. The next sample tries again.
        }
      }),
    );
  }

  sum(counter: Counter): number {
    let sum = 0;
    for (const counters of this.#counters.values()) sum += counters[counter] ?? 0;
    return sum;
  }

  get counters(): [Counter, number][] {
    return SUMMED.map((counter) => [counter, this.sum(counter)]);
  }

  /**
   * Returns the highest memory usage of any peer in a time window. `from` and `to` are fractions of the
   * elapsed time.
   */
  peak(from: number, to: number): number {
    const all = this.elapsedMs;
    const within = this.samples.filter(({ at }) => at >= from * all && at <= to * all);
    return Math.max(0, ...within.map(({ memory }) => memory));
  }
}
