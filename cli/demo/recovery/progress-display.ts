import { MultiBar, type SingleBar } from 'cli-progress';
import { formatNumber } from '../../../src/reporting/format.ts';
import { colors } from '../../format/colors.ts';
import { writeOutput } from '../../output.ts';

const FORMAT = '{name} {bar} {percentage}%  {keys} keys  {note}';
/** Interval between progress lines when stderr is not a terminal. */
const LINE_EVERY_MS = 2000;

export interface PeerProgress {
  readonly name: string;
  readonly keys: number;
  /** Why the peer is making no progress. Empty in the normal case. */
  readonly note: string;
}

/**
 * Prints the steps of the scenario on stdout and the progress on stderr. Progress appears as bars on a
 * terminal, and as a periodic log line otherwise.
 */
export class ProgressDisplay {
  readonly #total: number;
  readonly #startedAt = performance.now();
  readonly #bars = new Map<string, SingleBar>();
  #multi: MultiBar | undefined;
  #lastLineAt = performance.now();

  /** @param total the expected number of keys */
  constructor(total: number) {
    this.#total = total;
  }

  /** Prints a step with the elapsed time. */
  log(text: string): void {
    const seconds = ((performance.now() - this.#startedAt) / 1000).toFixed(1).padStart(5);
    this.print(`${colors.dim(`[${seconds} s]`)} ${text}`);
  }

  print(text: string): void {
    // While bars are shown, print through the bar library. Writing directly to the same terminal would
    // overwrite the bars.
    if (this.#multi && process.stdout.isTTY) {
      this.#multi.log(`${text}\n`);
      // Redraw immediately. The progress bar library buffers log lines until the next redraw, and loses them
      // if the bars are stopped first.
      this.#multi.update();
    } else {
      writeOutput(`${text}\n`);
    }
  }

  show(peers: readonly PeerProgress[]): void {
    if (process.stderr.isTTY) {
      this.#draw(peers);
    } else if (performance.now() - this.#lastLineAt >= LINE_EVERY_MS) {
      this.#lastLineAt = performance.now();
      const parts = peers.map(({ name, keys, note }) => `${name} ${note || formatNumber(keys)}`);
      process.stderr.write(`${parts.join(', ')} of ${formatNumber(this.#total)} keys\n`);
    }
  }

  #draw(peers: readonly PeerProgress[]): void {
    // `forceRedraw` is on because log lines push the bars down. `gracefulExit` is off because the demo
    // handles Ctrl-C itself.
    const options = { forceRedraw: true, hideCursor: true, gracefulExit: false };
    this.#multi ??= new MultiBar({ format: FORMAT, stream: process.stderr, ...options });
    for (const { name, keys, note } of peers) {
      const bar = this.#bars.get(name) ?? this.#multi.create(this.#total, 0);
      this.#bars.set(name, bar);
      bar.update(Math.min(keys, this.#total), { name, keys: formatNumber(keys), note });
    }
  }

  /** Stops the bars and restores the cursor. */
  end(): void {
    this.#multi?.stop();
    this.#multi = undefined;
    this.#bars.clear();
  }
}
