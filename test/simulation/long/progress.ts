/** Interval between progress lines when stderr is not a terminal, in milliseconds. */
const PAUSE_MS = 10_000;
const CLEAR_LINE = '\r\u001b[K';

/** Reports progress: one updating line on a terminal, otherwise a new line at intervals. */
export class SeedProgress {
  readonly #all: number;
  readonly #begin = performance.now();
  #done = 0;
  #failures = 0;
  #virtualSeconds = 0;
  #workSeconds = 0;
  #printedAt = 0;

  constructor(all: number) {
    this.#all = all;
  }

  /** Counts completed seeds, by default one that has passed. */
  add({ seeds = 1, failures = 0, seconds = 0, virtualSeconds = 0 }): void {
    this.#done += seeds;
    this.#failures += failures;
    this.#workSeconds += seconds;
    this.#virtualSeconds += virtualSeconds;
    this.#print();
  }

  text(): string {
    const seconds = (performance.now() - this.#begin) / 1000;
    const rate = this.#done / seconds;
    const left = (this.#all - this.#done) / rate;
    const ratio = this.#virtualSeconds / Math.max(0.001, this.#workSeconds);
    const parts = [
      `${count(this.#done)} of ${count(this.#all)} seeds`,
      `${rate.toFixed(1)}/s`,
      `${duration(left)} left`,
      `${ratio.toFixed(0)} times real-time speed per process`,
      `${count(this.#failures)} failures`,
    ];
    return parts.join(', ');
  }

  #print(): void {
    const { isTTY } = process.stderr;
    const now = performance.now();
    const isDue = now - this.#printedAt >= PAUSE_MS || this.#done >= this.#all;
    if (!isTTY && !isDue) return;
    this.#printedAt = now;
    process.stderr.write(isTTY ? `${CLEAR_LINE}${this.text()}` : `${this.text()}\n`);
  }

  end(): void {
    if (process.stderr.isTTY) process.stderr.write('\n');
  }
}

const count = (n: number): string => n.toLocaleString('en-US');

function duration(seconds: number): string {
  if (!Number.isFinite(seconds)) return '?';
  if (seconds < 120) return `${Math.ceil(seconds)} s`;
  return seconds < 7200 ? `${Math.ceil(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
