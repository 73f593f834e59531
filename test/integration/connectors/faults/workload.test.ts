import { expect, test } from '@jest/globals';
import { findRegressions } from './workload.ts';

/** In timestamp order: a value, a delete, a value, a value with a TTL, and a value without a reply. */
const writes = [
  { key: 'k', canRemove: false, timestamp: '0' },
  { key: 'k', canRemove: true, timestamp: '1' },
  { key: 'k', canRemove: false, timestamp: '2' },
  { key: 'k', canRemove: true, timestamp: '3' },
  { key: 'k', canRemove: false, timestamp: undefined },
];
const REMOVAL = undefined;

// A history lists the states of the key at the target. Each number is an index in `writes`.
test.each([
  [[0, 0, REMOVAL, 2, 3, REMOVAL, 4], []],
  [[2, 0], ['change 1 of k: write 0 is older than the previous state']],
  [[0, REMOVAL, 0], ['change 2 of k: write 0 has returned']],
  [[4, 2, 4], ['change 2 of k: write 4 has returned']],
  [[2, REMOVAL, 3, REMOVAL, 0], ['change 4 of k: write 0 is older than the previous state']],
])('the check of the history %j reports %j', (history, expected) => {
  const changes = history.map((write) => ({ key: 'k', write }));
  expect(findRegressions(writes, changes)).toEqual(expected);
});

test('the check reports a removal that only an older delete could explain', () => {
  const history = [{ key: 'k', write: 2 }, { key: 'k' }];
  expect(findRegressions(writes.slice(0, 3), history)).toEqual([
    'change 1 of k: no delete or expiry explains the removal',
  ]);
});
