/** An Express application with a rate limit, a web session and a cache. It works with any stores. */
import express, { type Express, type Request } from 'express';
import { rateLimit, type Store as RateLimitStore } from 'express-rate-limit';
import session, { type Store as SessionStore } from 'express-session';

export interface AppStores {
  /** Without a store, a middleware keeps its data in the memory of the process. */
  readonly sessions?: SessionStore;
  readonly limits?: RateLimitStore;
  /** Resolves to a falsy value if the page is not cached. */
  getPage(key: string): Promise<unknown>;
  setPage(key: string, page: typeof PAGE, ttlMs: number): Promise<unknown>;
}

export interface AppOptions {
  /** Whether a request writes as many pages as it reads. By default, it writes only missing pages. */
  readonly rewritesPages?: boolean;
  /** Selects the application of shop.ts. */
  readonly isShop?: boolean;
}

export const USER_HEADER = 'x-user';
export const PAGE_PREFIX = 'page:';
export const RATE_LIMIT = { limit: 5000, windowMs: 60_000 };

export const SESSION_OPTIONS = {
  secret: 'benchmark',
  resave: false,
  saveUninitialized: false,
  cookie: { maxAge: 3_600_000 },
};
const SESSION_CHANGE_SHARE = 0.1;
const PAGE_COUNT = 500;
const PAGES_PER_REQUEST = 3;
export const PAGE_TTL_MS = 600_000;
const PRICE_STEP = 1.25;
const NOTE = 'x'.repeat(50);
/** About 2 KB of JSON. */
export const PAGE = Array.from({ length: 20 }, (_, id) => ({
  id,
  name: `Café ${id}`,
  price: id * PRICE_STEP,
  note: NOTE,
}));

const readUser = (request: Request): string => request.get(USER_HEADER) ?? '';
export const choosePageKey = (): string => `${PAGE_PREFIX}${Math.floor(Math.random() * PAGE_COUNT)}`;

/**
 * `GET /` without a cookie logs in the user that `USER_HEADER` names. Every response is the name in the web
 * session, so an empty response means that the session was lost.
 */
export function createApp(stores: AppStores, { rewritesPages = false }: AppOptions = {}): Express {
  const app = express();
  app.use(
    rateLimit({ ...RATE_LIMIT, keyGenerator: readUser, ...(stores.limits && { store: stores.limits }) }),
  );
  app.use(session({ ...SESSION_OPTIONS, store: stores.sessions }));
  app.get('/', async (request, response) => {
    const webSession = request.session as { user?: string; seenAt?: number };
    if (request.headers.cookie === undefined) webSession.user = readUser(request);
    if (Math.random() < SESSION_CHANGE_SHARE) webSession.seenAt = Date.now();
    for (let i = 0; i < PAGES_PER_REQUEST; i++) {
      const key = choosePageKey();
      const page = await stores.getPage(key);
      if (!page) await stores.setPage(key, PAGE, PAGE_TTL_MS);
      else if (rewritesPages) await stores.setPage(choosePageKey(), PAGE, PAGE_TTL_MS);
    }
    response.send(webSession.user);
  });
  return app;
}
