import { describeMachine } from '../../harness/machine-info.ts';
import { writeSection } from '../../report/pages.ts';
import { type GossipBenchOptions, HELP, parseGossipOptions } from './options.ts';
import { RunProgress } from './progress.ts';
import {
  formatMarkdownTable,
  type RowResults,
  type ExperimentRow,
  type ExperimentTable,
} from './markdown-table.ts';
import { buildExperiments } from './experiments.ts';

/** @returns the exit code */
export function main(argv: readonly string[]): number {
  let options: GossipBenchOptions;
  try {
    const tableNames = buildExperiments({ quick: false }).map(({ name }) => name);
    options = parseGossipOptions(argv, tableNames);
  } catch (error) {
    process.stderr.write(`bench gossip: ${(error as Error).message}\n\n${HELP}`);
    return 2;
  }
  if (options.help) process.stdout.write(HELP);
  else runTable(options);
  return 0;
}

function runTable({ quick, seeds, only, json, report }: GossipBenchOptions): void {
  const begin = performance.now();
  const results: Record<string, RowResults[]> = {};
  for (const table of buildExperiments({ quick })) {
    if (only.length > 0 && !only.includes(table.name)) continue;
    const outcomes = table.rows.map((row) => measureRow(table, row, seeds));
    results[table.name] = outcomes;
    const text = formatMarkdownTable(table, outcomes);
    if (!json) process.stdout.write(`${text}\n`);
    if (report) {
      writeSection('docs/internals/benchmarks.md', table.name, text, describeMachine());
    }
  }
  if (json) process.stdout.write(`${JSON.stringify(results)}\n`);
  process.stderr.write(`bench gossip: ${Math.round((performance.now() - begin) / 1000)} s\n`);
}

function measureRow({ name, strategies }: ExperimentTable, row: ExperimentRow, seeds: number): RowResults {
  const figures = Object.entries(strategies).map(([strategy, mode]) => {
    const runs = Array.from({ length: seeds }, (_, i) => {
      const progress = new RunProgress(`${name}, ${row.label}, ${strategy}, seed ${i + 1}`);
      const result = row.run({ seed: i + 1, strategy: mode, progress: (share) => progress.report(share) });
      progress.end();
      return result;
    });
    return [strategy, runs] as const;
  });
  return { label: row.label, goal: row.goal, figures: Object.fromEntries(figures) };
}
