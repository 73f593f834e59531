import { expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/model/base/errors.js';
import { STARTING, StartingCalls } from '../../../src/services/status/starting-calls.js';

test('a call does not overtake an earlier one that has waited for its bucket', async () => {
  const catchUp = { isPending: true };
  const calls = new StartingCalls(catchUp);
  const written: number[] = [];
  const write = async (value: number) =>
    calls.run('flags', () => {
      if (catchUp.isPending) throw new RumeurError('CATCHING_UP', 'unknown', { details: STARTING });
      written.push(value);
    });
  const first = write(1);
  catchUp.isPending = false;
  expect(calls.isActive).toBe(true);
  await Promise.all([first, write(2)]);
  expect(written).toEqual([1, 2]);
  expect(calls.isActive).toBe(false);
});
