/**
 * `rumeur/next`: cache handlers that share pages, data and revalidations between Next.js servers.
 * See docs/guides/without-redis.md.
 *
 * @packageDocumentation
 */
export { createCacheHandler } from './cache-handler.ts';
export type { NextCacheOptions, NextCacheSource } from './cache-store.ts';
export { createUseCacheHandler } from './use-cache-handler.ts';
