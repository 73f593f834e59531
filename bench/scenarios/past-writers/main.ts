import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { Command } from 'commander';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { formatAlignedTable } from '../../report/result-table.js';
import { formatNumber } from '../../harness/stats.js';
import { type HistoryMetrics, measureHistory, type HistorySizes } from './measure.js';

const { few, many, ...sizes } = new Command('npm run bench -- past-writers')
  .description('Compares the CPU time and bytes of the same writes made by few and by many past writers.')
  .option('--few <n>', 'past writers in the small history', parsePositive, 10)
  .option('--many <n>', 'past writers in the large history', parsePositive, 10_000)
  .option('--writes <n>', 'writes in each history', parsePositive, 10_000)
  .option('--rounds <n>', 'handshakes and start-ups to measure; the table shows medians', parsePositive, 7)
  .option('--compact', 'compact the log before the measurements', false)
  .parse()
  .opts<HistorySizes & { few: number; many: number }>();

async function run(writers: number, rounds = sizes.rounds): Promise<HistoryMetrics> {
  const folder = await mkdtemp(join(tmpdir(), 'rumeur-history-'));
  try {
    return await measureHistory(folder, writers, { ...sizes, rounds });
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

// Warm up the JIT compiler, so that compilation time does not inflate the first measurement.
await run(many, 2);
const base = await run(few);
const large = await run(many);
const rows = Object.entries(base).map(([label, value]) => {
  const largeValue = large[label] ?? NaN;
  return [label, formatNumber(value), formatNumber(largeValue), (largeValue / value).toFixed(2)];
});
process.stdout.write(`${formatAlignedTable(['', `${few} writers`, `${many} writers`, 'ratio'], rows)}\n`);
