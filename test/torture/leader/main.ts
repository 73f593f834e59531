import { Command } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { printRun } from './report.ts';
import { torture } from './run.ts';

const { minutes, seed } = new Command('npm run torture -- leader')
  .description(
    'Kills, pauses and partitions five voters under load, and checks all calls for linearizability. Needs faketime.',
  )
  .option('--minutes <n>', 'duration of the run', parsePositive, 30)
  .option('--seed <n>', 'seed for the faults', parsePositive, 1)
  .parse()
  .opts<{ minutes: number; seed: number }>();

await printRun(`five voters, ${minutes} minutes, seed ${seed}`, (signal) => torture(minutes, seed, signal));
