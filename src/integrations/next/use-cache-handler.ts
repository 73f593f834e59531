import { buffer } from 'node:stream/consumers';
import type { NextCacheOptions, NextCacheSource, TagDurations } from './cache-store.ts';
import { createStore } from './create-store.ts';

/** The result of a `'use cache'` function. `timestamp` is in milliseconds; the durations are in seconds. */
export interface UseCacheEntry {
  value: ReadableStream<Uint8Array>;
  tags: string[];
  timestamp: number;
  stale: number;
  revalidate: number;
  expire: number;
}

/** The interface of the Next.js setting `cacheHandlers`. */
export interface UseCacheHandler {
  get(key: string, softTags: string[]): Promise<UseCacheEntry | undefined>;
  set(key: string, entry: Promise<UseCacheEntry>): Promise<void>;
  refreshTags(): Promise<void>;
  getExpiration(tags: string[]): Promise<number>;
  updateTags(tags: string[], durations?: TagDurations): Promise<void>;
}

type BufferedEntry = Omit<UseCacheEntry, 'value'> & { readonly value: Uint8Array };

/** With this `revalidate`, Next.js serves an entry and replaces it in the background. */
const REVALIDATE_NOW = -1;

/**
 * Creates a handler for the Next.js setting `cacheHandlers`, which stores the results of `'use cache'`.
 *
 * ```js
 * export default createUseCacheHandler(() => openShared('rumeur.json'));
 * ```
 * @throws `ARGUMENT_INVALID`
 */
export function createUseCacheHandler(
  source: NextCacheSource,
  options: NextCacheOptions = {},
): UseCacheHandler {
  const store = createStore<BufferedEntry>(source, options);
  /** Next.js requires that `get` waits for a `set` of the same key. */
  const pendingWrites = new Map<string, Promise<void>>();

  const write = async (key: string, pending: Promise<UseCacheEntry>): Promise<void> => {
    const entry = await bufferEntry(pending);
    // Next.js never serves an entry that expires at once.
    if (entry === undefined || entry.expire === 0) return;
    await store.write(key, { value: entry, tags: entry.tags, startedAt: entry.timestamp }, entry.expire);
  };

  return {
    async get(key, softTags) {
      await pendingWrites.get(key);
      const hit = await store.read(key, softTags);
      if (hit === undefined) return undefined;
      const entry = hit.value;
      const revalidate = hit.isStale ? REVALIDATE_NOW : entry.revalidate;
      return { ...entry, value: toStream(entry.value), timestamp: hit.startedAt, revalidate };
    },
    set(key, entry) {
      const written = write(key, entry).finally(() => {
        if (pendingWrites.get(key) === written) pendingWrites.delete(key);
      });
      pendingWrites.set(key, written);
      return written;
    },
    // `get` reads the tags, so there is no local copy to refresh.
    refreshTags: () => Promise.resolve(),
    // With `Infinity`, Next.js leaves the check of the soft tags to `get`.
    getExpiration: () => Promise.resolve(Infinity),
    updateTags: (tags, durations) => store.revalidate(tags, durations),
  };
}

/** Returns `undefined` if the render has failed. Next.js reports that error itself. */
async function bufferEntry(pending: Promise<UseCacheEntry>): Promise<BufferedEntry | undefined> {
  try {
    const entry = await pending;
    return { ...entry, value: await buffer(entry.value) };
  } catch {
    return undefined;
  }
}

const toStream = (bytes: Uint8Array): ReadableStream<Uint8Array> =>
  new ReadableStream({
    start(controller) {
      controller.enqueue(bytes);
      controller.close();
    },
  });
