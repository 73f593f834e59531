/** The deploy test. docs/internals/simulator.md explains it. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { THIS_CHECKOUT } from '../../../bench/systems/rumeur-peer.ts';
import { parsePositive } from '../../tools/parse-positive.ts';
import { Recorder } from './recorder.ts';
import { type ProfileName, PROFILES, runDeploy } from './run.ts';
import { scalePace, type SetupName, SETUPS } from './testbed.ts';

const SETUP_NAMES = Object.keys(SETUPS);

const command = new Command('npm run torture -- deploy')
  .description(
    'Restarts, adds and removes the processes of an application behind nginx, and counts what its users see.',
  )
  .addOption(
    new Option('--setup <names...>', 'the setups to run').choices(SETUP_NAMES).default(SETUP_NAMES, 'all'),
  )
  .addOption(
    new Option('--profile <name>', 'make planned changes, or kill hosts')
      .choices(Object.keys(PROFILES))
      .default('planned'),
  )
  .option('--repeat <n>', 'number of runs of each setup', parsePositive, 1)
  .option('--users <n>', 'number of shoppers; the minimum rate changes in proportion', parsePositive)
  .option('--allow-slow', 'report a low rate on a busy CPU, but do not fail for it', false)
  .option('--checkout <folder>', 'take the build from another checkout')
  .option('--keep', 'keep the logs and data of a passed run too', false)
  .parse();
const options = command.opts<{
  setup: SetupName[];
  profile: ProfileName;
  repeat: number;
  users?: number;
  allowSlow: boolean;
  checkout?: string;
  keep: boolean;
}>();
const checkout = resolve(options.checkout ?? THIS_CHECKOUT);
if (!Number.isInteger(options.repeat)) {
  command.error(`error: --repeat must be an integer, got ${options.repeat}`);
}
if (options.users !== undefined && !Number.isInteger(options.users)) {
  command.error(`error: --users must be an integer, got ${options.users}`);
}
if (!existsSync(join(checkout, 'dist/lib'))) {
  command.error(`error: ${checkout} has no build; run \`npm ci\` there`);
}

function hasPassed({ problems }: Recorder): boolean {
  return problems.every(({ kind }) => kind === 'low rates on a busy CPU' && options.allowSlow);
}

async function runAndReport(setup: SetupName, run: number): Promise<Recorder> {
  const title = `${setup}, ${options.profile}, run ${run} of ${options.repeat}`;
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-deploy-'));
  const recorder = new Recorder(folder);
  const startedAt = performance.now();
  console.error(`${title}: starting`);
  const pace = scalePace(SETUPS[setup].pace, options.users);
  await runDeploy(options.profile, pace, { setup, checkout, folder, recorder });
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  const verdict = hasPassed(recorder) ? 'passed' : 'FAILED';
  console.log(`${title}: ${verdict} in ${seconds} s\n${recorder.formatReport()}`);
  if (hasPassed(recorder) && !options.keep) rmSync(folder, { recursive: true, force: true });
  else console.log(`  history, logs and data: ${folder}`);
  return recorder;
}

// Without a handler, a signal would skip the exit handler that ends the processes.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

const summary: string[] = [];
for (const setup of options.setup) {
  let passed = 0;
  let slowestMs = 0;
  for (let run = 1; run <= options.repeat; run++) {
    const recorder = await runAndReport(setup, run);
    if (hasPassed(recorder)) passed++;
    else process.exitCode = 1;
    slowestMs = Math.max(slowestMs, recorder.slowestRequest.ms);
  }
  summary.push(`${setup}: ${passed} of ${options.repeat} passed, slowest request ${slowestMs} ms`);
}
console.log(`\n${summary.join('\n')}`);
