import { expect, test } from '@jest/globals';
import { parseOptions } from '../../../bench/harness/options.ts';
import { ALL_ROWS, planRun } from '../../../bench/harness/plan.ts';
import { rotate } from '../../../bench/scenarios/core/scenario.ts';

const SCENARIOS = ['write', 'write-ttl', 'ycsb', 'leader', 'shop'].map((name) => ({
  name,
  isExtra: name === 'shop',
  run: () => Promise.resolve([]),
}));

const plan = (...argv: string[]): string[] =>
  planRun(SCENARIOS, parseOptions(argv)).map(
    ({ scenario, variants }) => `${scenario.name}: ${variants.join()}`,
  );

test('runs a scenario only if one of its other systems is available', () => {
  expect(plan('--systems', 'redis')).toEqual(['write: fsync,redis', 'ycsb: fsync,redis']);
});

test('--check runs only the systems that its rows need', () => {
  expect(plan('--check')).toEqual(['write: before,fsync', 'write-ttl: before,fsync', 'leader: before,fsync']);
});

test('--rows runs only the scenarios and systems of the matching rows', () => {
  expect(plan('--rows', 'ycsb a.*etcd')).toEqual(['ycsb: fsync,etcd']);
  expect(plan('--rows', 'TTL')).toEqual(['write-ttl: fsync']);
  expect(plan('--check', '--rows', 'ycsb')).toEqual([]);
});

test('--only runs a scenario even if it is an extra or has nothing to compare', () => {
  expect(plan('--only', 'write-ttl,shop', '--systems', 'rumeur')).toEqual([
    'write-ttl: fsync',
    'shop: fsync',
  ]);
});

test('each round starts with the next system', () => {
  const orders = [0, 1, 2, 3].map((round) => rotate(['a', 'b', 'c'], round).join(''));
  expect(orders).toEqual(['abc', 'bca', 'cab', 'abc']);
});

test('row labels are unique, because --rows selects by label', () => {
  const labels = ALL_ROWS.map(({ label }) => label);
  expect(new Set(labels).size).toBe(ALL_ROWS.length);
});
