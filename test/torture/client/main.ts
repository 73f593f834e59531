import { Command } from 'commander';
import { Random } from '../../../src/model/base/random.js';
import { parsePositive } from '../../tools/parse-positive.js';
import { tortureClient } from './run.js';

const { seconds, seed, json } = new Command('npm run torture -- client')
  .description(
    'Makes mixed calls through the cluster client while three peers are killed, frozen, partitioned and restarted.',
  )
  .option('--seconds <n>', 'duration of the faults, which follow a rolling restart', parsePositive, 300)
  .option('--seed <n>', 'seed for the faults', parsePositive, 1)
  .option('--json', 'print the report as one line of JSON', false)
  .parse()
  .opts<{ seconds: number; seed: number; json: boolean }>();

// Shut down cleanly on a signal. Without a clean shutdown, a frozen peer would never exit.
const interrupt = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt.abort());

const faults = Random.fromNumber(seed);
const calls = Random.fromNumber(seed + 1);
const report = await tortureClient({
  seconds,
  random: { faults: () => faults.float(), calls: () => calls.float() },
  signal: interrupt.signal,
  progress: (text) => console.error(text),
});
const { failures, rollingRestart, watcher, violations } = report;
const failureCounts = Object.entries(failures).map(([code, count]) => `${count} ${code}`);
const lines = [
  `${report.calls} calls, ${seconds} s of faults, seed ${seed}; the longest took ${report.longestCallMs} ms`,
  `failed calls: ${failureCounts.join(', ') || 'none'}`,
  `rolling restart: ${rollingRestart.failed} of ${rollingRestart.calls} calls failed`,
  ...Object.entries(report.recoveryMs).map(([kind, times]) => `recovery (${kind}): ${times.join(', ')} ms`),
  ...report.counters.map(
    ({ key, value, acknowledged, unknown }) =>
      `counter ${key}: ${value}, with ${acknowledged} acknowledged and ${unknown} unknown`,
  ),
  `writes applied late after an unknown outcome: ${report.lateWrites}`,
  `watcher: ${watcher.keys} keys, ${watcher.restarts} restarts after CURSOR_EXPIRED`,
  ...violations.slice(0, 50).map((text) => `WRONG ${text}`),
  `${violations.length} violations`,
];
console.log(json ? JSON.stringify({ seconds, seed, ...report }) : lines.join('\n'));
process.exitCode = violations.length > 0 || interrupt.signal.aborted ? 1 : 0;
