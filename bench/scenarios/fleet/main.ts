import { writeFileSync } from 'node:fs';
import { Command, InvalidArgumentError } from 'commander';
import { parsePositive } from '../../../test/tools/parse-positive.ts';
import { findProgram } from '../../../test/tools/programs.ts';
import { BackgroundLoad, describeMachine } from '../../harness/machine-info.ts';
import { formatOrigin, writeRepositoryFiles, writeSection } from '../../report/pages.ts';
import { type FleetResult, formatFleetChart, formatFleetTable } from './figures.ts';
import { measureRumeur } from './rumeur.ts';
import { measureSerf, readSerfVersion } from './serf.ts';

const DEFAULT_SIZES = [4, 40, 100];

const command = new Command('npm run bench -- fleet')
  .description(
    'Measures the cost of one peer in clusters of real processes, beside Serf if it is installed. Needs Linux, and about 80 MB per peer.',
  )
  .option('--sizes <list>', 'comma-separated numbers of peers', parseSizes, DEFAULT_SIZES)
  .option('--rounds <n>', 'runs of each size; the table shows the median and the range', parsePositive, 1)
  .option('--chart <file>', 'also draw the results into this SVG file')
  .option('--report', 'write the table and the chart of docs/internals/benchmarks.md', false)
  .option('--json', 'print the results of every round as JSON', false)
  .parse();
const { sizes, rounds, chart, report, json } = command.opts<{
  sizes: number[];
  rounds: number;
  chart?: string;
  report: boolean;
  json: boolean;
}>();
if (process.platform !== 'linux') command.error('error: this benchmark reads /proc, so run it on Linux');

// Without a handler, a signal would skip the exit handlers that kill the processes.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

const begin = performance.now();
const load = new BackgroundLoad();
const serf = findProgram('serf');
if (serf === undefined) printNote('Serf skipped: install serf');
const systems = serf === undefined ? (['Rumeur'] as const) : (['Rumeur', 'Serf'] as const);
const results = systems.flatMap((system) => sizes.map((size): FleetResult => ({ system, size, rounds: [] })));

// Only one fleet runs at a time, because the cost of a wake-up depends on the load of the machine.
for (let round = 1; round <= rounds; round++) {
  for (const result of results) {
    const { system, size } = result;
    const progress = (text: string): void =>
      printNote(`round ${round} of ${rounds}, ${system}, ${size}: ${text}`);
    progress('starting');
    const isSerf = system === 'Serf' && serf !== undefined;
    result.rounds.push(await (isSerf ? measureSerf(serf, size, progress) : measureRumeur(size, progress)));
    progress(JSON.stringify(result.rounds.at(-1), roundFigure));
  }
}

const machine = describeMachine(serf === undefined ? {} : { serf: readSerfVersion(serf) });
const versions = Object.entries(machine.versions).map(([name, version]) => `${name} ${version}`);
const runs = rounds === 1 ? 'One round' : `Median (lowest-highest) of ${rounds} rounds`;
const figures = `${formatFleetTable(results)}\n${runs}, with ${versions.join(', ')}.`;
if (json) {
  console.log(JSON.stringify({ machine, foreign: load.share(), results }));
} else {
  console.log(figures);
  console.log(formatOrigin(machine));
  load.warn();
}
if (chart !== undefined) writeFileSync(chart, formatFleetChart(results));
if (report) {
  writeSection('docs/internals/benchmarks.md', 'fleet', figures, machine);
  writeRepositoryFiles({ 'docs/internals/bench-fleet.svg': formatFleetChart(results) });
}

function parseSizes(text: string): number[] {
  const parsed = text.split(',').map(Number);
  if (parsed.every((size) => Number.isInteger(size) && size >= 2)) return parsed;
  throw new InvalidArgumentError('Expected integers of at least 2, such as 4,40.');
}

function printNote(text: string): void {
  const seconds = Math.round((performance.now() - begin) / 1000);
  console.error(`bench fleet: [${seconds} s] ${text}`);
}

function roundFigure(_key: string, value: unknown): unknown {
  return typeof value === 'number' ? Number(value.toFixed(2)) : value;
}
