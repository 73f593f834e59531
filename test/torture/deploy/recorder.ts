import { appendFileSync } from 'node:fs';
import { join } from 'node:path';

const PROBLEM_KINDS = [
  'failed requests',
  'lost logins',
  'wrong carts',
  'undone logouts',
  'wrong rate limits',
  'missed broadcasts',
  'lost locks',
  'failed calls',
  'failed steps',
  'low rates',
  'low rates on a busy CPU',
] as const;
export type ProblemKind = (typeof PROBLEM_KINDS)[number];

/** How many problems of each kind the report shows. The history has all. */
const MAX_EXAMPLES = 5;
/** Work this close to a kill counts as in flight, because busy processes need time to send it and to notice the kill. */
const IN_FLIGHT_MS = 500;
/** Work that was in flight at a kill must fail within this time, or succeed. */
const MAX_FAILURE_DELAY_MS = 5000;

/** Counts what the users see in one run, and writes the steps and problems to `history.log`. */
export class Recorder {
  step = 'start';
  jobs = 0;
  checkedCarts = 0;
  /** Checked carts per second, over the whole run. */
  rate = 0;
  deliveries = 0;
  /** Broadcasts that a socket missed because its server changed peers, and for which it received `reload`. */
  reportedMisses = 0;
  slowestRequest = { ms: 0, step: '' };
  readonly problems: { readonly kind: ProblemKind; readonly text: string }[] = [];
  readonly #historyFile: string;
  #requests = 0;
  #interruptions = 0;
  #killedAt = -Infinity;

  constructor(folder: string) {
    this.#historyFile = join(folder, 'history.log');
  }

  beginStep(step: string): void {
    this.step = step;
    this.#log(step);
  }

  endStep(rate: number, idlePercent: number): void {
    this.#log(`  ${rate} carts per second, CPU ${idlePercent}% idle`);
  }

  /** Returns a function that computes the checked carts per second since this call. */
  measureRate(): () => number {
    const startedAt = performance.now();
    const { checkedCarts } = this;
    return () => Math.floor((1000 * (this.checkedCarts - checkedCarts)) / (performance.now() - startedAt));
  }

  addKill(): void {
    this.#killedAt = performance.now();
  }

  get isJustAfterKill(): boolean {
    return performance.now() < this.#killedAt + MAX_FAILURE_DELAY_MS;
  }

  wasInFlightAtKill(startedAt: number, endedAt = performance.now()): boolean {
    return startedAt < this.#killedAt + IN_FLIGHT_MS && endedAt > this.#killedAt - IN_FLIGHT_MS;
  }

  /** Records a failure that a kill excuses. */
  addInterruption(detail: string): void {
    this.#interruptions++;
    this.#log(`  interrupted: ${detail}`);
  }

  addFailedCall(code: string, detail: string): void {
    if (code === 'OUTCOME_UNKNOWN' && this.isJustAfterKill) this.addInterruption(detail);
    else this.addProblem(code === 'LOCK_LOST' ? 'lost locks' : 'failed calls', detail);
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
      `${this.checkedCarts} carts checked, ${this.rate} per second`,
      `slowest request: ${this.slowestRequest.ms} ms (${this.slowestRequest.step})`,
      `deliveries replaced by a reload: ${this.reportedMisses}`,
      `interrupted by a kill: ${this.#interruptions}`,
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
