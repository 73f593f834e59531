/** Deadlines, refunds, large reads and restarts in all stores. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import express from 'express';
import session from 'express-session';
import Keyv from 'keyv';
import { createStorage } from 'unstorage';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { RumeurStore } from '../../../../src/integrations/express-session.ts';
import { RumeurKeyvStore } from '../../../../src/integrations/keyv.ts';
import { RumeurLevel } from '../../../../src/integrations/level.ts';
import { RateLimiter } from '../../../../src/integrations/rate-limit.ts';
import { rumeurDriver } from '../../../../src/integrations/unstorage.ts';
import { eventually } from '../../../tools/eventually.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { openVoters } from '../../../tools/voters.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { listen } from '../express-server.ts';
import { openPair } from '../peer-pair.ts';
import { useMovableClock } from './movable-clock.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const LIMIT = { limit: 5, windowMs: HOUR_MS };
const CONFIG = { storage: 'memory', buckets: { limits: { policy: 'counter' } } } as const;
const clock = useMovableClock();
const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith(CONFIG, { clock: clock.now });
});
afterAll(() => fixture.close());

test('a save keeps a session that was renewed for hours', async () => {
  const store = new RumeurStore(peer);
  const options = {
    store,
    secret: 's',
    resave: false,
    saveUninitialized: true,
    cookie: { maxAge: HOUR_MS },
  };
  const app = express().use(session(options));
  app.get('/', (request, response) => response.send(request.sessionID));
  app.get('/save', (request, response) => {
    request.session.save(() => {
      clock.advance(HOUR_MS / 2);
      response.end();
    });
  });
  const server = await listen(app);
  const first = await fetch(server.url);
  const id = await first.text();
  const headers = { cookie: first.headers.get('set-cookie') ?? '' };
  const browse = async (path: string) => (await fetch(server.url + path, { headers })).text();
  async function stayActive(): Promise<void> {
    for (let visits = 0; visits < 4; visits++) {
      clock.advance(HOUR_MS / 2);
      await browse('/');
    }
  }
  try {
    await stayActive();
    await browse('/save');
    expect(await browse('/')).toBe(id);
  } finally {
    server.close();
  }
});

describe('concurrent refunds leave no credit', () => {
  test('at the leader and its followers', async () => {
    const peers = await openVoters(fixture);
    try {
      const limiters = peers.map((db) => new RateLimiter(db, LIMIT));
      for (const limiter of limiters) await limiter.consume('ada');
      await Promise.all(limiters.map((limiter) => limiter.refund('ada', 5)));
      expect(await peers[0].get(`rate-limit:5/${HOUR_MS}:ada`, { consistency: 'linearizable' })).toBe(0);
    } finally {
      await Promise.all(peers.map((db) => db.close()));
    }
  });

  test('on both sides of a partition', async () => {
    const pair = await openPair({ default: { policy: 'counter' } });
    try {
      const limiter = new RateLimiter(pair.peers[0], LIMIT);
      const atSecond = new RateLimiter(pair.peers[1], LIMIT);
      await limiter.consume('ada', 5);
      await pair.sync();
      await pair.split();
      for (const side of [limiter, atSecond]) await side.refund('ada', 5);
      pair.proxy.heal();
      await pair.sync();
      await limiter.consume('ada', 5);
      expect(await limiter.consume('ada')).toMatchObject({ allowed: false, totalHits: 6 });
    } finally {
      await pair.close();
    }
  });
});

test.each([HOUR_MS + 0.5, Number.MAX_SAFE_INTEGER, Infinity, NaN, -1])(
  'Keyv treats the TTL %d as with a Map',
  async (ttl) => {
    const ours = new Keyv({ store: new RumeurKeyvStore(peer) });
    const theirs = new Keyv();
    for (const cache of [ours, theirs]) {
      await cache.set('a', 'old');
      await cache.set('a', 'new', ttl);
    }
    expect(await ours.get('a')).toBe(await theirs.get('a'));
  },
);

test.each([3600.0001, Infinity])('unstorage accepts the TTL %d', async (ttl) => {
  const storage = createStorage({ driver: rumeurDriver(peer) });
  await storage.setItem('ttl', 1, { ttl });
  expect(await storage.getItem('ttl')).toBe(1);
});

test.each([
  { count: 1001, length: 4 },
  { count: 20, length: 500_000 },
])('Keyv and Level read $count values of $length bytes at once', async ({ count, length }) => {
  const keys = Array.from({ length: count }, (_, index) => String(index));
  const cache = new Keyv<string>({ store: new RumeurKeyvStore(peer) });
  const level = new RumeurLevel(peer, 'level/');
  await Promise.all(keys.map((key) => cache.set(key, key.padEnd(length))));
  await Promise.all(keys.map((key) => level.put(key, key.padEnd(length))));
  const trim = (value: string | undefined) => value?.trim();
  const fromKeyv = await cache.getMany<string>(keys);
  expect(fromKeyv.map(trim)).toEqual(keys);
  const fromLevel = await level.getMany(keys);
  expect(fromLevel.map(trim)).toEqual(keys);
});

test.each(['one URL', 'endpoints'])(
  'the stores of a client with %s outlive the data of its peer',
  async (kind) => {
    const logged = jest.spyOn(console, 'error').mockImplementation(() => undefined);
    const warned = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
    const [port = 0] = await findFreePorts(1);
    let cache = await fixture.openWith({ ...CONFIG, port });
    const options = { timeoutMs: 3000, onWarning: () => undefined };
    const db =
      kind === 'one URL'
        ? await connect(cache.url, options)
        : await connect({ ...options, endpoints: [cache.url] });
    try {
      const sessions = new RumeurStore(db);
      const limiter = new RateLimiter(db.bucket('limits'), LIMIT);
      const storage = createStorage({ driver: rumeurDriver(db) });
      const events: string[] = [];
      await limiter.consume('ada');
      await storage.setItem('lost', 1);
      await storage.watch((event, key) => events.push(`${event} ${key}`));

      await cache.close();
      cache = await fixture.openWith({ ...CONFIG, port });

      await eventually('a login works', async () => {
        await sessions.set('new', { cookie: {} } as never);
        return sessions.get('new');
      });
      await eventually('the rate limit works', () => limiter.consume('ada'));
      await eventually('the watch reports the lost key', () => events.includes('remove lost'));
      await storage.setItem('later', 1);
      await eventually('the watch continues', () => events.includes('update later'));
    } finally {
      await db.close();
      await cache.close();
      logged.mockRestore();
      warned.mockRestore();
    }
  },
);
