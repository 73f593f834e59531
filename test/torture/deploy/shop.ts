import { promisify } from 'node:util';
import { type Request, Router } from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import {
  choosePageKey,
  PAGE,
  PAGE_TTL_MS,
  RATE_LIMIT,
  SESSION_OPTIONS,
  USER_HEADER,
} from '../../../bench/scenarios/app/create-app.ts';
import { importLibrary } from '../../../bench/systems/rumeur-peer.ts';
import type { Database, RumeurError } from '../../../src/index.ts';
import type * as Sessions from '../../../src/integrations/express-session.ts';
import type * as Limits from '../../../src/integrations/rate-limit.ts';
import { addItem, type Cart, COUPON_LIMIT } from './app-protocol.ts';

const readUser = (request: Request): string => request.get(USER_HEADER) ?? '';

function formatCart(request: Request): string {
  const { user, items } = Object(request.session) as Cart;
  return JSON.stringify({ user, items });
}

/** A shop with rate limits, web sessions and a cache. It has no `/login`, which nginx would send to one process. */
export async function createShop(
  checkout: string,
  db: Database,
  onError: (error: RumeurError) => void,
): Promise<Router> {
  const { RumeurStore } = await importLibrary<typeof Sessions>(checkout, './express-session');
  const { RumeurRateLimitStore } = await importLibrary<typeof Limits>(checkout, './rate-limit');
  const limitTo = (limit: typeof RATE_LIMIT): ReturnType<typeof rateLimit> =>
    rateLimit({
      ...limit,
      keyGenerator: readUser,
      store: new RumeurRateLimitStore(db.bucket('limits'), { onError }),
    });

  const shop = Router();
  shop.get('/coupon', limitTo(COUPON_LIMIT), (_request, response) => response.end());
  shop.use(limitTo(RATE_LIMIT), session({ ...SESSION_OPTIONS, store: new RumeurStore(db) }));
  shop.put('/session', async (request, response) => {
    await promisify(request.session.regenerate.bind(request.session))();
    Object.assign(request.session, { user: readUser(request), items: [] });
    response.end(formatCart(request));
  });
  shop.put('/cart/:item', (request, response) => {
    const { items } = request.session as Cart;
    const item = Number(request.params.item);
    // The time makes a repeated request save too. Its first attempt may have reached only this peer.
    if (items) Object.assign(request.session, { items: addItem(items, item), changedAt: Date.now() });
    response.end(formatCart(request));
  });
  shop.get('/cart', async (request, response) => {
    const key = choosePageKey();
    if (!(await db.get(key))) await db.set(key, PAGE, { ttlMs: PAGE_TTL_MS });
    response.end(formatCart(request));
  });
  shop.delete('/session', async (request, response) => {
    await promisify(request.session.destroy.bind(request.session))();
    response.end(formatCart(request));
  });
  return shop;
}
