import { Command } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { printRun } from '../leader/report.ts';
import { tortureBank } from './run.ts';

const options = new Command('npm run torture -- transactions')
  .description('Kills, pauses and partitions five peers during bank transfers across three leader buckets.')
  .option('--minutes <n>', 'duration of the run', parsePositive, 15)
  .option('--seed <n>', 'seed for the faults', parsePositive, 1)
  .option(
    '--max-timeouts <n>',
    "election timeouts until a killed coordinator's keys are usable",
    parsePositive,
    5,
  )
  .parse()
  .opts<{ minutes: number; seed: number; maxTimeouts: number }>();

await printRun(`five peers, three buckets, ${options.minutes} minutes, seed ${options.seed}`, (signal) =>
  tortureBank({ ...options, signal, onProgress: console.error }),
);
