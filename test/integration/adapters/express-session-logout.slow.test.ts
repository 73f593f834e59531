import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import express from 'express';
import session, { type SessionData } from 'express-session';
import { EventEmitter, once } from 'node:events';
import { connect } from '../../../src/client/connect.js';
import type { Database } from '../../../src/index.js';
import { RumeurStore, type RumeurStoreOptions } from '../../../src/integrations/express-session.js';
import { eventually } from '../../tools/eventually.js';
import { openVoters } from '../../tools/voters.js';
import { listen, type ExpressServer } from './express-server.js';
import { openPair, type ProxiedPair } from './peer-pair.js';

declare module 'express-session' {
  interface SessionData {
    user: string;
    cart: string;
  }
}

const SESSION = { cookie: { originalMaxAge: null }, user: 'ada' } as unknown as SessionData;
/** `/slow` emits `loaded` when it has its session, and responds after `resume`. */
const slowRequests = new EventEmitter();
const servers: ExpressServer[] = [];
afterAll(() => servers.forEach((server) => server.close()));

/** Starts an application. Returns a function that requests a path. */
async function serve(db: Database, options: RumeurStoreOptions = { waitMs: 0 }) {
  const store = new RumeurStore(db, options);
  const cookie = { maxAge: 3_600_000 };
  const app = express().use(session({ store, secret: 's', resave: false, saveUninitialized: false, cookie }));
  app.get('/', (request, response) => response.send(request.session.user ?? 'anonymous'));
  app.get('/login', (request, response) => {
    // Passport copies the old session, including its cookie object, into the regenerated one.
    const old = request.session;
    old.regenerate(() => response.send(Object.assign(request.session, old, { user: 'ada' }).user));
  });
  app.get('/logout', (request, response) => request.session.destroy(() => response.end()));
  app.get('/slow/:action', async (request, response) => {
    const resumed = once(slowRequests, 'resume');
    slowRequests.emit('loaded');
    await resumed;
    if (request.params.action === 'set') request.session.cart = 'a book';
    response.send(request.session.user);
  });
  const server = await listen(app);
  servers.push(server);
  return async (path: string, cookie = '') => {
    const response = await fetch(server.url + path, { headers: { cookie } });
    return { body: await response.text(), cookie: response.headers.get('set-cookie')?.split(';')[0] ?? '' };
  };
}

type Browse = Awaited<ReturnType<typeof serve>>;

/** Logs out while another request has loaded the session. That request then saves or touches it. */
async function raceWithLogout(slow: Browse, logout: Browse, action: string, cookie: string): Promise<void> {
  const loaded = once(slowRequests, 'loaded');
  const finished = slow(`/slow/${action}`, cookie);
  await loaded;
  await logout('/logout', cookie);
  slowRequests.emit('resume');
  expect((await finished).body).toBe('ada');
}

describe.each(['embedded', 'remote'])('over the %s database', (implementation) => {
  let pair: ProxiedPair;
  let [dbA, dbB] = [] as unknown as [Database, Database];
  let [a, b] = [] as unknown as [Browse, Browse];
  beforeAll(async () => {
    pair = await openPair({ hits: { policy: 'counter' } });
    const [first, second] = pair.peers;
    [dbA, dbB] =
      implementation === 'remote' ? [await connect(first.url), await connect(second.url)] : pair.peers;
    a = await serve(dbA);
    b = await serve(dbB);
  });
  afterEach(() => pair.proxy.heal());
  afterAll(async () => {
    if (implementation === 'remote') await Promise.all([dbA.close(), dbB.close()]);
    await pair.close();
  });

  const readUsers = async (cookie: string) => [(await a('/', cookie)).body, (await b('/', cookie)).body];
  async function logIn(): Promise<string> {
    const { cookie } = await a('/login');
    await pair.sync();
    expect(await readUsers(cookie)).toEqual(['ada', 'ada']);
    return cookie;
  }

  describe.each(['set', 'touch'])('a concurrent %s does not undo a logout', (action) => {
    test('at the same peer, and leaves no data', async () => {
      const cookie = await logIn();
      await raceWithLogout(a, a, action, cookie);
      expect((await a('/', cookie)).body).toBe('anonymous');
      const id = /s%3A([^.]+)/.exec(cookie)?.[1] ?? '';
      expect(id.length).toBe(32);
      expect(await dbA.has(`session:data:${id}`)).toBe(false);
    });

    test('at another peer', async () => {
      const cookie = await logIn();
      await raceWithLogout(b, a, action, cookie);
      await pair.sync();
      expect(await readUsers(cookie)).toEqual(['anonymous', 'anonymous']);
    });

    test('across a partition that heals', async () => {
      const cookie = await logIn();
      pair.proxy.partition();
      await raceWithLogout(b, a, action, cookie);
      expect(await readUsers(cookie)).toEqual(['anonymous', 'ada']);
      pair.proxy.heal();
      await pair.sync();
      expect(await readUsers(cookie)).toEqual(['anonymous', 'anonymous']);
    });
  });

  test('a second login keeps the user logged in under a new id only', async () => {
    const old = await logIn();
    const { cookie } = await a('/login', old);
    expect((await a('/', old)).body).toBe('anonymous');
    expect((await a('/', cookie)).body).toBe('ada');
  });

  test('a request waits for a login that has not reached its peer', async () => {
    const bucket = dbB.bucket('default');
    const reads = jest.spyOn(bucket, 'getMany');
    const store = new RumeurStore(bucket, { waitMs: 20_000 });
    pair.proxy.partition();
    await new RumeurStore(dbA).set('late', { ...SESSION });
    const loaded = store.get('late');
    await eventually('the first read has missed', () => reads.mock.calls.length > 1);
    pair.proxy.heal();
    expect(await loaded).toMatchObject({ user: 'ada' });
  });

  test('a store waits only once for an id that does not exist', async () => {
    const bucket = dbA.bucket('default');
    const store = new RumeurStore(bucket, { waitMs: 10 });
    expect(await store.get('unknown')).toBeNull();
    const reads = jest.spyOn(bucket, 'getMany');
    expect(await store.get('unknown')).toBeNull();
    expect(reads).toHaveBeenCalledTimes(1);
  });

  test('destroy ends a session that has not reached the peer', async () => {
    const one = new RumeurStore(dbA, { waitMs: 0 });
    const other = new RumeurStore(dbB, { waitMs: 0 });
    pair.proxy.partition();
    await one.set('revoked', { ...SESSION });
    // The peers order concurrent writes by their clocks, which have a resolution of one millisecond.
    const savedAt = Date.now();
    await eventually('the clock has advanced', () => Date.now() > savedAt + 2);
    await other.destroy('revoked');
    pair.proxy.heal();
    await pair.sync();
    expect(await one.get('revoked')).toBeNull();
    expect(await other.get('revoked')).toBeNull();
  });

  test('saving a new session again, or a copy of a loaded one, does not undo a logout', async () => {
    const store = new RumeurStore(dbA);
    const created = structuredClone(SESSION);
    await store.set('copied', created);
    const copy = { ...((await store.get('copied')) as SessionData) };
    await store.destroy('copied');
    for (const stale of [created, copy]) await store.set('copied', stale);
    expect(await store.get('copied')).toBeNull();
  });

  test('all, length and clear see only the valid sessions of the store', async () => {
    const store = new RumeurStore(dbA, { prefix: 'own:' });
    await dbA.setMany([
      ['own:data:ended', { user: 'bob' }],
      ['own:other', 1],
    ]);
    await store.set('one', { ...SESSION });
    expect(await store.all()).toEqual([{ ...SESSION, id: 'one' }]);
    expect(await store.length()).toBe(1);
    await store.clear();
    expect(await dbA.keys({ prefix: 'own:' }).toArray()).toEqual(['own:other']);
  });

  test('rejects bad arguments and a wrong policy by name', async () => {
    const invalid = expect.objectContaining({ code: 'ARGUMENT_INVALID' });
    expect(() => new RumeurStore(Promise.resolve(dbA) as never)).toThrow(invalid);
    for (const options of [{ ttl: 1 }, { ttlMs: 0 }, { waitMs: NaN }]) {
      expect(() => new RumeurStore(dbA, options as never)).toThrow(invalid);
    }
    await expect(new RumeurStore(dbA.bucket('hits')).set('x', SESSION)).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
  });
});

test('with linearizable reads, a login and a logout take effect at every peer at once', async () => {
  const peers = await openVoters();
  try {
    const options = { consistency: 'linearizable', waitMs: 0 } as const;
    const a = await serve(peers[0], options);
    const b = await serve(peers[1], options);
    const { cookie } = await a('/login');
    expect((await b('/', cookie)).body).toBe('ada');
    await raceWithLogout(b, a, 'set', cookie);
    expect((await a('/', cookie)).body).toBe('anonymous');
    expect((await b('/', cookie)).body).toBe('anonymous');
  } finally {
    await Promise.all(peers.map((peer) => peer.close()));
  }
});
