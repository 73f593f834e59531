/** The rate limits, beside the Redis stores of rate-limiter-flexible and `@fastify/rate-limit`. */
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import type { Redis } from 'ioredis';
import type * as Fastify from '../../../../src/integrations/fastify-rate-limit.ts';
import type * as Limits from '../../../../src/integrations/rate-limit.ts';
import { importLibrary } from '../../../systems/rumeur-peer.ts';
import { times, TTL_MS, TTL_SECONDS } from '../fixtures.ts';
import { check } from '../operation.ts';
import { defineAdapter, type StoreOperation } from './define-adapter.ts';

/** No run reaches it. */
const LIMIT = 1_000_000_000;
const EARLIER_WAVES = 5;

/** Counts a request, and returns the count of its window. */
type CountRequest = (key: string) => Promise<number>;

type FastifyRedisStore = new (
  continueExceeding: boolean,
  exponentialBackoff: boolean,
  redis: Redis,
  prefix: string,
) => Fastify.FastifyWindowStore;

function wrapFastifyStore(store: Fastify.FastifyWindowStore): CountRequest {
  const incr = promisify((key: string, callback: Parameters<typeof store.incr>[1]) =>
    store.incr(key, callback, TTL_MS, LIMIT),
  );
  return async (key) => {
    const window = await incr(key);
    return window?.current ?? 0;
  };
}

const OPERATIONS: readonly StoreOperation<CountRequest>[] = [
  {
    name: 'count a request',
    // With many clients, few return soon enough to use a reserved count.
    input: { unit: 'clients', small: 10, large: 100_000 },
    async prepare(count, { size }) {
      const countFor = (index: number): Promise<number> => count(`client${index % size}`);
      // A reserve grows with the requests of its client, which takes longer than the warm-up.
      for (let wave = 0; wave < EARLIER_WAVES; wave++) {
        await Promise.all(times(1000, (i) => countFor(i % 10)));
      }
      return async (_, i) => {
        const hits = await countFor(i);
        check(hits >= 1, true);
      };
    },
  },
];

export const RATE_LIMIT_OPERATIONS = [
  ...defineAdapter<CountRequest>(
    {
      name: 'rate-limit',
      buckets: ['counters'],
      async open(db, { checkout, prefix }) {
        const { RumeurRateLimitStore } = await importLibrary<typeof Limits>(checkout, './rate-limit');
        const store = new RumeurRateLimitStore(db, { bucket: 'counters', prefix });
        store.init({ windowMs: TTL_MS, limit: LIMIT });
        return (key) => store.increment(key).then(({ totalHits }) => totalHits);
      },
      async openRedis(redis, { prefix }) {
        const { RateLimiterRedis } = await import('rate-limiter-flexible');
        const limiter = new RateLimiterRedis({
          storeClient: redis,
          keyPrefix: prefix,
          points: LIMIT,
          duration: TTL_SECONDS,
        });
        return (key) => limiter.consume(key).then(({ consumedPoints }) => consumedPoints);
      },
    },
    OPERATIONS,
  ),
  ...defineAdapter(
    {
      name: 'fastify-rate-limit',
      buckets: ['counters'],
      async open(db, { checkout, prefix }) {
        const { createRateLimitStore } = await importLibrary<typeof Fastify>(
          checkout,
          './fastify-rate-limit',
        );
        const Store = createRateLimitStore(db, { bucket: 'counters', prefix });
        return wrapFastifyStore(new Store({ max: LIMIT, timeWindow: TTL_MS }));
      },
      openRedis(redis, { prefix }) {
        // The plugin neither exports its store nor declares its type.
        const Store = createRequire(import.meta.url)(
          '@fastify/rate-limit/store/RedisStore.js',
        ) as FastifyRedisStore;
        return wrapFastifyStore(new Store(false, false, redis, prefix));
      },
    },
    OPERATIONS,
  ),
];
