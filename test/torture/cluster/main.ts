/** The cluster test. docs/internals/simulator.md explains it. */
import { rmSync } from 'node:fs';
import { Command, Option } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { getSeed } from '../../tools/seeds.ts';
import { runAllThemes } from './cover.ts';
import { getTotalLagMs, measureLag } from './machine-lag.ts';
import { type ClusterPlan, createPlan, EVENTS, type PlannedStep } from './plan.ts';
import {
  formatCoverage,
  formatFailure,
  formatSteps,
  formatViolations,
  getKind,
  mergeSummaries,
  type RunSummary,
} from './report.ts';
import { type PlanResult, runPlan } from './run-plan.ts';
import { shorten } from './shorten.ts';
import { createThemePlan, THEME_NAMES, type ThemeName } from './themes.ts';

const DEFAULT_MINUTES = 3;
const SEED_OPTIONS = ['minutes', 'seed', 'seeds'];

const parseList = (list: string): number[] => list.split(',').map(Number);
const formatSeconds = (ms: number): string => `${Math.round(ms / 1000)} s`;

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
  .addOption(new Option('--theme <name>', 'run this fixed plan').choices(THEME_NAMES).conflicts(SEED_OPTIONS))
  .addOption(
    new Option(
      '--cover',
      'run all themes with --allow-slow; they must perform every action and fault',
    ).conflicts([...SEED_OPTIONS, 'steps', 'theme']),
  )
  .option('--allow-slow', 'accept a timeout that the measured lag of the machine explains')
  .option('--no-shorten', 'do not repeat a failed seed with fewer steps')
  .option('--json', 'print the result as JSON')
  .parse()
  .opts<{
    minutes?: number;
    seed?: number;
    seeds?: number;
    steps?: number[];
    theme?: ThemeName;
    cover?: true;
    allowSlow?: true;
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

async function runAndReport(name: string, selector: string, plan: ClusterPlan): Promise<RunSummary> {
  const steps = plan.steps.filter(({ number }) => options.steps?.includes(number) ?? true);
  const startedAt = Date.now();
  const lagBeforeMs = getTotalLagMs();
  const result = await runPlan({ ...plan, steps });
  const { recorder, folder } = result;
  const { violations, excused } = recorder;
  const duration = formatSeconds(Date.now() - startedAt);
  const facts = [
    `${plan.peers.length} peers`,
    `${recorder.steps} steps`,
    `${recorder.calls} calls`,
    duration,
  ];
  if (options.allowSlow) {
    facts.push(
      `${formatSeconds(getTotalLagMs() - lagBeforeMs)} of lag`,
      `${excused.length} timeouts accepted`,
    );
  }
  const coverage = { coveredPairs: [...recorder.coveredPairs], performed: [...recorder.performed] };
  if (violations.length === 0) {
    console.error(`${name} passed: ${facts.join(', ')}`);
    return { passed: 1, failures: [], ...coverage };
  }
  console.error(`${name} FAILED: ${facts.join(', ')}\n${formatFailure(result)}`);
  const necessarySteps = await findNecessarySteps(result);
  console.error(formatSteps(selector, necessarySteps));
  return { passed: 0, failures: [{ selector, violations, steps: necessarySteps, folder }], ...coverage };
}

async function runSeeds(): Promise<RunSummary[]> {
  const firstSeed = options.seed ?? getSeed();
  const endSeed = firstSeed + (options.seeds ?? Infinity);
  const minutes = options.minutes ?? (options.seeds === undefined ? DEFAULT_MINUTES : Infinity);
  const deadline = Date.now() + minutes * 60_000;
  const summaries: RunSummary[] = [];
  console.error(`Starting at seed ${firstSeed}. A seed takes one to four minutes.`);
  for (let seed = firstSeed; seed < endSeed && Date.now() < deadline; seed++) {
    summaries.push(await runAndReport(`seed ${seed}`, `--seed ${seed} --seeds 1`, createPlan(seed)));
  }
  return summaries;
}

async function runSelected(): Promise<RunSummary[]> {
  const { cover, theme } = options;
  if (cover) return runAllThemes();
  if (theme) return [await runAndReport(`theme ${theme}`, `--theme ${theme}`, createThemePlan(theme))];
  return runSeeds();
}

// An exit kills the peers, which the default handler of a signal would leave running.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
if (options.allowSlow) measureLag();

const summary = mergeSummaries(await runSelected());
const { passed, failures, coveredPairs, performed } = summary;
const unperformed = options.cover ? EVENTS.filter((event) => !performed.includes(event)) : [];
if (unperformed.length > 0) console.error(`FAILED: no theme has performed ${unperformed.join(', ')}`);
const hasPassed = failures.length === 0 && unperformed.length === 0;
// The end of the output is what people read first, and what a truncated log keeps.
const details =
  failures.length === 0
    ? [formatCoverage(new Set(coveredPairs))]
    : failures.map(({ selector, violations }) => `${selector} FAILED:\n${formatViolations(violations)}`);
const text = options.json
  ? JSON.stringify(summary)
  : [...details, `${passed} passed, ${failures.length} failed`].join('\n');
// A call that hangs has failed its seed, and must not keep the process alive.
process.stdout.write(`${text}\n`, () => process.exit(hasPassed ? 0 : 1));
