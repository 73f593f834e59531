import { expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { SetHash } from '../../../../src/model/state-hash.ts';
import { hashEntry } from '../../../tools/hash-entry.ts';
import { getExpiry } from '../../../../src/model/ttl.ts';
import { TtlHash } from '../../../../src/replica/state/ttl-hash.ts';
import { op } from '../builders.ts';

const step = fc.record({
  expiresAt: fc.integer({ min: 1, max: 600_000 }),
  removes: fc.boolean(),
  cutoffMinute: fc.nat(12),
});

test('the TTL hash covers exactly the stored values that expire after the cutoff', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const hash = new TtlHash();
      const stored: Entry[] = [];
      for (const [i, { expiresAt, removes, cutoffMinute }] of steps.entries()) {
        const removed = removes ? stored.shift() : undefined;
        if (removed) {
          hash.update(-1, getExpiry(removed), hashEntry(removed));
        } else {
          const entry = sealEntry({ ...op('x', i + 1, i + 1, `k${i}`), meta: { expiresAt } });
          hash.update(1, getExpiry(entry), hashEntry(entry));
          stored.push(entry);
        }
        const expected = new SetHash();
        for (const value of stored) {
          if (getExpiry(value) > cutoffMinute * 60_000) expected.add(hashEntry(value));
        }
        expect(hash.read(cutoffMinute)).toEqual(expected.toBytes());
        expect(hash.isEmpty).toBe(stored.length === 0);
      }
    }),
    { numRuns: 100 },
  );
});
