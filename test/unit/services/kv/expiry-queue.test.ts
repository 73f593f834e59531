import { expect, test } from '@jest/globals';
import { ExpiryQueue } from '../../../../src/services/kv/ttl-tracker.ts';
import type { BucketName } from '../../../../src/model/base/ids.ts';
import type { Entry } from '../../../../src/model/entry.ts';
import { eventually } from '../../../tools/eventually.ts';

test('reports simultaneous expiries in write order, and yields to the event loop between them', async () => {
  // The two lowest bits of a checksum encode the kind of the entry.
  const valueWithTtl = 2;
  const entry = { check: valueWithTtl, meta: { expiresAt: 5 } } as Entry;
  const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
  const expired: string[] = [];
  let now = 0;
  let inFirstTurn = 0;
  const expiries = new ExpiryQueue(
    () => now,
    (_bucket, key) => {
      expired.push(key);
      if (expired.length === 1) {
        setImmediate(() => {
          inFirstTurn = expired.length;
        });
      }
      // Simulate a slow disk read.
      const until = performance.now() + 1;
      while (performance.now() < until) continue;
    },
  );
  for (const key of keys) expiries.update('b' as BucketName, key, [entry]);
  now = 5;
  await eventually('all keys have expired', () => expired.length === keys.length && inFirstTurn > 0);
  expect(inFirstTurn).toBeLessThan(keys.length);
  expect(expired).toEqual(keys);
});
