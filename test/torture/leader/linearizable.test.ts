import { expect, test } from '@jest/globals';
import { Random } from '../../../src/model/base/random.ts';
import { type RegisterResult, apply, type RegisterCall, type RegisterOp, type Value } from './history.ts';
import { isLinearizable } from './linearizable.ts';
import { ANOMALIES } from './anomalies.ts';

const READ: RegisterOp = { do: 'read' };
const DELETE: RegisterOp = { do: 'delete' };
const set = (value: number): RegisterOp => ({ do: 'set', value });
const incr = (value: number): RegisterOp => ({ do: 'incr', value });
const swap = (from: Value, value: number): RegisterOp => ({ do: 'swap', from, value });
const at = (begin: number, end: number, op: RegisterOp, result?: RegisterResult): RegisterCall => ({
  op,
  begin,
  end,
  ...(result !== undefined && { result }),
});

test.each<[string, RegisterCall[]]>([
  [
    'reads see the old and then the new value during a write',
    [at(0, 9, set(1), true), at(1, 2, READ, null), at(3, 4, READ, 1)],
  ],
  [
    'the write that started first takes effect last',
    [at(0, 3, set(1), true), at(1, 4, set(2), true), at(5, 6, READ, 1)],
  ],
  ['an unresolved write never takes effect', [at(0, 1, set(1)), at(2, 3, READ, null)]],
  ['an unresolved write takes effect late', [at(0, 1, set(1)), at(2, 3, READ, null), at(4, 5, READ, 1)]],
  ['one of two concurrent swaps succeeds', [at(0, 2, swap(null, 1), false), at(1, 3, swap(null, 2), true)]],
])('accepts a history in which %s', (_, calls) => expect(isLinearizable(calls)).toBe(true));

test.each<[string, RegisterCall[]]>([
  [
    'reads see the new and then the old value during a write',
    [at(0, 9, set(1), true), at(1, 2, READ, 1), at(3, 4, READ, null)],
  ],
  ['an unresolved write takes effect before it starts', [at(0, 1, READ, 1), at(2, 3, set(1))]],
  ['an unresolved write takes effect twice', [at(0, 1, incr(1)), at(2, 3, READ, 2)]],
  ['both concurrent swaps succeed', [at(0, 2, swap(null, 1), true), at(1, 3, swap(null, 2), true)]],
  [
    'a swap fails because of a write that then disappears',
    [at(0, 1, set(1)), at(2, 3, swap(null, 2), false), at(4, 5, READ, null)],
  ],
  [
    'two deletes both find the same value',
    [at(0, 1, set(1), true), at(2, 4, DELETE, true), at(3, 5, DELETE, true)],
  ],
])('rejects a history in which %s', (_, calls) => expect(isLinearizable(calls)).toBe(false));

/** Generates a linearizable history with overlapping calls. Every twentieth call has no result. */
function generateHistory(random: Random, length: number, highest: number): RegisterCall[] {
  let held: Value = null;
  return Array.from({ length }, (_, i) => {
    const value = random.integer(1, highest);
    const op = random.pick([
      READ,
      READ,
      READ,
      DELETE,
      set(value),
      incr(value),
      swap(held, value),
    ]) as RegisterOp;
    const [next, result] = apply(held, op);
    held = next;
    const begin = i - 2 * random.float();
    const end = i + 2 * random.float();
    const recordedResult = i % 20 === 1 ? undefined : result;
    return at(begin, end, op, recordedResult);
  });
}

/** Tries each call as the next to take effect, and then checks the remaining calls in the same way. */
const checkByBruteForce = (calls: readonly RegisterCall[], held: Value): boolean =>
  calls.length === 0 ||
  calls.some((call, i) => {
    const [next, result] = apply(held, call.op);
    const hasPredecessor = calls.some((other) => other.result !== undefined && other.end < call.begin);
    if (hasPredecessor) return false;
    if (call.result !== undefined && call.result !== result) return false;
    return checkByBruteForce(calls.toSpliced(i, 1), next);
  });

test('agrees with a brute-force search of all orders', () => {
  const random = Random.fromNumber(1);
  const histories = Array.from({ length: 1000 }, () => [
    ...generateHistory(random, 4, 2),
    ...generateHistory(random, 3, 2),
  ]);
  const results = histories.map(isLinearizable);
  expect(results).toEqual(histories.map((calls) => checkByBruteForce(calls, null)));
  expect(new Set(results).size).toBe(2);
});

test.each(Object.entries(ANOMALIES))('detects a %s injected into a long valid history', (_, inject) => {
  const calls = generateHistory(Random.fromNumber(2), 100, 2 ** 32);
  expect(isLinearizable(calls)).toBe(true);
  expect(isLinearizable(inject(calls) ?? [])).toBe(false);
});
