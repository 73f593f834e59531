/** The keys that each adapter stores. */
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { Keyv } from 'keyv';
import { createStorage } from 'unstorage';
import type { FastifyWindow } from '../../../src/integrations/fastify-rate-limit.ts';
import type { Caller, Feature } from './feature.ts';
import { LONG_TTL_MS } from './values.ts';

const BUCKET = { bucket: 'features' };
const LONG_KEY = 'long'.repeat(400);

interface AdapterSample<Adapter> {
  open(caller: Caller): Promise<Adapter>;
  write(adapter: Adapter): Promise<unknown>;
  read(adapter: Adapter): Promise<unknown>;
  readonly expected: unknown;
}

function toFeature<Adapter>(name: string, sample: AdapterSample<Adapter>): Feature {
  return {
    name,
    async write(caller) {
      await sample.write(await sample.open(caller));
    },
    read: async (caller) => sample.read(await sample.open(caller)),
    expected: sample.expected,
  };
}

const buildSession = (user: string) => ({ cookie: { originalMaxAge: null }, user });
const readUser = (session: unknown): unknown => (session as { user?: unknown } | null)?.user;

const expressSession = toFeature('sessions of Express', {
  async open({ build, db }) {
    const { RumeurStore } = await build.load('express-session');
    return new RumeurStore(db, { ...BUCKET, ttlMs: LONG_TTL_MS });
  },
  async write(store) {
    for (const id of ['stays', 'leaves']) await store.set(id, buildSession(id) as never);
    await store.destroy('leaves');
  },
  read: async (store) => [readUser(await store.get('stays')), await store.get('leaves')],
  expected: ['stays', null],
});

const fastifySession = toFeature('sessions of Fastify', {
  async open({ build, db }) {
    const { RumeurSessionStore } = await build.load('fastify-session');
    const store = new RumeurSessionStore(db, { ...BUCKET, ttlMs: LONG_TTL_MS });
    const get = promisify(store.get.bind(store));
    return { get, set: promisify(store.set.bind(store)), destroy: promisify(store.destroy.bind(store)) };
  },
  async write(store) {
    for (const id of ['remains', 'ends']) await store.set(id, buildSession(id));
    await store.destroy('ends');
  },
  read: async (store) => [readUser(await store.get('remains')), await store.get('ends')],
  expected: ['remains', null],
});

const rateLimit = toFeature('a rate limit', {
  async open({ build, db }) {
    const { RateLimiter } = await build.load('rate-limit');
    return new RateLimiter(db.bucket('counts'), { limit: 5, windowMs: LONG_TTL_MS });
  },
  write: (limiter) => limiter.consume('::1', 3),
  read: async (limiter) => (await limiter.consume('::1')).totalHits,
  expected: 4,
});

const fastifyRateLimit = toFeature('a rate limit of Fastify', {
  async open({ build, db }) {
    const { createRateLimitStore } = await build.load('fastify-rate-limit');
    const Store = createRateLimitStore(db, { bucket: 'counts' });
    const store = new Store({ max: 7, timeWindow: LONG_TTL_MS });
    return promisify<FastifyWindow | undefined>((done) => store.incr('::1', done, LONG_TTL_MS, 7));
  },
  write: (count) => count(),
  read: async (count) => (await count())?.current,
  expected: 2,
});

const keyv = toFeature('Keyv', {
  async open({ build, db }) {
    const { RumeurKeyvStore } = await build.load('keyv');
    const named = new Keyv({ store: new RumeurKeyvStore(db, BUCKET), namespace: 'users' });
    return { named, plain: new Keyv({ store: new RumeurKeyvStore(db, BUCKET) }) };
  },
  async write({ named, plain }) {
    await named.set('short', 1, LONG_TTL_MS);
    await named.set(LONG_KEY, 2);
    await plain.set('short', 3);
    await plain.set('::ffff:203.0.113.7', 4);
  },
  read: ({ named, plain }) =>
    Promise.all([
      named.get('short'),
      named.get(LONG_KEY),
      plain.get('short'),
      plain.get('::ffff:203.0.113.7'),
    ]),
  expected: [1, 2, 3, 4],
});

const unstorage = toFeature('unstorage', {
  async open({ build, db }) {
    const { rumeurDriver } = await build.load('unstorage');
    return createStorage({ driver: rumeurDriver(db, { ...BUCKET, base: 'site' }) });
  },
  async write(storage) {
    await storage.setItem('notes:1', { text: 'é' });
    await storage.setItem(LONG_KEY, 2);
  },
  read: (storage) => Promise.all([storage.getItem('notes:1'), storage.getItem(LONG_KEY)]),
  expected: [{ text: 'é' }, 2],
});

const level = toFeature('Level', {
  async open({ build, db }) {
    const { RumeurLevel } = await build.load('level');
    return new RumeurLevel<string, unknown>(db, 'level/', { ...BUCKET, valueEncoding: 'json' });
  },
  write: (store) => store.put('zoé', [1, 2]),
  read: (store) => store.iterator().all(),
  expected: [['zoé', [1, 2]]],
});

const next = toFeature('the cache of Next.js', {
  async open({ build, db }) {
    const { createUseCacheHandler } = await build.load('next');
    return createUseCacheHandler(() => db, { ...BUCKET, ttlMs: LONG_TTL_MS, timeoutMs: 20_000 });
  },
  async write(handler) {
    for (const key of ['fresh', 'revalidated']) {
      const times = { timestamp: Date.now() - 1000, stale: 30, revalidate: Infinity, expire: Infinity };
      await handler.set(key, Promise.resolve({ value: new Blob([key]).stream(), tags: [key], ...times }));
    }
    await handler.updateTags(['revalidated']);
  },
  async read(handler) {
    const fresh = await handler.get('fresh', []);
    return [fresh && (await text(fresh.value)), await handler.get('revalidated', [])];
  },
  expected: ['fresh', undefined],
});

export const ADAPTER_FEATURES = [
  expressSession,
  fastifySession,
  rateLimit,
  fastifyRateLimit,
  keyv,
  unstorage,
  level,
  next,
];
