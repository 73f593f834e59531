import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { CaseResult } from './suite.ts';

/** The result of one case, with the code version and the seed. */
export interface JournalRow extends CaseResult {
  readonly version: string;
  readonly seed: number;
  readonly suite: string;
}

/**
 * Identifies a run by code version and seed. A run with the same key skips the cases that are already
 * complete.
 */
export type RunKey = Pick<JournalRow, 'version' | 'seed'>;

/** An NDJSON log of completed cases. Rows are written immediately, so a run can stop at any time. */
export class Journal {
  readonly #path: string;
  readonly rows: JournalRow[] = [];

  constructor(path: string) {
    this.#path = path;
    mkdirSync(dirname(path), { recursive: true });
    if (!existsSync(path)) return;
    // The last line is incomplete if the machine crashed while writing it.
    for (const line of readFileSync(path, 'utf8').split('\n')) {
      if (line.endsWith('}')) this.rows.push(JSON.parse(line) as JournalRow);
    }
  }

  add(row: JournalRow): void {
    this.rows.push(row);
    appendFileSync(this.#path, `${JSON.stringify(row)}\n`);
  }

  /** Returns the latest row of each case of a run. */
  listRows(key: RunKey): JournalRow[] {
    const last = new Map<string, JournalRow>();
    for (const row of this.rows) {
      if (belongs(row, key)) last.set(row.id, row);
    }
    return [...last.values()];
  }
}

const belongs = (row: JournalRow, key: RunKey): boolean =>
  row.version === key.version && row.seed === key.seed;
