import { describe, expect, test } from '@jest/globals';
import { parseOptions } from '../../../bench/harness/options.ts';
import { selectRows } from '../../../bench/harness/plan.ts';
import type { BenchResults } from '../../../bench/report/results.ts';
import { formatOperationReport, renderOperationDocs } from '../../../bench/scenarios/operations/report.ts';
import { OPERATION_ROWS } from '../../../bench/scenarios/operations/rows.ts';
import { encodeField, encodeInteger, readFields } from '../../../bench/systems/protobuf.ts';
import { readPage } from '../../tools/markdown.ts';

const PAGE = 'docs/internals/benchmarks.md';
const GET = 'client: get, small, 1 caller';
const GET_MANY = 'client: getMany, large, 4 callers';
const LOCK = 'http: lock and unlock, 1 caller';

const measured = (figure: string, rate: number, cpu: number) => ({ [figure]: rate, [`${figure}, CPU`]: cpu });

const toResults = (round: object, ...argv: string[]): BenchResults => ({
  date: '2026-01-01',
  machine: {
    commit: 'abc1234',
    cpu: 'CPU',
    cores: 2,
    memoryGiB: 8,
    system: 'Linux',
    node: '26',
    versions: {},
  },
  sizes: parseOptions(argv).sizes,
  scenarios: { operations: { seconds: 1, rounds: [round] } },
});

const ROUND = {
  fsync: { ...measured(GET, 800, 20), ...measured(GET_MANY, 50, 80), ...measured(LOCK, 100, 30) },
  redis: { ...measured(GET, 100, 10), ...measured(GET_MANY, 100, 10) },
  etcd: measured(LOCK, 100, 10),
};

const renderPage = (results: BenchResults) =>
  renderOperationDocs(results, (path) => readPage(path).text)[PAGE];

describe('the report of the operations', () => {
  test('starts with the largest gap, and shows the scaled input and the rival of each row', () => {
    const lines = formatOperationReport(toResults(ROUND, '--scale', '2'))
      .replaceAll(/ +/g, ' ')
      .split('\n');
    expect(lines.slice(3, 6)).toEqual([
      '| client | getMany, keys: 2,000, callers: 4 | 0.50 | 50.0 | 80.0 | Redis | 100 | 10.0 |',
      '| http | lock and unlock, callers: 1 | 1.00 | 100 | 30.0 | etcd | 100 | 10.0 |',
      '| client | get, bytes: 200, callers: 1 | 8.00 | 800 | 20.0 | Redis | 100 | 10.0 |',
    ]);
  });

  test('gives the page the geometric means and the worst row of each interface', () => {
    const page = renderPage(toResults(ROUND));
    expect(page).toContain('| client | 2 | 2.00 | 4.00 | 0.50 | getMany, keys: 1,000, callers: 4 |');
    expect(page).toContain('| http | 1 | 1.00 | 3.00 | 1.00 | lock and unlock, callers: 1 |');
  });

  test('says on the page how many rows are missing', () => {
    const all = Object.assign({}, ...OPERATION_ROWS.map(({ figure }) => measured(figure, 1, 1)));
    const complete = { fsync: all, redis: all, etcd: all };
    const failed = { ...complete, fsync: { ...all, [GET]: undefined, [LOCK]: undefined } };
    expect(renderPage(toResults(complete))).not.toContain('INCOMPLETE');
    expect(renderPage(toResults(failed))).toContain('INCOMPLETE: 2 rows');
  });
});

test('--interfaces and --rows select rows together', () => {
  const rows = selectRows(parseOptions(['--interfaces', 'http,cli', '--rows', 'scard.*1 caller, to Redis']));
  expect(rows.map(({ figure }) => figure)).toEqual([
    'http: scard, small, 1 caller',
    'http: scard, large, 1 caller',
    'cli: scard, 1 caller',
  ]);
});

test('a request for etcd can have long fields and large integers', () => {
  const text = 'x'.repeat(10_000);
  const message = Buffer.from(encodeField(1, text) + encodeInteger(2, 2 ** 40), 'latin1');
  expect(readFields(message, 1).map(String)).toEqual([text]);
  expect(readFields(message, 2)).toEqual([2 ** 40]);
});
