import { expect, test } from '@jest/globals';
import { torture } from '../../torture/leader/run.js';

test('five voters stay linearizable through 30 s of crashes, pauses, partitions and clock skew', async () => {
  expect(await torture(0.5, 1)).not.toContainEqual(expect.objectContaining({ isWrong: true }));
}, 180_000);
