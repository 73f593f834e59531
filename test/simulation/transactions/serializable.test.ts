import { expect, test } from '@jest/globals';
import { isStrictlySerializable, type ModelAccess, type ModelTransaction } from './serializable.ts';

const during = (begin: number, end: number, ...accesses: ModelAccess[]): ModelTransaction => ({
  begin,
  end,
  accesses,
});
const read = (key: string, is: number): ModelAccess => ({ key, is });
const set = (key: string, value: number): ModelAccess => ({ key, set: value });
const transfer = (end: number): ModelTransaction =>
  during(0, end, { key: 'a', add: -1 }, { key: 'b', add: 1 });

test.each([
  ['a concurrent read of the old state', true, [transfer(5), during(1, 2, read('a', 0), read('b', 0))]],
  ['an unknown outcome without an effect', true, [transfer(Infinity), during(8, 9, read('a', 0))]],
  ['an unknown outcome with an effect', true, [transfer(Infinity), during(8, 9, read('a', -1))]],
  ['a stale read', false, [transfer(5), during(6, 7, read('b', 0))]],
  ['half a transfer', false, [transfer(Infinity), during(1, 2, read('a', -1), read('b', 0))]],
  ['a transfer that applies twice', false, [transfer(5), during(6, 7, read('b', 2))]],
  ['a wrong sum', false, [during(0, 1, { key: 'a', add: 1, sum: 2 })]],
  ['a check that fails without a reason', false, [during(0, 1, { key: 'a', isNot: 0 })]],
  ['write skew', false, [during(0, 5, read('a', 0), set('b', 1)), during(0, 5, read('b', 0), set('a', 1))]],
])('%s is strictly serializable: %s', (_name, expected, history) => {
  expect(isStrictlySerializable({ a: 0, b: 0 }, history)).toBe(expected);
});
