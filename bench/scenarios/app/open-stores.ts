/** Connects the application to a database. A process loads only the modules of the database that it uses. */
import type * as Client from '../../../src/client/connect.ts';
import type * as Library from '../../../src/index.ts';
import type * as Sessions from '../../../src/integrations/express-session.ts';
import type * as Limits from '../../../src/integrations/rate-limit.ts';
import { importLibrary } from '../../systems/rumeur-peer.ts';
import type { BareSettings } from './bare-mesh.ts';
import { type AppStores, PAGE_PREFIX, RATE_LIMIT } from './create-app.ts';

interface RedisSettings {
  readonly kind: 'redis';
  readonly url: string;
  /** Turns the client-side cache on, and the renewals of sessions off. */
  readonly isTuned: boolean;
}

type RumeurSettings = { readonly checkout: string; readonly hasCache: boolean } & (
  | { readonly kind: 'embedded' | 'shared'; readonly config: Library.ConfigInput }
  | { readonly kind: 'client'; readonly endpoints: string[] }
);

export type StoreSettings = { readonly kind: 'none' } | BareSettings | RedisSettings | RumeurSettings;

/** The buckets that the peers must have. */
export const APP_BUCKETS = { limits: { policy: 'counter' } } as const;
const REDIS_CACHE = { RESP: 3, clientSideCache: { maxEntries: 10_000 } } as const;

export async function openStores(settings: StoreSettings): Promise<AppStores> {
  if (settings.kind === 'none') return createMemoryStores();
  if (settings.kind === 'redis') return openRedisStores(settings);
  if (settings.kind === 'bare') {
    const { openBareStores } = await import('./bare-mesh.ts');
    return openBareStores(settings);
  }
  const db = settings.hasCache ? await openWithCache(settings) : await openDatabase(settings);
  return createRumeurStores(settings.checkout, db);
}

const parsePage = (json: string | null | undefined): unknown => JSON.parse(json ?? 'null');

function createMemoryStores(): AppStores {
  const pages = new Map<string, string>();
  return {
    getPage: (key) => Promise.resolve(parsePage(pages.get(key))),
    setPage: (key, page) => Promise.resolve(pages.set(key, JSON.stringify(page))),
  };
}

async function openRedisStores({ url, isTuned }: RedisSettings): Promise<AppStores> {
  const { createClient } = await import('redis');
  const { RedisStore } = await import('connect-redis');
  const client = createClient({ url, ...(isTuned && REDIS_CACHE) });
  await client.connect();
  return {
    sessions: new RedisStore({ client, disableTouch: isTuned }),
    limits: {
      async increment(key) {
        const transaction = client.multi().incr(key).pExpire(key, RATE_LIMIT.windowMs, 'NX').pTTL(key);
        const [totalHits, , ttlMs] = await transaction.execTyped();
        return { totalHits, resetTime: new Date(Date.now() + ttlMs) };
      },
      async decrement(key) {
        await client.decr(key);
      },
      async resetKey(key) {
        await client.del(key);
      },
    },
    getPage: async (key) => parsePage(await client.get(key)),
    setPage: (key, page, ttlMs) =>
      client.set(key, JSON.stringify(page), { expiration: { type: 'PX', value: ttlMs } }),
  };
}

async function createRumeurStores(checkout: string, db: Library.Database): Promise<AppStores> {
  const { RumeurStore } = await importLibrary<typeof Sessions>(checkout, './express-session');
  const { RumeurRateLimitStore } = await importLibrary<typeof Limits>(checkout, './rate-limit');
  return {
    sessions: new RumeurStore(db),
    limits: new RumeurRateLimitStore(db.bucket('limits')),
    getPage: (key) => db.get(key),
    setPage: (key, page, ttlMs) => db.set(key, page, { ttlMs }),
  };
}

async function openWithCache(settings: RumeurSettings): Promise<Library.Database> {
  try {
    return await openDatabase(settings, { cache: [{ prefix: PAGE_PREFIX }] });
  } catch (error) {
    // A build that is older than the client-side cache refuses the option.
    const { code, message } = error as Library.RumeurError;
    if (code !== 'ARGUMENT_INVALID') throw error;
    console.error(`bench: this build runs WITHOUT a client-side cache: ${message}`);
    return openDatabase(settings);
  }
}

async function openDatabase(settings: RumeurSettings, options: object = {}): Promise<Library.Database> {
  if (settings.kind === 'client') {
    const client = await importLibrary<typeof Client>(settings.checkout, './client');
    return client.connect({ endpoints: settings.endpoints, ...options });
  }
  const library = await importLibrary<typeof Library>(settings.checkout);
  if (settings.kind === 'shared') return library.openShared(settings.config, options);
  const peer = await library.Peer.open(settings.config);
  await peer.whenReady();
  return peer;
}
