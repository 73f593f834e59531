import type { PlacementRunResult } from './run-seed.ts';

/** The minimum average count of each event per seed. Below it, a passing run proves too little. */
const MIN_PER_SEED: Readonly<Record<string, number>> = {
  'acknowledged writes': 8,
  'settled writes read': 50,
  'final reads': 20,
  'tombstone collections': 0.5,
  'data messages checked': 10,
  'joining to serving': 1.5,
  'leaving to none': 0.3,
  'leaving to serving': 0.1,
  'shards handed over': 0.05,
  'writes handed over': 2,
  'label changes': 0.5,
  decommissions: 0.05,
  'quorums checked': 0.1,
  'acknowledged leader writes': 0.2,
  'bucket deletes': 0.15,
  'conflicts checked': 0.05,
  'joins with a zone': 0.5,
  'joins with signed labels': 0.15,
  crashes: 0.4,
  partitions: 0.4,
};

/** With fewer seeds, the averages vary too much for a minimum. */
const MIN_SEEDS = 30;

/** Adds up the results of several seeds. */
export class SeedSummary {
  readonly failures: Exclude<PlacementRunResult, { tally: unknown }>[] = [];
  readonly #counts = new Map<string, number>();
  #passed = 0;

  add(result: PlacementRunResult): void {
    if ('kind' in result) {
      this.failures.push(result);
      return;
    }
    this.#passed++;
    for (const [name, count] of result.tally) this.#counts.set(name, (this.#counts.get(name) ?? 0) + count);
  }

  get seeds(): number {
    return this.#passed + this.failures.length;
  }

  get counts(): Record<string, number> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  /** Lists the events that happened too rarely. */
  listIdle(): string[] {
    if (this.#passed < MIN_SEEDS) return [];
    return Object.entries(MIN_PER_SEED)
      .filter(([name, min]) => (this.#counts.get(name) ?? 0) < min * this.#passed)
      .map(([name]) => name);
  }
}
