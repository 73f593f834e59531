import { expect, test } from '@jest/globals';
import { parseOptions } from '../../../bench/harness/options.ts';
import type { BenchResults } from '../../../bench/report/results.ts';
import { APP_FIGURES } from '../../../bench/scenarios/app/figures.ts';
import { renderAppDocs } from '../../../bench/scenarios/app/report.ts';
import type { BenchRound } from '../../../bench/scenarios/core/scenario.ts';
import { readPage } from '../../tools/markdown.ts';

const fill = (value: number) => Object.fromEntries(APP_FIGURES.map(({ figure }) => [figure, value]));
const ROUND = {
  fsync: { ...fill(100), 'embedded peers: requests/s, cold': 50 },
  redis: fill(200),
  'redis-tuned': fill(400),
  'redis-everysec': fill(500),
  bare: fill(300),
};

const MACHINE = {
  commit: 'abc1234',
  cpu: 'CPU',
  cores: 2,
  memoryGiB: 8,
  system: 'Linux',
  node: '20',
  versions: {},
};
const CORE_RESULTS = {
  machine: MACHINE,
  scenarios: {
    ycsb: { rounds: [{ fsync: { c: 900 }, redis: { c: 400 } }] },
    write: {
      rounds: [{ fsync: { replicated: 600 }, redis: { replicated: 800 }, etcd: { replicated: 100 } }],
    },
  },
};
const readFile = (path: string): string =>
  path === 'bench/results.json' ? JSON.stringify(CORE_RESULTS) : readPage(path).text;

function render(round: BenchRound, read = readFile): Record<string, string> {
  const results: BenchResults = {
    date: '2026-01-01',
    machine: MACHINE,
    sizes: parseOptions([]).sizes,
    scenarios: { app: { seconds: 1, rounds: [round] }, shop: { seconds: 1, rounds: [round] } },
  };
  return renderAppDocs(results, read);
}

test('compares each setup only with a Redis that has as many copies', () => {
  const page = render(ROUND)['docs/internals/benchmarks.md'];
  expect(page).toContain('cluster client: requests/s | 100 | | 200 | 400 | | | more |');
  expect(page).toContain('openShared: requests/s | 100 | | | | 500 | | more |');
});

test('the README shows where Rumeur wins and where it loses, with the limit of the design', () => {
  const readme = render(ROUND)['README.md'];
  expect(readme).toContain('| Shop, requests/s | 100 (50.0) | 100 | 200 | 400 | | | 300 |');
  expect(readme).toContain('| Shop, wrong visits, % | 100 | 100 | 200 | 400 | | | 300 |');
  expect(readme).toContain('| Replicated writes/s, `acks: 1` | 600 | | 800 | | 100 | | |');
});

test('the README gives the guarantee of each column', () => {
  const readme = render(ROUND)['README.md'];
  expect(readme).toContain('| Rumeur, client | Redis | Redis, tuned | etcd | NATS KV | bare Socket.IO |');
  expect(readme).toContain('| Copies flushed at acknowledgement | 1 | 1 | 1 | 1 | 2 | 0 | 1 |');
});

test('the page shows the cold start beside the warm rate', () => {
  const page = render(ROUND)['docs/internals/benchmarks.md'];
  expect(page).toContain('shop, embedded peers: requests/s | 100 | 50.0 | 200 | 400 | | 300 | more |');
});

test.each(['README.md', 'docs/internals/benchmarks.md'])('%s names the commit', (path) => {
  expect(render(ROUND)[path]).toContain('Recorded at commit `abc1234`');
});

test('a second report changes nothing', () => {
  const files = render(ROUND);
  expect(render(ROUND, (path) => files[path] ?? readFile(path))).toEqual(files);
});

test('refuses to draw a chart that lacks a rival', () => {
  expect(() => render({ ...ROUND, 'redis-tuned': {} })).toThrow("the chart needs 'Redis, tuned'");
});
