/**
 * `rumeur/next`: cache handlers that share pages, data and revalidations between Next.js servers.
 * See docs/guides/nextjs.md.
 *
 * @packageDocumentation
 */
export { createCacheHandler } from './cache-handler.js';
export type { NextCacheOptions, NextCacheSource } from './cache-store.js';
export { createUseCacheHandler } from './use-cache-handler.js';
