import { expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { RecencyMap } from '../../../../src/client/cache/recency-map.ts';

test('knows the least recently used key after any sequence of calls', async () => {
  const call = fc.tuple(fc.constantFrom('get', 'set', 'delete'), fc.constantFrom('a', 'b', 'c', 'd'));
  await fc.assert(
    fc.property(fc.array(call, { minLength: 20 }), (calls) => {
      const map = new RecencyMap<number>();
      const oldestFirst = new Set<string>();
      for (const [method, key] of calls) {
        map[method](key, 1);
        const wasPresent = oldestFirst.delete(key);
        if (method === 'set' || (method === 'get' && wasPresent)) oldestFirst.add(key);
        expect(map.oldestKey).toBe([...oldestFirst][0]);
      }
    }),
    { numRuns: 100 },
  );
});
