import { expect, test } from '@jest/globals';
import { ExpiryQueue } from '../../../../src/services/kv/ttl-tracker.js';
import type { BucketName } from '../../../../src/model/base/ids.js';
import type { Entry } from '../../../../src/model/entry.js';
import { eventually } from '../../../tools/eventually.js';

test('values that end at once are told in the order of their writes, and others have their turn between', async () => {
  const entry = { check: 2, meta: { expiresAt: 5 } } as Entry;
  const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
  const told: string[] = [];
  let [now, inFirstTurn] = [0, 0];
  const expiries = new ExpiryQueue(
    () => now,
    (_bucket, key) => {
      if (told.push(key) === 1) setImmediate(() => (inFirstTurn = told.length));
      // As a read of a slow disk does.
      for (const until = performance.now() + 1; performance.now() < until;);
    },
  );
  for (const key of keys) expiries.update('b' as BucketName, key, [entry]);
  now = 5;
  await eventually('all have ended', () => told.length === keys.length && inFirstTurn > 0);
  expect(inFirstTurn).toBeLessThan(keys.length);
  expect(told).toEqual(keys);
});
