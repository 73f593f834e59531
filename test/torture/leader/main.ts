import { Command } from 'commander';
import { positive } from '../../tools/positive.js';
import { torture } from './run.js';

const { minutes, seed } = new Command('npm run torture -- leader')
  .description(
    'Kills, stops and cuts five voters under load, and checks every call for linearizability. Needs faketime.',
  )
  .option('--minutes <n>', 'how long', positive, 30)
  .option('--seed <n>', 'draws the faults', positive, 1)
  .parse()
  .opts<{ minutes: number; seed: number }>();

// A peer that is stopped just then would stay for ever.
const interrupt = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt.abort());

console.log(`five voters, ${minutes} minutes, seed ${seed}`);
const findings = await torture(minutes, seed, interrupt.signal);
if (interrupt.signal.aborted) findings.push({ text: 'it was interrupted', isWrong: true });
for (const { text, isWrong = false } of findings) console.log(`${isWrong ? 'WRONG' : '     '} ${text}`);
process.exitCode = findings.some(({ isWrong }) => isWrong) ? 1 : 0;
