/** The cache handler for Next.js, beside one that keeps entries and the times of revalidations in Redis. */
import type { Redis } from 'ioredis';
import type * as Next from '../../../../src/integrations/next/index.ts';
import { importLibrary } from '../../../systems/rumeur-peer.ts';
import {
  buildDocument,
  checkDocument,
  listKeys,
  parseJson,
  SMALL_DOCUMENT,
  TTL_MS,
  VALUE_BYTES,
} from '../fixtures.ts';
import { check, checkAtEnd, toCallerKey, type Workload } from '../operation.ts';
import { defineAdapter } from './define-adapter.ts';

/** The tags that Next.js derives from the path of a page. */
const SOFT_TAGS = listKeys('_N_T_/path', 4);

/** The cache of `fetch`. Each entry has its key as its tag. */
interface DataCache {
  get(key: string): Promise<unknown>;
  set(key: string, data: unknown): Promise<unknown>;
  revalidate(tag: string): Promise<unknown>;
}

function openRedisCache(redis: Redis, { prefix }: Workload): DataCache {
  const toTagKey = (tag: string): string => `${prefix}tag:${tag}`;
  return {
    async get(key) {
      const entry = parseJson(await redis.get(prefix + key)) as { data: unknown; storedAt: number } | null;
      if (!entry) return undefined;
      const revalidations = await redis.mget([key, ...SOFT_TAGS].map(toTagKey));
      return revalidations.some((at) => Number(at) >= entry.storedAt) ? undefined : entry.data;
    },
    set: (key, data) => redis.set(prefix + key, JSON.stringify({ data, storedAt: Date.now() }), 'PX', TTL_MS),
    revalidate: (tag) => redis.set(toTagKey(tag), Date.now(), 'PX', TTL_MS),
  };
}

export const NEXT_OPERATIONS = defineAdapter<DataCache>(
  {
    name: 'next',
    async open(db, { checkout, prefix, atEnd }) {
      const { createCacheHandler } = await importLibrary<typeof Next>(checkout, './next');
      // The handler turns a failure into a miss.
      const errors: unknown[] = [];
      atEnd(() => check(errors[0], undefined));
      const Handler = createCacheHandler(() => db, { prefix, onError: (error) => errors.push(error) });
      // Next.js creates a handler for each request.
      const createHandler = () => new Handler({ serverDistDir: '' });
      return {
        async get(key) {
          const entry = await createHandler().get(key, { kind: 'FETCH', tags: [key], softTags: SOFT_TAGS });
          return (entry?.value as { data?: unknown } | undefined)?.data;
        },
        set(key, data) {
          const value = { kind: 'FETCH', data };
          return createHandler().set(key, value, { tags: [key] });
        },
        revalidate: (tag) => createHandler().revalidateTag(tag),
      };
    },
    openRedis: openRedisCache,
  },
  [
    {
      name: 'get',
      input: VALUE_BYTES,
      async prepare(cache, { size }) {
        await cache.set('page', buildDocument(size));
        return async () => checkDocument(await cache.get('page'), size);
      },
    },
    {
      name: 'set',
      input: VALUE_BYTES,
      prepare(cache, workload) {
        const document = buildDocument(workload.size);
        return checkAtEnd(
          workload,
          (key) => cache.set(key, document),
          async (key) => checkDocument(await cache.get(key), workload.size),
        );
      },
    },
    {
      name: 'revalidateTag',
      async prepare(cache, workload) {
        await cache.set(toCallerKey(workload, 0), SMALL_DOCUMENT);
        return checkAtEnd(
          workload,
          (tag) => cache.revalidate(tag),
          async (key) => check(await cache.get(key), undefined),
        );
      },
    },
  ],
);
