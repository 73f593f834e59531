import { FAULT_KINDS, MOMENTS, STEP_KINDS } from './faults.ts';
import type { TransactionRunResult } from './run-seeds.ts';

/** The minimum average count of each event per seed. Below it, a passing run proves too little. */
const MIN_PER_SEED: Readonly<Record<string, number>> = {
  'commits in 1': 0.1,
  'commits in 2': 0.4,
  'commits in 3': 0.02,
  'failed checks': 0.02,
  KEY_LOCKED: 0.2,
  OUTCOME_UNKNOWN: 0.05,
  replays: 0.05,
  reads: 0.4,
  elections: 0.1,
  'recovery passes': 0.2,
};
const MIN_SEEDS = 200;

const FAULT_POINTS = STEP_KINDS.flatMap((step) =>
  FAULT_KINDS.flatMap((kind) => MOMENTS.map((moment) => `${kind} ${moment} ${step}`)),
);
/** A run of this many seeds must inject every fault at every moment of every step. */
const MIN_SEEDS_FOR_ALL_POINTS = 10_000;

/** Adds up the results of several seeds. */
export class TransactionSummary {
  readonly failures: Exclude<TransactionRunResult, { tally: unknown }>[] = [];
  passed = 0;
  readonly #counts = new Map<string, number>();

  add(result: TransactionRunResult): void {
    if ('kind' in result) {
      this.failures.push(result);
      return;
    }
    this.passed++;
    for (const [name, count] of result.tally) this.#counts.set(name, this.#get(name) + count);
  }

  #get(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  /** Lists the events that happened too rarely. */
  listIdle(): string[] {
    if (this.passed < MIN_SEEDS) return [];
    const rare = Object.entries(MIN_PER_SEED).filter(([name, min]) => this.#get(name) < min * this.passed);
    const points = this.passed < MIN_SEEDS_FOR_ALL_POINTS ? [] : FAULT_POINTS;
    return [...rare.map(([name]) => name), ...points.filter((point) => this.#get(point) === 0)];
  }

  format(): string {
    const events = [...this.#counts.keys()].filter((name) => !FAULT_POINTS.includes(name)).sort();
    const hits = FAULT_POINTS.map((point) => this.#get(point));
    const faults = hits.reduce((sum, count) => sum + count);
    const pointsHit = hits.filter((count) => count > 0).length;
    return [
      `${this.passed} seeds passed, ${this.failures.length} failed`,
      events.map((name) => `${name}: ${this.#get(name).toLocaleString('en-US')}`).join(', '),
      `${faults} faults at ${pointsHit} ` +
        `of ${hits.length} combinations of fault, moment and step, at least ${Math.min(...hits)} at each`,
    ].join('\n');
  }
}
