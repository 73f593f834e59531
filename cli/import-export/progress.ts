import { SingleBar } from 'cli-progress';
import { SECOND_MS } from '../../src/model/base/time-units.ts';
import { formatElapsed } from '../../src/reporting/format.ts';
import { printDiagnostic } from '../output.ts';

export interface ProgressOptions {
  /** The name of the command. */
  readonly label: string;
  /** The value of `position` at which the transfer is complete, or `undefined` if that value is unknown. */
  readonly total: number | undefined;
  /** The unit shown after the count. Default: `keys`. */
  readonly unit?: string;
}

/**
 * How often progress is shown. If stderr is not a terminal, a new line is printed every `LINE_EVERY_MS`. On a
 * terminal, the line is redrawn every `REDRAW_EVERY_MS`.
 */
const LINE_EVERY_MS = 5000;
const REDRAW_EVERY_MS = 200;
/** A rate over a shorter time is mostly noise. */
const MIN_RATE_SECONDS = 0.2;
/** Moves the cursor to the start of the line, and erases the line. */
const CLEAR_LINE = '\r\u001b[K';

/** Shows progress, rate and remaining time on stderr: a bar on a terminal, otherwise a periodic line. */
export class TransferProgress {
  readonly #options: ProgressOptions;
  readonly #startedAt = performance.now();
  readonly #bar: SingleBar | undefined;
  #lastLineAt = performance.now();

  constructor(options: ProgressOptions) {
    this.#options = options;
    if (!process.stderr.isTTY) return;
    const { label, total, unit = 'keys' } = options;
    const format =
      total === undefined
        ? `${label} {keys} ${unit}, {rate}/s`
        : `${label} {bar} {percentage}% {keys} ${unit}, {rate}/s, {left}`;
    this.#bar = new SingleBar({
      format,
      stream: process.stderr,
      // Do not hide the cursor or disable line wrapping, because the terminal would not be restored after
      // Ctrl-C.
      hideCursor: false,
      linewrap: true,
      clearOnComplete: true,
      etaBuffer: 100,
    });
    this.#bar.start(total ?? 1, 0, { keys: 0, rate: 0, left: '' });
  }

  /** @param position how much of `total` is done */
  update(position: number, keys: number): void {
    if (this.#bar === undefined && performance.now() - this.#lastLineAt < LINE_EVERY_MS) return;
    const seconds = this.seconds;
    const rate = seconds < MIN_RATE_SECONDS ? 0 : Math.round(keys / seconds);
    const { label, total, unit = 'keys' } = this.#options;
    const left = this.#formatTimeLeft(position);
    if (this.#bar !== undefined) {
      this.#bar.update(total === undefined ? 0 : Math.min(position, total), { keys, rate, left });
      return;
    }
    this.#lastLineAt = performance.now();
    const parts = [`${keys} ${unit}`, `${rate}/s`];
    if (total !== undefined && total > 0) parts.unshift(`${Math.floor((100 * position) / total)}%`);
    if (left !== '') parts.push(left);
    process.stderr.write(`${label}: ${parts.join(', ')}\n`);
  }

  #formatTimeLeft(position: number): string {
    const { total } = this.#options;
    if (total === undefined || position === 0) return '';
    const secondsLeft = (this.seconds * (total - position)) / position;
    return `${formatSeconds(secondsLeft)} left`;
  }

  /** Prints a line above the bar. */
  log(text: string): void {
    if (this.#bar !== undefined) process.stderr.write(CLEAR_LINE);
    printDiagnostic(text);
  }

  get seconds(): number {
    return (performance.now() - this.#startedAt) / 1000;
  }

  end(): void {
    this.#bar?.stop();
  }
}

/** A status line on stderr. It is redrawn on a terminal, and otherwise printed periodically. */
export class TerminalLine {
  readonly #label: string;
  #nextAt = 0;

  constructor(label: string) {
    this.#label = label;
  }

  show(text: () => string): void {
    const now = performance.now();
    if (now < this.#nextAt) return;
    const { isTTY, columns } = process.stderr;
    this.#nextAt = now + (isTTY ? REDRAW_EVERY_MS : LINE_EVERY_MS);
    const line = `${this.#label}: ${text()}`;
    if (!isTTY) {
      process.stderr.write(`${line}\n`);
      return;
    }
    // Truncate the line, because a wrapped line cannot be redrawn.
    const width = columns > 1 ? columns - 1 : line.length;
    process.stderr.write(CLEAR_LINE + line.slice(0, width));
  }

  end(): void {
    if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
  }
}

/** Rounds up, so that unfinished work always has time left. */
export const formatSeconds = (seconds: number): string => formatElapsed(Math.ceil(seconds) * SECOND_MS);
