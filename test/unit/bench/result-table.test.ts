import { describe, expect, test } from '@jest/globals';
import { evaluate, type RowSpec, formatResultTable } from '../../../bench/report/result-table.ts';

const spec: RowSpec = {
  scenario: 'write',
  figure: 'replicated',
  variant: 'fsync',
  against: 'plain',
  label: 'sets/s',
  better: 'more',
};

describe('the benchmark result table', () => {
  test('computes ratios per round, not from the medians', () => {
    const row = evaluate(spec, [
      { fsync: { replicated: 10 }, plain: { replicated: 10 } },
      { fsync: { replicated: 60 }, plain: { replicated: 20 } },
      { fsync: { replicated: 40 }, plain: { replicated: 80 } },
    ]);
    expect(row).toMatchObject({
      ours: { median: 40, min: 10, max: 60 },
      theirs: { median: 20, min: 10, max: 80 },
      ratio: { median: 1, min: 0.5, max: 3 },
      rounds: 3,
    });
  });

  test('omits a metric that was not measured', () => {
    expect(evaluate(spec, undefined)).toBeUndefined();
    expect(
      evaluate(spec, [{ plain: { replicated: 1 } }, { fsync: { other: 1 }, plain: {} }]),
    ).toBeUndefined();
  });

  test('aligns the columns', () => {
    const row = evaluate(spec, [{ fsync: { replicated: 44_800 }, plain: { replicated: 39_300 } }]);
    const rows = row ? [row] : [];
    const lines = formatResultTable(rows).trimEnd().split('\n');
    expect(lines).toHaveLength(3);
    expect(new Set(lines.map((line) => line.length)).size).toBe(1);
    const cells = lines[2]?.split('|').map((cell) => cell.trim());
    expect(cells).toEqual(['', 'sets/s', '44.8k', '39.3k', '1.14', 'more', '']);
  });
});
