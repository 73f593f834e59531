import { describe, expect, test } from '@jest/globals';
import { parseGossipOptions } from '../../../bench/scenarios/gossip/options.ts';
import { formatMarkdownTable, type ExperimentTable } from '../../../bench/scenarios/gossip/markdown-table.ts';
import { buildExperiments } from '../../../bench/scenarios/gossip/experiments.ts';
import { extractProse, readPage } from '../../tools/markdown.ts';

const TABLE: ExperimentTable = {
  name: 'hops',
  title: 'Hops',
  note: 'Path lengths.',
  strategies: { trees: { kind: 'tree' }, flooding: { kind: 'flood' } },
  metrics: [
    { name: 'mean', aggregate: 'mean', format: (value) => value.toFixed(1) },
    { name: 'reached', aggregate: 'min', format: String },
    { name: 'longest', aggregate: 'max', format: String },
  ],
  rows: [],
};

describe('the tables of `npm run bench -- gossip`', () => {
  test('have a column per metric and strategy, aggregated over all seeds', () => {
    const trees = [
      { mean: 1, reached: 0.9, longest: 4 },
      { mean: 2, reached: 1, longest: 7 },
    ];
    const flooding = [{ mean: 3, reached: null, longest: 2 }];
    const outcome = { label: 'mesh of 16', goal: '<= 2', figures: { trees, flooding } };
    expect(formatMarkdownTable(TABLE, [outcome]).split('\n').slice(0, -1)).toEqual([
      '### Hops',
      '',
      'Path lengths.',
      '',
      '| cluster | goal | mean: trees | mean: flooding | reached: trees | reached: flooding | longest: trees | longest: flooding |',
      '| --- | --- | --- | --- | --- | --- | --- | --- |',
      '| mesh of 16 | <= 2 | 1.5 | 3.0 | 0.9 | never | 7 | 2 |',
    ]);
  });

  // Computing all rows takes minutes, so this test checks only the first row. That is enough to notice when
  // the replica has changed but the page was not regenerated.
  test('match the headers and the first row in docs/internals/benchmarks.md', () => {
    const text = extractProse(readPage('docs/internals/benchmarks.md'));
    for (const table of buildExperiments({ quick: false })) {
      expect(text).toContain(formatMarkdownTable(table, []).trimEnd());
    }
    const [table] = buildExperiments({ quick: false });
    const row = table?.rows[0];
    if (!table || !row) throw new Error('there is no table');
    const figures = Object.entries(table.strategies).map(([name, strategy]) => {
      const measured = row.run({ seed: 1, strategy, progress: () => undefined });
      return [name, [measured]] as const;
    });
    const outcome = { label: row.label, goal: row.goal, figures: Object.fromEntries(figures) };
    expect(text).toContain(formatMarkdownTable(table, [outcome]).trimEnd());
  });

  test('can be selected by name', () => {
    const names = buildExperiments({ quick: false }).map(({ name }) => name);
    expect(parseGossipOptions(['--only', 'background,loss', '--seeds', '3'], names)).toMatchObject({
      only: ['background', 'loss'],
      seeds: 3,
    });
    expect(() => parseGossipOptions(['--only', 'hop'], names)).toThrow("unknown table 'hop'");
    expect(() => parseGossipOptions(['--seeds', '0'], names)).toThrow("from 1 to 100, got '0'");
  });
});
