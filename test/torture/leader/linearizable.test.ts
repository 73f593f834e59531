import { expect, test } from '@jest/globals';
import { Random } from '../../../src/model/base/random.js';
import { type Answer, apply, type Call, type Op, type Value } from './history.js';
import { isLinearizable } from './linearizable.js';
import { PLANTS } from './plants.js';

const READ: Op = { do: 'read' };
const DELETE: Op = { do: 'delete' };
const set = (value: number): Op => ({ do: 'set', value });
const incr = (value: number): Op => ({ do: 'incr', value });
const swap = (from: Value, value: number): Op => ({ do: 'swap', from, value });
const at = (begin: number, end: number, op: Op, answer?: Answer): Call => ({
  op,
  begin,
  end,
  ...(answer !== undefined && { answer }),
});

test.each<[string, Call[]]>([
  ['old, then new, during a write', [at(0, 9, set(1), true), at(1, 2, READ, null), at(3, 4, READ, 1)]],
  ['who began first comes last', [at(0, 3, set(1), true), at(1, 4, set(2), true), at(5, 6, READ, 1)]],
  ['an open write is never done', [at(0, 1, set(1)), at(2, 3, READ, null)]],
  ['an open write is done late', [at(0, 1, set(1)), at(2, 3, READ, null), at(4, 5, READ, 1)]],
  ['one gets the last seat', [at(0, 2, swap(null, 1), false), at(1, 3, swap(null, 2), true)]],
])('explained: %s', (_, calls) => expect(isLinearizable(calls)).toBe(true));

test.each<[string, Call[]]>([
  ['new, then old, during a write', [at(0, 9, set(1), true), at(1, 2, READ, 1), at(3, 4, READ, null)]],
  ['an open write is done before it began', [at(0, 1, READ, 1), at(2, 3, set(1))]],
  ['an open write is done twice', [at(0, 1, incr(1)), at(2, 3, READ, 2)]],
  ['two get the last seat', [at(0, 2, swap(null, 1), true), at(1, 3, swap(null, 2), true)]],
  [
    'refused for a write that vanishes',
    [at(0, 1, set(1)), at(2, 3, swap(null, 2), false), at(4, 5, READ, null)],
  ],
  ['two delete the same', [at(0, 1, set(1), true), at(2, 4, DELETE, true), at(3, 5, DELETE, true)]],
])('not explained: %s', (_, calls) => expect(isLinearizable(calls)).toBe(false));

/** Of one true copy, with calls that overlap; every twentieth has lost its answer. */
function played(random: Random, length: number, highest: number): Call[] {
  let held: Value = null;
  return Array.from({ length }, (_, i) => {
    const value = random.integer(1, highest);
    const op = random.pick([READ, READ, READ, DELETE, set(value), incr(value), swap(held, value)]) as Op;
    const [next, answer] = apply(held, op);
    held = next;
    return at(i - 2 * random.float(), i + 2 * random.float(), op, i % 20 === 1 ? undefined : answer);
  });
}

const byEveryOrder = (calls: readonly Call[], held: Value): boolean =>
  calls.length === 0 ||
  calls.some((call, i) => {
    const [next, answer] = apply(held, call.op);
    const isEarly = calls.some((other) => other.answer !== undefined && other.end < call.begin);
    return !isEarly && [undefined, answer].includes(call.answer) && byEveryOrder(calls.toSpliced(i, 1), next);
  });

test('it agrees with trying every order', () => {
  const random = Random.fromNumber(1);
  const histories = Array.from({ length: 1000 }, () => [...played(random, 4, 2), ...played(random, 3, 2)]);
  const verdicts = histories.map(isLinearizable);
  expect(verdicts).toEqual(histories.map((calls) => byEveryOrder(calls, null)));
  expect(new Set(verdicts).size).toBe(2);
});

test.each(Object.entries(PLANTS))('a %s is found in a long history that was right', (_, plant) => {
  const calls = played(Random.fromNumber(2), 100, 2 ** 32);
  expect(isLinearizable(calls)).toBe(true);
  expect(isLinearizable(plant(calls) ?? [])).toBe(false);
});
