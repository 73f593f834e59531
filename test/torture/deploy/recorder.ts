import { appendFileSync } from 'node:fs';
import { join } from 'node:path';

const PROBLEM_KINDS = [
  'failed requests',
  'lost logins',
  'missed broadcasts',
  'lost locks',
  'failed calls',
  'failed steps',
] as const;
type ProblemKind = (typeof PROBLEM_KINDS)[number];

/** How many problems of each kind the report shows. The history has all. */
const MAX_EXAMPLES = 5;

/** Counts what the users see in one run, and writes the steps and problems to `history.log`. */
export class Recorder {
  step = 'start';
  jobs = 0;
  deliveries = 0;
  /** Broadcasts that a socket missed because its server changed peers, and for which it received `reload`. */
  reportedMisses = 0;
  slowestRequest = { ms: 0, step: '' };
  readonly problems: { readonly kind: ProblemKind; readonly text: string }[] = [];
  readonly #historyFile: string;
  #requests = 0;

  constructor(folder: string) {
    this.#historyFile = join(folder, 'history.log');
  }

  beginStep(step: string): void {
    this.step = step;
    this.#log(step);
  }

  addProblem(kind: ProblemKind, detail: string): void {
    this.problems.push({ kind, text: `${this.step}: ${detail}` });
    this.#log(`  ${kind}: ${detail}`);
  }

  /** @param step the step in which the request began */
  addRequest(ms: number, step: string): void {
    this.#requests++;
    if (ms > this.slowestRequest.ms) this.slowestRequest = { ms: Math.ceil(ms), step };
  }

  formatReport(): string {
    const lines = [
      `${this.#requests} requests, ${this.deliveries} deliveries of broadcasts, ${this.jobs} jobs`,
      `slowest request: ${this.slowestRequest.ms} ms (${this.slowestRequest.step})`,
      `deliveries replaced by a reload: ${this.reportedMisses}`,
    ];
    for (const kind of PROBLEM_KINDS) {
      const texts = this.problems.filter((problem) => problem.kind === kind).map(({ text }) => `  ${text}`);
      const examples = [...new Set(texts)].slice(0, MAX_EXAMPLES);
      lines.push(`${kind}: ${texts.length}`, ...examples);
    }
    return lines.map((line) => `  ${line}`).join('\n');
  }

  #log(line: string): void {
    appendFileSync(this.#historyFile, `${new Date().toISOString()} ${line}\n`);
  }
}
