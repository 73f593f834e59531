import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import type { Plan } from '../plan/plan.ts';

/** Records that this code version ran the seeds `from` to `to`, inclusive. */
interface RangeRow {
  readonly kind: 'range';
  readonly version: string;
  readonly from: number;
  readonly to: number;
  /** Seconds of real and of virtual time. */
  readonly seconds: number;
  readonly virtualSeconds: number;
  readonly failures: number;
}

interface FailureRow {
  readonly kind: 'failure';
  readonly version: string;
  readonly seed: number;
  readonly what: string;
  readonly message: string;
  readonly plan: Plan;
}

export type LogRow = RangeRow | FailureRow;

/**
 * An NDJSON log of completed seeds and failures. Rows are written immediately, so a run can stop at any time.
 */
export class SimulationLog {
  readonly #path: string;
  readonly rows: LogRow[] = [];

  constructor(path: string) {
    this.#path = path;
    if (!existsSync(path)) return;
    // The last line is incomplete if the machine crashed while writing it.
    for (const line of readFileSync(path, 'utf8').split('\n')) {
      if (line.endsWith('}')) this.rows.push(parseRow(line));
    }
  }

  add(row: LogRow): void {
    this.rows.push(row);
    appendFileSync(this.#path, `${JSON.stringify(row)}\n`);
  }

  /** Returns whether the given code version has already run all seeds from `from` to `to`. */
  hasRun(version: string, from: number, to: number): boolean {
    let next = from;
    const ranges = this.rows
      .filter((row) => row.kind === 'range')
      .filter((row) => row.version === version)
      .sort((a, b) => a.from - b.from);
    for (const range of ranges) {
      if (range.from <= next) next = Math.max(next, range.to + 1);
    }
    return next > to;
  }
}

const parseRow = (line: string): LogRow => JSON.parse(line) as LogRow;
