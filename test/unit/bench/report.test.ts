import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatBarChart } from '../../../bench/report/chart.ts';
import { formatConditions, formatRatioTable } from '../../../bench/report/comparison-tables.ts';
import { renderDocs } from '../../../bench/report/docs-report.ts';
import { parseOptions } from '../../../bench/harness/options.ts';
import { mergeResults, type BenchResults } from '../../../bench/report/results.ts';
import { ROOT } from '../../tools/markdown.ts';

const results: BenchResults = {
  date: '2026-01-01',
  machine: {
    commit: 'abc1234',
    cpu: 'CPU',
    cores: 2,
    memoryGiB: 8,
    system: 'Linux',
    node: '20',
    versions: { Redis: '7' },
  },
  sizes: parseOptions([]).sizes,
  scenarios: {
    write: {
      seconds: 1,
      rounds: [
        { fsync: { replicated: 10 }, redis: { replicated: 10 }, etcd: { replicated: 5 } },
        { fsync: { replicated: 60 }, redis: { replicated: 20 } },
        { fsync: { replicated: 40 }, redis: { replicated: 80 } },
      ],
    },
    'catch-up': {
      seconds: 1,
      foreign: 0.2,
      rounds: [{ fsync: { join: 400, memory: 100 }, redis: { join: 200, memory: 200 } }],
    },
  },
};

/** Returns the cells after the label of a table row. */
function findRow(table: string, label: string): string[] | undefined {
  for (const line of table.split('\n')) {
    const cells = line.split('|').slice(1, -1);
    const [rowLabel, ...values] = cells.map((cell) => cell.trim());
    if (rowLabel === label) return values;
  }
  return undefined;
}

describe('the benchmark report', () => {
  test('compares only the rounds in which both systems were measured, and omits absent systems', () => {
    const table = formatRatioTable(results, ['redis', 'nats', 'etcd']);
    expect(findRow(table, 'figure')).toEqual(['Rumeur / Redis', 'Rumeur / etcd', 'better']);
    expect(findRow(table, 'replicated sets/s')).toEqual(['1.00 (0.500-3.00)', '2.00', 'more']);
  });

  test('names the scenarios that other programs disturbed', () => {
    expect(formatConditions(results).match(/DISTURBED.*/g)).toEqual([
      'DISTURBED: other programs used 20% of the CPU during catch-up.',
    ]);
  });

  test('fills the marked sections of the real pages, and a second run changes nothing', () => {
    const files = renderDocs(results, [], (path) => readFileSync(join(ROOT, path), 'utf8'));
    expect(files['docs/internals/benchmarks.md']).toContain('](bench-costs.svg)');
    expect(files['docs/internals/bench-costs.svg']).toContain('join of 100,000 keys');
    expect(renderDocs(results, [], (path) => files[path] ?? '')).toEqual(files);
  });

  test('names the commit in its section', () => {
    const files = renderDocs(results, [], (path) => readFileSync(join(ROOT, path), 'utf8'));
    const section = files['docs/internals/benchmarks.md']?.split('bench:rivals -->')[1];
    expect(section).toContain('Recorded at commit `abc1234`');
  });

  test('never combines the scenarios of two commits', () => {
    const later = { ...results, machine: { ...results.machine, commit: 'def5678' }, scenarios: {} };
    expect(mergeResults(results, later)).toEqual(later);
  });

  test('draws bars in proportion to the medians', () => {
    const bars = [100, 25].map((median) => ({ name: 'a', median, min: median, max: median }));
    const chart = formatBarChart('chart', [{ title: 'panel', bars }]);
    const widths = chart.matchAll(/width="(\d+)" height="15"/g);
    expect(Array.from(widths, ([, width]) => Number(width))).toEqual([220, 55]);
  });

  test('keeps the scenarios of an earlier run only if machine and sizes are equal', () => {
    const write = { seconds: 2, rounds: [] };
    const later = { ...results, machine: { ...results.machine, versions: {} }, scenarios: { write } };
    expect(mergeResults(results, later)).toEqual({ ...results, scenarios: { ...results.scenarios, write } });
    const smaller = { ...later, sizes: parseOptions(['--quick']).sizes };
    expect(mergeResults(results, smaller)).toEqual(smaller);
  });
});
