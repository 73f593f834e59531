/**
 * Milliseconds between progress updates. `TERMINAL_MS` applies if stderr is a terminal, and `ELSEWHERE_MS`
 * applies if it is not.
 */
const TERMINAL_MS = 200;
const ELSEWHERE_MS = 10_000;
const CLEAR_LINE = '\r\x1b[K';

/**
 * Prints the progress of a run to stderr, starting after one second. It cannot use a timer, because a run
 * blocks the event loop.
 */
export class RunProgress {
  readonly #label: string;
  readonly #startedAt = performance.now();
  #nextAt = this.#startedAt + 1000;
  #isShown = false;

  constructor(label: string) {
    this.#label = label;
  }

  report(share: number): void {
    const now = performance.now();
    if (now < this.#nextAt) return;
    const { isTTY } = process.stderr;
    this.#nextAt = now + (isTTY ? TERMINAL_MS : ELSEWHERE_MS);
    this.#isShown = true;
    this.#write(`${Math.floor(100 * share)}%`);
  }

  end(): void {
    if (!this.#isShown) return;
    const seconds = (performance.now() - this.#startedAt) / 1000;
    this.#write(`${seconds.toFixed(1)} s`);
    if (process.stderr.isTTY) process.stderr.write('\n');
  }

  #write(state: string): void {
    const line = `bench gossip: ${this.#label}: ${state}`;
    if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE + line);
    else process.stderr.write(`${line}\n`);
  }
}
