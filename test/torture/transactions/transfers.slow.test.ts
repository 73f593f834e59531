import { expect, test } from '@jest/globals';
import { tortureBank } from './run.ts';

test('bank transfers apply exactly once through 20 s of crashes, pauses and partitions', async () => {
  // Parallel tests can stall any process, so only the long run limits the time until locks are released.
  const findings = await tortureBank({ minutes: 1 / 3, seed: 1, maxTimeouts: Infinity });
  expect(findings).not.toContainEqual(expect.objectContaining({ isWrong: true }));
}, 240_000);
