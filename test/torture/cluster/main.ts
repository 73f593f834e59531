/** The cluster test. docs/internals/robustness.md explains it. */
import { rmSync } from 'node:fs';
import { Command, Option } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { getSeed } from '../../tools/seeds.ts';
import { createPlan, EVENTS, type PlannedStep } from './plan.ts';
import { formatCoverage, formatFailure, formatSteps, formatViolations, getKind } from './report.ts';
import { type PlanResult, runPlan } from './run-plan.ts';
import { shorten } from './shorten.ts';

const DEFAULT_MINUTES = 3;

const parseList = (list: string): number[] => list.split(',').map(Number);

const options = new Command('npm run torture -- cluster')
  .description('Runs random work, operator actions and faults against real peers, and checks the history.')
  .option(
    '--minutes <n>',
    `begin no further seed after this time (default without --seeds: ${DEFAULT_MINUTES})`,
    parsePositive,
  )
  .option('--seed <n>', 'the first seed (default: random)', parsePositive)
  .option('--seeds <n>', 'run this many seeds', parsePositive)
  .option('--steps <list>', 'run only these steps of each seed, such as 2,5', parseList)
  .addOption(
    new Option('--cover <list>', 'run these seeds, which must together perform every action and fault')
      .argParser(parseList)
      .conflicts(['minutes', 'seed', 'seeds', 'steps']),
  )
  .option('--no-shorten', 'do not repeat a failed seed with fewer steps')
  .option('--json', 'print the result as JSON')
  .parse()
  .opts<{
    minutes?: number;
    seed?: number;
    seeds?: number;
    steps?: number[];
    cover?: number[];
    shorten: boolean;
    json?: boolean;
  }>();

async function findNecessarySteps({ plan, recorder }: PlanResult): Promise<PlannedStep[]> {
  const executed = plan.steps.slice(0, recorder.steps);
  if (!options.shorten) return executed;
  const kinds = recorder.violations.map(getKind);
  return shorten(executed, async (steps) => {
    console.error(`  Trying the steps ${steps.map(({ number }) => number).join()}`);
    const result = await runPlan({ ...plan, steps });
    rmSync(result.folder, { recursive: true, force: true });
    return result.recorder.violations.some((violation) => kinds.includes(getKind(violation)));
  });
}

// An exit kills the peers, which the default handler of a signal would leave running.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const firstSeed = options.cover?.[0] ?? options.seed ?? getSeed();

function* generateSeeds(): Generator<number> {
  const endSeed = firstSeed + (options.seeds ?? Infinity);
  const minutes = options.minutes ?? (options.seeds === undefined ? DEFAULT_MINUTES : Infinity);
  const deadline = Date.now() + minutes * 60_000;
  for (let seed = firstSeed; seed < endSeed && Date.now() < deadline; seed++) yield seed;
}

const coveredPairs = new Set<string>();
const performed = new Set<string>();
const failures: { seed: number; violations: string[]; steps: PlannedStep[]; folder: string }[] = [];
let passed = 0;

console.error(`Starting at seed ${firstSeed}. A seed takes one to four minutes.`);
for (const seed of options.cover ?? generateSeeds()) {
  const plan = createPlan(seed);
  const steps = plan.steps.filter(({ number }) => options.steps?.includes(number) ?? true);
  const startedAt = Date.now();
  const result = await runPlan({ ...plan, steps });
  const { recorder, folder } = result;
  const seconds = Math.round((Date.now() - startedAt) / 1000);
  const size = `${plan.peers.length} peers, ${recorder.steps} steps, ${recorder.calls} calls, ${seconds} s`;
  for (const pair of recorder.coveredPairs) coveredPairs.add(pair);
  for (const event of recorder.performed) performed.add(event);
  if (recorder.violations.length === 0) {
    console.error(`seed ${seed} passed: ${size}`);
    passed++;
    continue;
  }
  console.error(`seed ${seed} FAILED: ${size}\n${formatFailure(result)}`);
  const necessarySteps = await findNecessarySteps(result);
  console.error(formatSteps(seed, necessarySteps));
  failures.push({ seed, violations: recorder.violations, steps: necessarySteps, folder });
}

const unperformed = options.cover ? EVENTS.filter((event) => !performed.has(event)) : [];
if (unperformed.length > 0) console.error(`FAILED: no seed has performed ${unperformed.join(', ')}`);
const hasPassed = failures.length === 0 && unperformed.length === 0;
// The end of the output is what people read first, and what a truncated log keeps.
const details =
  failures.length === 0
    ? [formatCoverage(coveredPairs)]
    : failures.map(({ seed, violations }) => `seed ${seed} FAILED:\n${formatViolations(violations)}`);
const summary = options.json
  ? JSON.stringify({ firstSeed, passed, failures, coveredPairs: [...coveredPairs].sort() })
  : [...details, `${passed} passed, ${failures.length} failed`].join('\n');
// A call that hangs has failed its seed, and must not keep the process alive.
process.stdout.write(`${summary}\n`, () => process.exit(hasPassed ? 0 : 1));
