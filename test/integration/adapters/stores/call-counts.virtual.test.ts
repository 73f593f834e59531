/** Pins the table "Database calls for each request" of docs/reference/adapters.md. */
import fastifyRateLimit from '@fastify/rate-limit';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import Fastify from 'fastify';
import Keyv from 'keyv';
import { createServer } from 'node:http';
import { Server } from 'socket.io';
import { createStorage } from 'unstorage';
import { CallGuard } from '../../../../src/client/call-guard.ts';
import type { Peer } from '../../../../src/index.ts';
import { RumeurStore, type SessionStoreOptions } from '../../../../src/integrations/express-session.ts';
import { createRateLimitStore } from '../../../../src/integrations/fastify-rate-limit.ts';
import { RumeurSessionStore } from '../../../../src/integrations/fastify-session.ts';
import { RumeurKeyvStore } from '../../../../src/integrations/keyv.ts';
import { RumeurLevel } from '../../../../src/integrations/level.ts';
import { createCacheHandler } from '../../../../src/integrations/next/index.ts';
import { RumeurRateLimitStore } from '../../../../src/integrations/rate-limit.ts';
import { createAdapter } from '../../../../src/integrations/socket-io/create-adapter.ts';
import { rumeurDriver } from '../../../../src/integrations/unstorage.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { listen, type ExpressServer } from '../express-server.ts';
import { createApp, HOUR_MS, logIn } from './fastify-app.ts';
import { useMovableClock } from './movable-clock.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const clock = useMovableClock();
const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith({ buckets: { limits: { policy: 'counter' } } }, { clock: clock.now });
});
const servers: ExpressServer[] = [];
afterAll(() => servers.forEach((server) => server.close()));
afterAll(() => fixture.close());

/** Returns the names of the operations that `action` calls. */
async function listCalls(action: () => Promise<unknown>): Promise<string> {
  const calls = jest.spyOn(CallGuard.prototype, 'call');
  // Fastify reads a session again after a slow handler.
  const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  try {
    await action();
    return calls.mock.calls.map(([name]) => name).join(' ');
  } finally {
    calls.mockRestore();
    now.mockRestore();
  }
}

type Visit = (
  change?: (webSession: { cart?: string | undefined; cookie: object }) => unknown,
) => Promise<unknown>;

/** Each function logs in, and returns a function that sends a request of that user. */
const LOGINS: Record<string, (options: SessionStoreOptions, maxAge: number) => Promise<Visit>> = {
  async Express(options, maxAge) {
    const store = new RumeurStore(peer, options);
    const app = express();
    let nextChange: Parameters<Visit>[0];
    app.use(session({ store, secret: 's', resave: false, saveUninitialized: true, cookie: { maxAge } }));
    app.get('/', (request, response) => {
      nextChange?.(request.session);
      response.send('ok');
    });
    const server = await listen(app);
    servers.push(server);
    const login = await fetch(server.url);
    await login.text();
    const headers = { cookie: login.headers.get('set-cookie') ?? '' };
    return async (change) => {
      nextChange = change;
      const response = await fetch(server.url, { headers });
      return response.text();
    };
  },
  async Fastify(options, maxAge) {
    const store = new RumeurSessionStore(peer, options);
    const app = await createApp({ store, cookie: { secure: false, maxAge } });
    const { cookie } = await app('', logIn);
    return (change) => app(cookie, (request) => change?.(request.session));
  },
};

describe.each(Object.entries(LOGINS))('a session in %s', (name, start) => {
  const reads = 'entry entry';
  const hasOriginKey = name === 'Fastify';
  const originTouch = hasOriginKey ? ' touch' : '';

  async function listDeadlines(prefix: string): Promise<number[]> {
    const entries = await peer.entries({ prefix }).toArray();
    expect(entries).toHaveLength(hasOriginKey ? 3 : 2);
    return entries
      .filter(({ key }) => !key.includes(':origin:'))
      .map(({ expiresAt = Infinity }) => expiresAt);
  }

  test.each([
    { maxAge: HOUR_MS, touchAfterMs: undefined, skippedMs: 36_000 },
    { maxAge: 24 * HOUR_MS, touchAfterMs: undefined, skippedMs: 60_000 },
    { maxAge: HOUR_MS, touchAfterMs: 600_000, skippedMs: 600_000 },
  ])('is renewed only after $skippedMs ms', async ({ maxAge, touchAfterMs, skippedMs }) => {
    const visit = await start({ touchAfterMs }, maxAge);
    clock.advance(skippedMs / 2);
    expect(await listCalls(visit)).toBe(reads);
    clock.advance(skippedMs / 2 + 1000);
    expect(await listCalls(visit)).toBe(`${reads} touch touch${originTouch}`);
    clock.advance(1000);
    expect(await listCalls(visit)).toBe(reads);
  });

  test('is renewed on each request if touchAfterMs is 0', async () => {
    const visit = await start({ touchAfterMs: 0 }, HOUR_MS);
    expect(await listCalls(visit)).toBe(`${reads} touch touch${originTouch}`);
  });

  test('writes a change once, and moves the deadlines of both keys or of neither', async () => {
    const prefix = `${name}:change:`;
    const visit = await start({ prefix }, HOUR_MS);
    const deadlines = await listDeadlines(prefix);
    const buy = (cart: string) => visit((webSession) => Object.assign(webSession, { cart }));
    clock.advance(1000);
    expect(await listCalls(() => buy('a book'))).toBe('entry entry batch');
    // A login can give the two keys different deadlines. The earlier one is that of the session.
    expect(await listDeadlines(prefix)).toEqual([deadlines[0], Math.min(...deadlines)]);
    clock.advance(HOUR_MS / 2);
    expect(await listCalls(() => buy('a pen'))).toBe(`entry entry batch touch${originTouch}`);
  });

  test('repairs a renewal that has reached only the data key', async () => {
    const prefix = `${name}:half:`;
    const visit = await start({ prefix }, HOUR_MS);
    for await (const key of peer.keys({ prefix: `${prefix}active:` })) {
      await peer.touch(key, { ttlMs: 60_000 });
    }
    await visit();
    expect(Math.min(...(await listDeadlines(prefix)))).toBeGreaterThan(Date.now() + HOUR_MS / 2);
  });

  test('writes a shorter lifetime at once', async () => {
    const prefix = `${name}:shorter:`;
    const visit = await start({ prefix, touchAfterMs: HOUR_MS }, HOUR_MS);
    const maxAge = 0.9 * HOUR_MS;
    await visit(({ cookie }) => Object.assign(cookie, { maxAge }));
    const deadlines = await listDeadlines(prefix);
    expect(Math.max(...deadlines)).toBeLessThan(Date.now() + maxAge + 1000);
  });
});

test('a Fastify login does not renew the session that it has just created', async () => {
  const app = await createApp({ store: new RumeurSessionStore(peer) });
  expect(await listCalls(() => app('', logIn))).toBe('get batch batch');
});

test('a regenerated Fastify session also reads its origin key, and outlives its first deadline', async () => {
  const app = await createApp({
    store: new RumeurSessionStore(peer),
    cookie: { secure: false, maxAge: HOUR_MS },
  });
  const login = await app('', logIn);
  const { cookie } = await app(login.cookie, logIn);
  await app(cookie);
  expect(await listCalls(() => app(cookie))).toBe('entry entry entry');
  for (let i = 0; i < 3; i++) {
    clock.advance(0.75 * HOUR_MS);
    expect((await app(cookie)).body).toBe('ada');
  }
});

test('a Fastify session with a fixed date is never renewed', async () => {
  const expires = new Date(Date.now() + HOUR_MS);
  const app = await createApp({ store: new RumeurSessionStore(peer), cookie: { secure: false, expires } });
  const { cookie } = await app('', logIn);
  expect(await listCalls(() => app(cookie))).toBe('entry entry');
});

test.each([
  ['a number', 100, ''],
  ['a function', () => 100, 'incr'],
])('express-rate-limit with %s as its limit', async (prefix, limit, calls) => {
  const store = new RumeurRateLimitStore(peer.bucket('limits'), { prefix });
  rateLimit({ limit, store });
  // The second request reserves a count for the third.
  await store.increment('ada');
  await store.increment('ada');
  expect(await listCalls(() => store.increment('ada'))).toBe(calls);
});

test('@fastify/rate-limit', async () => {
  const app = Fastify();
  const store = createRateLimitStore(peer.bucket('limits'));
  await app.register(fastifyRateLimit, { store });
  app.get('/', { config: { rateLimit: { max: 100 } } }, () => 'ok');
  expect(await listCalls(() => app.inject('/'))).toBe('incr explain');
  expect(await listCalls(() => app.inject('/'))).toBe('incr');
  expect(await listCalls(() => app.inject('/'))).toBe('');
});

test('Keyv', async () => {
  const cache = new Keyv({ store: new RumeurKeyvStore(peer) });
  expect(await listCalls(() => cache.set('a', 1))).toBe('set');
  expect(await listCalls(() => cache.get('a'))).toBe('get');
  expect(await listCalls(() => cache.getMany(['a', 'b']))).toBe('getMany');
  expect(await listCalls(() => cache.hasMany(['a', 'b']))).toBe('getMany');
  expect(await cache.hasMany(['a', 'b'])).toEqual([true, false]);
});

test('unstorage', async () => {
  const storage = createStorage().mount('base', rumeurDriver(peer));
  const keys = ['base:a', 'base:b'];
  expect(await listCalls(() => storage.setItem('base:a', { n: 1 }))).toBe('set');
  expect(await listCalls(() => storage.getItem('base:a'))).toBe('get');
  expect(await listCalls(() => storage.getItems(keys))).toBe('getMany');
  expect(await storage.getItems(keys)).toEqual([
    { key: 'base:a', value: { n: 1 } },
    { key: 'base:b', value: null },
  ]);
});

test('Level', async () => {
  const level = new RumeurLevel(peer, 'level/');
  expect(await listCalls(() => level.put('a', ''))).toBe('set');
  expect(await listCalls(() => level.get('a'))).toBe('get');
  expect(await listCalls(() => level.getMany(['a', 'b']))).toBe('getMany');
  expect(await listCalls(() => level.hasMany(['a', 'b']))).toBe('getMany');
  expect(await level.hasMany(['a', 'b'])).toEqual([true, false]);
});

test('getOrSet', async () => {
  const load = () => peer.getOrSet('price', () => 1);
  expect(await listCalls(load)).toBe('get getMany lease set');
  expect(await listCalls(load)).toBe('get');
});

test('Next.js', async () => {
  const Handler = createCacheHandler(() => peer, { timeoutMs: HOUR_MS });
  const handler = new Handler({} as never);
  const context = { kind: 'FETCH', tags: ['a', 'b'] };
  const read = () => handler.get('page', context);
  await read();
  expect(await listCalls(read)).toBe('get');
  expect(await listCalls(() => handler.set('page', { kind: 'FETCH' }, context))).toBe('set');
  expect(await listCalls(read)).toBe('get getMany');
});

test('Socket.IO', async () => {
  const io = new Server(createServer(), { adapter: createAdapter(peer) });
  const frames = peer.subscribe('socket.io');
  async function broadcast(event: string): Promise<void> {
    io.emit(event);
    for (;;) {
      const frame = await frames.next();
      if (JSON.stringify(frame).includes(event)) return;
    }
  }
  try {
    await frames.ready;
    await eventually('the server has joined', async () => {
      const keys = await peer.keys({ prefix: 'socket.io/' }).toArray();
      return keys.length === 1;
    });
    await io.fetchSockets();
    await broadcast('first-event');
    expect(await listCalls(() => broadcast('second-event'))).toBe('publish');
  } finally {
    await frames.return();
    await io.close();
  }
});
