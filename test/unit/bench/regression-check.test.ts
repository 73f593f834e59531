import { expect, test } from '@jest/globals';
import { parseOptions } from '../../../bench/harness/options.ts';
import { judgeRounds, toExitCode } from '../../../bench/report/regression-check.ts';
import { Random } from '../../../src/model/base/random.ts';

const repeat = (ratio: number, count: number): number[] => Array.from({ length: count }, () => ratio);

function judge(ratios: readonly number[], better: 'more' | 'less' = 'less'): string {
  const rounds = ratios.map((value) => ({ fsync: { value }, before: { value: 1 } }));
  return judgeRounds({ figure: 'value', better }, rounds);
}

test('a quiet machine passes a row after three rounds, and fails it after six', () => {
  expect(judge(repeat(1.1, 2))).toBe('undecided');
  expect(judge(repeat(1.1, 3))).toBe('ok');
  expect(judge(repeat(1.2, 5))).toBe('undecided');
  expect(judge(repeat(1.2, 6))).toBe('worse');
});

test('a rate is worse when it falls', () => {
  expect(judge(repeat(0.8, 6), 'more')).toBe('worse');
  expect(judge(repeat(2, 6), 'more')).toBe('ok');
});

test('an extreme round decides nothing', () => {
  expect(judge([100, ...repeat(1, 4)])).toBe('ok');
  expect(judge([0.01, ...repeat(1.3, 7)])).toBe('worse');
});

test('a missing measurement matters only before the verdict', () => {
  expect(judge([1, NaN, 1, 1])).toBe('not measured');
  expect(judge([1, 1, 1, NaN])).toBe('ok');
});

test('distinguishes equal builds from a loss of 30% when each measurement is off by up to 15%', () => {
  const random = new Random([1, 2, 3, 4]);
  const { rounds } = parseOptions(['--check', '--quick']);
  const drawNoise = (): number => 0.85 + 0.3 * random.float();
  const countVerdicts = (loss: number, verdict: string): number => {
    const drawRun = (): number[] => repeat(loss, rounds).map((ratio) => (ratio * drawNoise()) / drawNoise());
    const runs = Array.from({ length: 1000 }, drawRun);
    return runs.filter((ratios) => judge(ratios) === verdict).length;
  };
  expect(countVerdicts(1, 'ok')).toBe(1000);
  expect(countVerdicts(1.3, 'worse')).toBeGreaterThan(970);
});

test.each([
  ['ok', 0],
  ['worse', 1],
  ['not measured', 1],
  ['undecided', 3],
] as const)('a row that is %s gives exit code %i', (verdict, code) => {
  expect(toExitCode([{ verdict: 'ok' }, { verdict }])).toBe(code);
});
