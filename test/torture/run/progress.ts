/** Interval between progress lines when stderr is not a terminal, in milliseconds. */
const PAUSE_MS = 10_000;
const CLEAR_LINE = '\r\u001b[K';

/** Reports a suite's progress: one updating line on a terminal, otherwise a new line at intervals. */
export class SuiteProgress {
  readonly #name: string;
  readonly #all: number;
  readonly #begin = performance.now();
  #done = 0;
  #failed = 0;
  #printedAt = 0;

  constructor(name: string, all: number) {
    this.#name = name;
    this.#all = all;
  }

  add(isFailed: boolean): void {
    this.#done++;
    if (isFailed) this.#failed++;
    this.#print();
  }

  text(): string {
    const elapsedSeconds = Math.max(0.001, (performance.now() - this.#begin) / 1000);
    const rate = this.#done / elapsedSeconds;
    const seconds = (this.#all - this.#done) / rate;
    const left = seconds < 120 ? `${Math.ceil(seconds)} s` : `${Math.ceil(seconds / 60)} min`;
    return `${this.#name}: ${this.#done} of ${this.#all}, ${rate.toFixed(1)}/s, ${left} left, ${this.#failed} with problems`;
  }

  #print(): void {
    const { isTTY } = process.stderr;
    const now = performance.now();
    const isLineDue = now - this.#printedAt >= PAUSE_MS || this.#done >= this.#all;
    if (!isTTY && !isLineDue) return;
    this.#printedAt = now;
    process.stderr.write(isTTY ? `${CLEAR_LINE}${this.text()}` : `${this.text()}\n`);
  }

  end(): void {
    if (process.stderr.isTTY && this.#done > 0) process.stderr.write('\n');
  }
}
