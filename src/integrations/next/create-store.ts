import { deserialize, serialize } from 'node:v8';
import {
  type CacheHit,
  type CacheStore,
  type NextCacheOptions,
  type NextCacheSource,
  readNextClock,
} from './cache-store.ts';
import { DatabaseStore } from './database-store.ts';

/** The default size of the in-memory cache of Next.js. */
const MAX_BUILD_CACHE_BYTES = 50 * 1024 * 1024;

export const isBuilding = (): boolean => process.env['NEXT_PHASE'] === 'phase-production-build';

/** @throws `ARGUMENT_INVALID`, also during a build */
export function createStore<T>(source: NextCacheSource, options: NextCacheOptions): CacheStore<T> {
  const store = new DatabaseStore<T>(source, options);
  return isBuilding() ? createBuildStore() : store;
}

/** A build often cannot reach the cluster. Its pages share their data in memory, and cannot revalidate. */
function createBuildStore<T>(): CacheStore<T> {
  const items = new Map<string, Buffer>();
  let totalBytes = 0;
  return {
    read(key) {
      const bytes = items.get(key);
      if (!bytes) return Promise.resolve(undefined);
      const hit = deserialize(Buffer.from(bytes)) as CacheHit<T>;
      return Promise.resolve(hit);
    },
    write(key, item) {
      if (totalBytes > MAX_BUILD_CACHE_BYTES) {
        items.clear();
        totalBytes = 0;
      }
      const bytes = serialize({ ...item, storedAt: readNextClock(), isStale: false });
      items.set(key, bytes);
      totalBytes += bytes.length;
      return Promise.resolve(true);
    },
    check: () => Promise.resolve('fresh'),
    revalidate: () => Promise.resolve(),
  };
}
