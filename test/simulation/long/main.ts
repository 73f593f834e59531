import { mkdirSync, readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { formatFailure, tryPlan, type SeedFailure } from '../try-seed.ts';
import { drawPlan } from '../plan/draw.ts';
import type { Plan } from '../plan/plan.ts';
import { SimulationLog } from './log.ts';
import { type LongOptions, parseOptions } from './options.ts';
import { SeedProgress } from './progress.ts';
import { hashCodeVersion } from './code-version.ts';
import { WorkerProcess } from './worker-process.ts';
import type { Job, Report } from './worker.ts';

/** Seeds per job. Stopping a run loses at most one job per worker. */
const JOB_SEEDS = 50;
/**
 * How many failing plans to shrink for each kind of violation. Further plans are logged at their full size.
 */
const MAX_REDUCED_PER_KIND = 3;

/** Runs the command. Returns the exit code, which is 1 if there was a violation. */
export async function main(argv: readonly string[]): Promise<number> {
  const options = parseOptions(argv);
  if ('text' in options) {
    const stream = options.code === 0 ? process.stdout : process.stderr;
    stream.write(options.text);
    return options.code;
  }
  return options.plan === undefined ? await runSeeds(options) : runPlanFile(options.plan, options.reduceMs);
}

function runPlanFile(path: string, reduceMs: number): number {
  const read = JSON.parse(readFileSync(path, 'utf8')) as Plan | { plan: Plan };
  const result = tryPlan('plan' in read ? read.plan : read, reduceMs);
  process.stdout.write(result.ok ? 'no violations\n' : `${formatFailure(result.finding)}\n`);
  return result.ok ? 0 : 1;
}

async function runSeeds(options: LongOptions): Promise<number> {
  const path = resolve(options.log);
  mkdirSync(dirname(path), { recursive: true });
  const log = new SimulationLog(path);
  const version = hashCodeVersion();
  const jobs = buildJobs(options).filter(({ from, to }) => options.again || !log.hasRun(version, from, to));
  const left = jobs.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  process.stderr.write(
    `code ${version}: running ${left} of ${options.seeds} seeds in ${options.workers} processes; log ${options.log}\n`,
  );
  const scheduler = new JobScheduler(log, version, new SeedProgress(left), jobs);
  const workerCount = Math.min(options.workers, jobs.length);
  await Promise.all(Array.from({ length: workerCount }, () => scheduler.runWorkers()));
  return scheduler.end();
}

function buildJobs({ from, seeds, reduceMs }: LongOptions): Job[] {
  const jobs: Job[] = [];
  for (let first = from; first < from + seeds; first += JOB_SEEDS) {
    jobs.push({ from: first, to: Math.min(first + JOB_SEEDS, from + seeds) - 1, reduceMs, reducedKinds: [] });
  }
  return jobs;
}

/** Distributes jobs to worker processes and logs their reports. */
class JobScheduler {
  readonly #log: SimulationLog;
  readonly #version: string;
  readonly #progress: SeedProgress;
  readonly #jobs: Job[];
  readonly #kinds = new Map<string, number>();
  #failures = 0;

  constructor(log: SimulationLog, version: string, progress: SeedProgress, jobs: readonly Job[]) {
    this.#log = log;
    this.#version = version;
    this.#progress = progress;
    this.#jobs = [...jobs];
  }

  /** Runs jobs until none are left, starting a new worker whenever a seed kills the previous one. */
  async runWorkers(): Promise<void> {
    while (this.#jobs.length > 0) {
      const worker = new WorkerProcess();
      for (let job = this.#jobs.shift(); job; job = this.#jobs.shift()) {
        const reducedKinds = [...this.#kinds]
          .filter(([, n]) => n >= MAX_REDUCED_PER_KIND)
          .map(([kind]) => kind);
        const result = await worker.run({ ...job, reducedKinds });
        if ('died' in result) {
          this.#recordCrash(job, result.died, result.why);
          break;
        }
        this.#recordReport(result);
      }
      worker.end();
    }
  }

  #recordCrash(job: Job, seed: number, why: string): void {
    this.#recordFailure({ seed, kind: 'died', message: why, plan: drawPlan(seed), tries: 0 });
    if (seed < job.to) this.#jobs.unshift({ ...job, from: seed + 1 });
    if (seed > job.from) this.#jobs.unshift({ ...job, to: seed - 1 });
    this.#progress.add({ failures: 1 });
  }

  #recordReport({ from, to, seconds, virtualSeconds, findings }: Report): void {
    for (const finding of findings) this.#recordFailure(finding);
    const failures = findings.length;
    this.#log.add({ kind: 'range', version: this.#version, from, to, seconds, virtualSeconds, failures });
    this.#progress.add({ seeds: to - from + 1, failures, seconds, virtualSeconds });
  }

  #recordFailure(finding: SeedFailure): void {
    const { seed, kind, message, plan } = finding;
    this.#failures++;
    const seen = (this.#kinds.get(kind) ?? 0) + 1;
    this.#kinds.set(kind, seen);
    this.#log.add({ kind: 'failure', version: this.#version, seed, what: kind, message, plan });
    if (seen <= MAX_REDUCED_PER_KIND) process.stdout.write(`\n${formatFailure(finding)}\n`);
  }

  end(): number {
    this.#progress.end();
    for (const [kind, n] of this.#kinds) process.stdout.write(`${String(n).padStart(6)}  ${kind}\n`);
    process.stdout.write(`${this.#progress.text()}\n`);
    return this.#failures > 0 ? 1 : 0;
  }
}
