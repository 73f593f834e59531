import { expect, test } from '@jest/globals';
import { parseOptions } from '../../../bench/harness/options.js';
import type { BenchResults } from '../../../bench/report/results.js';
import { APP_FIGURES } from '../../../bench/scenarios/app/figures.js';
import { renderAppDocs } from '../../../bench/scenarios/app/report.js';
import type { BenchRound } from '../../../bench/scenarios/core/scenario.js';
import { readPage } from '../../tools/markdown.js';

const fill = (value: number) => Object.fromEntries(APP_FIGURES.map(({ figure }) => [figure, value]));
const ROUND = { fsync: fill(100), redis: fill(200), 'redis-tuned': fill(400), 'redis-everysec': fill(500) };

function render(round: BenchRound, read = (path: string) => readPage(path).text): Record<string, string> {
  const results: BenchResults = {
    date: '2026-01-01',
    machine: {
      commit: 'abc1234',
      cpu: 'CPU',
      cores: 2,
      memoryGiB: 8,
      system: 'Linux',
      node: '20',
      versions: {},
    },
    sizes: parseOptions([]).sizes,
    scenarios: { app: { seconds: 1, rounds: [round] }, shop: { seconds: 1, rounds: [round] } },
  };
  return renderAppDocs(results, read);
}

test('compares each setup only with a Redis that has as many copies', () => {
  const page = render(ROUND)['docs/internals/benchmarks.md'];
  expect(page).toContain('cluster client: requests/s | 100 | 200 | 400 | | more |');
  expect(page).toContain('openShared: requests/s | 100 | | | 500 | more |');
});

test('the README states the ratios to plain and tuned Redis, also where Rumeur loses', () => {
  const readme = render(ROUND)['README.md'];
  expect(readme).toContain('| The shop | **0.50** (tuned: 0.25) | **0.50** (tuned: 0.25) | **0.20** |');
});

test.each(['README.md', 'docs/internals/benchmarks.md'])('%s names the commit', (path) => {
  expect(render(ROUND)[path]).toContain('Recorded at commit `abc1234`');
});

test('a second report changes nothing', () => {
  const files = render(ROUND);
  expect(render(ROUND, (path) => files[path] ?? '')).toEqual(files);
});

test('refuses to draw a chart that lacks a rival', () => {
  expect(() => render({ ...ROUND, 'redis-tuned': {} })).toThrow("the chart needs 'Redis, tuned'");
});
