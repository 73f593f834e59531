import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import Keyv from 'keyv';
import type { Database } from '../../../src/index.js';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.js';
import { eventually } from '../../tools/eventually.js';

/**
 * The subset of the Vitest API that Keyv's test suite uses. The suite's package depends on Vitest and on a
 * native SQLite module. These tests use neither, so package.json replaces both with an empty package.
 */
const vitest = {
  beforeEach,
  afterEach,
  it: (name: string, run: (t: { expect: typeof expect }) => unknown) =>
    test(name, async () => {
      await run({ expect });
    }),
};

export function describeKeyv(db: Database): void {
  // The official suite reads values within their short TTLs, which fails if the process stalls.
  jest.retryTimes(2);
  const createStore = (): RumeurKeyvStore => new RumeurKeyvStore(db);

  describe('Keyv test suite', () => {
    keyvTestSuite(vitest, Keyv, createStore);
  });

  describe('Keyv iterator tests', () => {
    // Keyv 5 supports iteration only for a fixed list of dialects, so the store pretends to be Redis.
    const createRedisLikeStore = (): RumeurKeyvStore =>
      Object.assign(createStore(), { opts: { dialect: 'redis' } });
    keyvIteratorTests(vitest, Keyv, createRedisLikeStore);
  });

  test('an expired value is also removed from the bucket', async () => {
    const cache = new Keyv({ store: createStore() });
    const ttlMs = 20;
    await cache.set('short', 1, ttlMs);
    await eventually('the value has expired', async () => !(await db.has('keyv:short')));
  });
}
