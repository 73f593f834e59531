import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { hashCodeVersion } from '../../simulation/long/code-version.ts';
import type { TortureOptions } from '../options.ts';
import { missingTool } from '../tools/install-tool.ts';
import { scratch } from '../tools/paths.ts';
import { Journal, type RunKey } from './journal.ts';
import type { CaseResult, SuiteContext, OpenSuite, Suite } from './suite.ts';
import { SuiteProgress } from './progress.ts';

/** The results of one suite, including results from earlier runs with the same code version and seed. */
export interface SuiteResult {
  readonly suite: Suite;
  readonly wanted: number;
  readonly results: readonly CaseResult[];
  /** Why the suite was skipped. */
  readonly skipped?: string;
}

/** The code that determines how a case runs. */
const FOLDERS = ['src', 'test/torture', 'test/simulation/log', 'test/tools'];

const buildRunKey = ({ seed }: Pick<TortureOptions, 'seed'>): RunKey => ({
  version: hashCodeVersion(FOLDERS),
  seed,
});

/** Runs suites one after another, until all are done or the time is up. */
export class Runner {
  readonly #options: TortureOptions;
  readonly #key: RunKey;
  readonly #until: number;
  #isStopped = false;

  constructor(options: TortureOptions) {
    this.#options = options;
    this.#key = buildRunKey(options);
    this.#until = performance.now() + options.minutes * 60_000;
  }

  get key(): RunKey {
    return this.#key;
  }

  /** Stops the run once the chunks of cases in progress have finished. */
  stop(): void {
    this.#isStopped = true;
  }

  get #isOver(): boolean {
    return this.#isStopped || performance.now() > this.#until;
  }

  async run(suite: Suite, count: number): Promise<SuiteResult> {
    const missing = suite.tools.map(missingTool).find((why) => why !== undefined);
    if (missing !== undefined) {
      process.stderr.write(`SKIPPED: ${suite.name}: ${missing}\n`);
      return { suite, wanted: count, results: [], skipped: missing };
    }
    const journal = new Journal(resolve(this.#options.journal, `${suite.name}.ndjson`));
    const folder = mkdtempSync(join(scratch(), `rumeur-torture-${suite.name}-`));
    try {
      const { seed } = this.#options;
      const keep = resolve(this.#options.journal, 'kept');
      return await this.#runIn({ folder, seed, keep }, journal, suite, count);
    } finally {
      rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    }
  }

  async #runIn(context: SuiteContext, journal: Journal, suite: Suite, count: number): Promise<SuiteResult> {
    const open = await suite.open(context, count);
    try {
      const { again, cases: chosen } = this.#options;
      const isResuming = !again && !chosen;
      const earlierRows = isResuming ? journal.listRows(this.#key) : [];
      const done = new Set(earlierRows.map(({ id }) => id));
      const selected = chosen ? open.cases.filter((id) => chosen.includes(id)) : open.cases;
      const todo = selected.filter((id) => !done.has(id));
      const progress = new SuiteProgress(suite.name, todo.length);
      const chunks = splitIntoChunks(todo, open.chunk);
      const workers = Math.min(this.#options.workers ?? suite.workers, chunks.length);
      await Promise.all(
        Array.from({ length: workers }, () => this.#work(open, suite, chunks, journal, progress)),
      );
      progress.end();
      const cases = new Set(chosen ?? open.cases);
      const results = journal.listRows(this.#key).filter(({ id }) => cases.has(id));
      return { suite, wanted: cases.size, results };
    } finally {
      await open.close();
    }
  }

  async #work(
    open: OpenSuite,
    suite: Suite,
    chunks: string[][],
    journal: Journal,
    progress: SuiteProgress,
  ): Promise<void> {
    while (!this.#isOver) {
      const chunk = chunks.shift();
      if (!chunk) return;
      for await (const result of open.run(chunk)) {
        journal.add({ ...this.#key, suite: suite.name, ...result });
        progress.add(result.problems.length > 0);
      }
    }
  }
}

function splitIntoChunks(ids: readonly string[], size: number): string[][] {
  const chunks: string[][] = [];
  for (let at = 0; at < ids.length; at += size) chunks.push(ids.slice(at, at + size));
  return chunks;
}
