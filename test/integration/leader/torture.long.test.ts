import { expect, test } from '@jest/globals';
import { torture } from '../../torture/leader/run.ts';

test('five voters stay linearizable through 30 s of crashes, pauses, partitions and clock skew', async () => {
  const minutes = 0.5;
  const seed = 1;
  const results = await torture(minutes, seed);
  expect(results).not.toContainEqual(expect.objectContaining({ isWrong: true }));
}, 180_000);
