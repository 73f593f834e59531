import { expect, test } from '@jest/globals';
import { torture } from '../torture/leader/run.js';

test('five voters stay linearizable through half a minute of deaths, stops, cuts and wrong clocks', async () => {
  expect(await torture(0.5, 1)).not.toContainEqual(expect.objectContaining({ isWrong: true }));
}, 180_000);
