/** Compares the import of a CSV file with the import of the same data as NDJSON. */
import { execFile } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { Command } from 'commander';
import { parsePositive } from '../../test/tools/parse-positive.js';
import { CLI, Cluster } from '../../test/tools/test-peer.js';
import { formatSeries } from '../harness/stats.js';
import { formatAlignedTable } from '../report/result-table.js';

const FORMATS = ['ndjson', 'csv'] as const;
type Format = (typeof FORMATS)[number];
const ROWS_PER_CHUNK = 1000;
/** A prime, so that the ids are distinct but not sorted. */
const ID_STEP = 7919;
const KIB_PER_MIB = 1024;
const REPORT_PEAK_MEMORY =
  "data:text/javascript,process.on('exit',()=>console.log(process.resourceUsage().maxRSS))";

const { rows, rounds } = new Command('npm run bench -- import')
  .description('Imports the same records as CSV and as NDJSON, each into a new peer.')
  .option('--rows <n>', 'records of five fields', parsePositive, 1_000_000)
  .option('--rounds <n>', 'rounds, each with both formats', parsePositive, 3)
  .parse()
  .opts<Record<'rows' | 'rounds', number>>();

function formatRow(format: Format, index: number): string {
  const id = String((index * ID_STEP) % rows);
  const value = { id, name: `Saint-Étienne ${index}`, region: 'Loire, France', lat: '45.43389', lng: '4.39' };
  if (format === 'ndjson') return `${JSON.stringify({ key: id, value })}\n`;
  return `${id},${value.name},"${value.region}",${value.lat},${value.lng}\n`;
}

function* generateFile(format: Format): Generator<string> {
  if (format === 'csv') yield 'id,name,region,lat,lng\n';
  for (let from = 0; from < rows; from += ROWS_PER_CHUNK) {
    const length = Math.min(ROWS_PER_CHUNK, rows - from);
    yield Array.from({ length }, (_, i) => formatRow(format, from + i)).join('');
  }
}

async function measure(format: Format): Promise<{ seconds: number; peakMiB: number }> {
  const cluster = new Cluster();
  try {
    const file = join(cluster.folder, `rows.${format}`);
    await pipeline(generateFile(format), createWriteStream(file));
    const { url } = await cluster.start('one', { port: 0 });
    const options = format === 'csv' ? ['--key', 'id'] : [];
    const args = ['--import', REPORT_PEAK_MEMORY, CLI, '--url', url, 'import', file, ...options];
    const startedAt = performance.now();
    const { stdout } = await promisify(execFile)(process.execPath, args);
    return { seconds: (performance.now() - startedAt) / 1000, peakMiB: Number(stdout) / KIB_PER_MIB };
  } finally {
    await cluster.stop();
  }
}

const results: Record<Format, { seconds: number; peakMiB: number }[]> = { ndjson: [], csv: [] };
for (let round = 1; round <= rounds; round++) {
  for (const format of FORMATS) {
    console.error(`round ${round} of ${rounds}: ${format}`);
    results[format].push(await measure(format));
  }
}
const cells = FORMATS.map((format) => [
  format,
  formatSeries(results[format].map(({ seconds }) => seconds)),
  formatSeries(results[format].map(({ seconds }, i) => seconds / (results.ndjson[i]?.seconds ?? NaN))),
  formatSeries(results[format].map(({ peakMiB }) => peakMiB)),
]);
console.log(formatAlignedTable([`${rows} rows`, 'seconds', 'to NDJSON', 'peak MiB of the command'], cells));
