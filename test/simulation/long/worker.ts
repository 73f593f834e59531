import { type SeedFailure, tryPlan, trySeed } from '../try-seed.ts';

export interface Job {
  readonly from: number;
  readonly to: number;
  /** Time limit for reducing each failing plan, in milliseconds. */
  readonly reduceMs: number;
  /**
   * The kinds of violation for which enough plans have been reduced. Further failures of these kinds are not
   * reduced.
   */
  readonly reducedKinds: readonly string[];
}

/** Sent before each seed, so that the parent knows which seed hung or killed the worker. */
export interface SeedStarted {
  readonly began: number;
}

export interface Report {
  readonly from: number;
  readonly to: number;
  readonly seconds: number;
  readonly virtualSeconds: number;
  readonly findings: readonly SeedFailure[];
  /** Counts of actions, messages and checks. */
  readonly tally: readonly (readonly [string, number])[];
}

export function runJob(job: Job, onSeedStarted: (began: SeedStarted) => void): Report {
  const begin = performance.now();
  const findings: SeedFailure[] = [];
  const tally = new Map<string, number>();
  let virtualMs = 0;
  for (let seed = job.from; seed <= job.to; seed++) {
    onSeedStarted({ began: seed });
    const result = trySeed(seed, 0);
    if (!result.ok) {
      findings.push(reduceFailure(result.finding, job));
      continue;
    }
    virtualMs += result.outcome.world.now;
    for (const [what, n] of result.outcome.tally) tally.set(what, (tally.get(what) ?? 0) + n);
  }
  const seconds = (performance.now() - begin) / 1000;
  const { from, to } = job;
  return { from, to, seconds, virtualSeconds: virtualMs / 1000, findings, tally: [...tally] };
}

function reduceFailure(finding: SeedFailure, { reducedKinds, reduceMs }: Job): SeedFailure {
  if (reducedKinds.includes(finding.kind)) return finding;
  const again = tryPlan(finding.plan, reduceMs);
  return again.ok ? finding : again.finding;
}

// When forked as a worker, run one job per message.
if (process.send) {
  process.on('message', (job: Job) => {
    const report = runJob(job, (started) => process.send?.(started));
    process.send?.(report);
  });
  process.on('disconnect', () => process.exit(0));
}
