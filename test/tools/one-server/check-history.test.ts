import { expect, test } from '@jest/globals';
import { checkHistory, type KeyCall, type KeyOp, type KeyResult } from './check-history.ts';

const READ: KeyOp = { do: 'read' };
const DELETE: KeyOp = { do: 'delete' };
const INVALIDATE: KeyOp = { do: 'invalidate' };
const ADD_ONCE: KeyOp = { do: 'incr', by: 1, idempotencyKey: 'once' };
const SPEND: KeyOp = { do: 'incr', by: -1, min: 0, clamp: true };
const set = (value: string, isTagged = false): KeyOp => ({ do: 'set', value, isTagged });
const swap = (ifValue: string | null, value: string): KeyOp => ({ do: 'set', value, ifValue });
const incr = (by: number): KeyOp => ({ do: 'incr', by });
const sadd = (member: string): KeyOp => ({ do: 'sadd', member });
const at = (start: number, end: number, op: KeyOp, result?: KeyResult): KeyCall => ({
  label: '',
  start,
  end,
  op,
  result,
});

test.each<[string, KeyCall[]]>([
  ['a read during a write sees the old value', [at(0, 3, set('a')), at(1, 2, READ, null)]],
  [
    'the earlier of two concurrent writes wins',
    [at(0, 2, set('a')), at(1, 3, set('b')), at(4, 5, READ, 'a')],
  ],
  ['a failed write takes effect late', [at(0, Infinity, set('a')), at(1, 2, set('b')), at(3, 4, READ, 'a')]],
  ['a failed write takes no effect', [at(0, Infinity, set('a')), at(1, 2, READ, null)]],
  ['one of two conditions passes', [at(0, 2, swap(null, 'a'), false), at(1, 3, swap(null, 'b'), true)]],
  [
    'a retry returns the first result',
    [at(0, 1, ADD_ONCE, 1), at(2, 3, incr(5)), at(4, 5, ADD_ONCE, 1), at(6, 7, READ, 6)],
  ],
  ['a bound raises a sum', [at(0, 1, SPEND, 0), at(2, 3, READ, 0)]],
  [
    'an invalidation spares a value without the tag',
    [at(0, 1, set('a')), at(2, 3, INVALIDATE), at(4, 5, READ, 'a')],
  ],
  [
    'a set loses its last member',
    [at(0, 1, sadd('x')), at(2, 3, { do: 'srem', member: 'x' }), at(4, 5, READ, null)],
  ],
])('accepts a history in which %s', (_, calls) => {
  expect(checkHistory(calls, 'linearizable')).toBeUndefined();
});

test.each<[string, KeyCall[]]>([
  ['a value', [at(0, 1, set('a')), at(2, 3, READ, null)]],
  ['a newer value', [at(0, 1, set('a')), at(2, 3, set('b')), at(4, 5, READ, 'a')]],
  ['a delete', [at(0, 1, set('a')), at(2, 3, DELETE), at(4, 5, READ, 'a')]],
  [
    'the second of two deletes',
    [at(0, 1, set('a')), at(2, 9, DELETE), at(3, 4, DELETE), at(5, 6, READ, 'a')],
  ],
  ['an invalidation', [at(0, 1, set('a', true)), at(2, 3, INVALIDATE), at(4, 5, READ, 'a')]],
  ['an increment', [at(0, 2, incr(1)), at(1, 3, incr(2)), at(4, 5, READ, 2)]],
  ['a member', [at(0, 2, sadd('x')), at(1, 3, sadd('y')), at(4, 5, READ, ['y'])]],
  ['the version that its condition names', [at(0, 1, set('a')), at(2, 3, swap('a', 'b'), false)]],
])('reports a call that misses %s', (_, calls) => {
  expect(checkHistory(calls, 'acknowledged writes')).toEqual({ kind: 'wrong read', calls });
});

test.each<[string, KeyCall[]]>([
  ['an absence', [at(0, 2, swap(null, 'a'), true), at(1, 3, swap(null, 'b'), true)]],
  ['a version', [at(0, 1, set('a')), at(2, 4, swap('a', 'b'), true), at(3, 5, swap('a', 'c'), true)]],
  ['a bound', [at(0, 1, incr(2)), at(2, 4, SPEND, 1), at(3, 5, SPEND, 1)]],
  ['an idempotency key', [at(0, 1, ADD_ONCE, 1), at(2, 3, ADD_ONCE, 2)]],
])('reports %s that passes twice', (_, calls) => {
  expect(checkHistory(calls, 'acknowledged writes')?.kind).toBe('conflicting writes');
});

test('only a leader bucket must keep the order of reads during a write', () => {
  const calls = [at(0, 9, set('a')), at(1, 2, READ, 'a'), at(3, 4, READ, null)];
  expect(checkHistory(calls, 'acknowledged writes')).toBeUndefined();
  expect(checkHistory(calls, 'linearizable')?.kind).toBe('reads out of order');
});
