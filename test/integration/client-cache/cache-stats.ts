import { expect } from '@jest/globals';
import type { CacheStats, Database } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';

/** For a client with one cache rule. */
export const getStats = (db: Database): CacheStats => db.cacheStats()[0] as CacheStats;

/** Reads a key until a hit returns the expected value. It gives up long before an entry ends by its age. */
export const readUntilCached = (db: Database, key: string, expected: unknown): Promise<unknown> =>
  eventuallyPasses(`the cache has ${key}`, async () => {
    const { bucket, hits } = getStats(db);
    expect(await db.get(key, { bucket })).toEqual(expected);
    expect(getStats(db).hits).toBe(hits + 1);
  });
