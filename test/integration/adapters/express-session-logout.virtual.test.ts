import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import express from 'express';
import session, { type SessionData } from 'express-session';
import { EventEmitter, once } from 'node:events';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { RumeurStore, type SessionStoreOptions } from '../../../src/integrations/express-session.ts';
import { eventually } from '../../tools/eventually.ts';
import { openVoters } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { listen, type ExpressServer } from './express-server.ts';
import { openPair, type ProxiedPair } from './peer-pair.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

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
const fixture = new PeerFixture();
afterAll(() => fixture.close());

afterAll(() => servers.forEach((server) => server.close()));

/** Starts an application. Returns a function that requests a path. */
async function serve(db: Database, options: SessionStoreOptions = {}) {
  const store = new RumeurStore(db, options);
  const cookie = { maxAge: 3_600_000 };
  const app = express().use(session({ store, secret: 's', resave: false, saveUninitialized: false, cookie }));
  app.get('/', (request, response) => response.send(request.session.user ?? 'anonymous'));
  app.get('/login', (request, response) => {
    // Passport copies the old session, including its cookie object, into the regenerated one.
    const old = request.session;
    old.regenerate(() => {
      Object.assign(request.session, old, { user: 'ada' });
      response.send(request.session.user);
    });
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
    const newCookie = response.headers.get('set-cookie')?.split(';')[0] ?? '';
    return { body: await response.text(), cookie: newCookie };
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

describe.each([
  ['embedded', undefined],
  ['embedded', 0],
  ['remote', undefined],
  ['remote', 0],
])('over the %s database, with touchAfterMs: %s', (implementation, touchAfterMs) => {
  let pair: ProxiedPair;
  let dbA: Database;
  let dbB: Database;
  let browseA: Browse;
  let browseB: Browse;
  beforeAll(async () => {
    pair = await openPair({ hits: { policy: 'counter' } });
    const [first, second] = pair.peers;
    dbA = implementation === 'remote' ? await connect(first.url) : first;
    dbB = implementation === 'remote' ? await connect(second.url) : second;
    browseA = await serve(dbA, { touchAfterMs });
    browseB = await serve(dbB, { touchAfterMs });
  });
  afterEach(() => pair.proxy.heal());
  afterAll(async () => {
    if (implementation === 'remote') await Promise.all([dbA.close(), dbB.close()]);
    await pair.close();
  });

  async function readUsers(cookie: string): Promise<string[]> {
    const atA = await browseA('/', cookie);
    const atB = await browseB('/', cookie);
    return [atA.body, atB.body];
  }
  async function logIn(): Promise<string> {
    const { cookie } = await browseA('/login');
    await pair.sync();
    expect(await readUsers(cookie)).toEqual(['ada', 'ada']);
    return cookie;
  }

  describe.each(['set', 'touch'])('a concurrent %s does not undo a logout', (action) => {
    test('at the same peer, and leaves no data', async () => {
      const cookie = await logIn();
      await raceWithLogout(browseA, browseA, action, cookie);
      expect((await browseA('/', cookie)).body).toBe('anonymous');
      // The cookie holds `s:<id>.<signature>`, URL-encoded.
      const id = /s%3A([^.]+)/.exec(cookie)?.[1] ?? '';
      expect(id.length).toBe(32);
      expect(await dbA.has(`session:data:{${id}}`)).toBe(false);
    });

    test('at another peer', async () => {
      const cookie = await logIn();
      await raceWithLogout(browseB, browseA, action, cookie);
      await pair.sync();
      expect(await readUsers(cookie)).toEqual(['anonymous', 'anonymous']);
    });

    test('across a partition that heals', async () => {
      const cookie = await logIn();
      pair.proxy.partition();
      await raceWithLogout(browseB, browseA, action, cookie);
      expect(await readUsers(cookie)).toEqual(['anonymous', 'ada']);
      pair.proxy.heal();
      await pair.sync();
      expect(await readUsers(cookie)).toEqual(['anonymous', 'anonymous']);
    });
  });

  test('a second login keeps the user logged in under a new id only', async () => {
    const old = await logIn();
    const { cookie } = await browseA('/login', old);
    expect((await browseA('/', old)).body).toBe('anonymous');
    expect((await browseA('/', cookie)).body).toBe('ada');
  });

  test('destroy ends a session that has not reached the peer', async () => {
    const storeA = new RumeurStore(dbA);
    const storeB = new RumeurStore(dbB);
    pair.proxy.partition();
    await storeA.set('revoked', { ...SESSION });
    // The peers order concurrent writes by their clocks, which have a resolution of one millisecond.
    const savedAt = Date.now();
    await eventually('the clock has advanced', () => Date.now() > savedAt + 2);
    await storeB.destroy('revoked');
    pair.proxy.heal();
    await pair.sync();
    expect(await storeA.get('revoked')).toBeNull();
    expect(await storeB.get('revoked')).toBeNull();
  });

  test('saving a new session again, or a loaded one, does not undo a logout', async () => {
    const store = new RumeurStore(dbA);
    const created = structuredClone(SESSION);
    await store.set('copied', created);
    const loaded = (await store.get('copied')) as SessionData;
    await store.destroy('copied');
    for (const stale of [created, loaded]) await store.set('copied', stale);
    expect(await store.get('copied')).toBeNull();
  });

  test('all, length and clear see only the valid sessions of the store', async () => {
    const store = new RumeurStore(dbA, { prefix: 'own:' });
    await dbA.setMany([
      ['own:data:{ended}', { user: 'bob' }],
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
    expect(() => new RumeurStore({} as never)).toThrow(invalid);
    for (const options of [{ ttl: 1 }, { ttlMs: 0 }, { touchAfterMs: -1 }, { touchAfterMs: '1' }]) {
      expect(() => new RumeurStore(dbA, options as never)).toThrow(invalid);
    }
    const counterStore = new RumeurStore(dbA.bucket('hits'));
    await expect(counterStore.set('x', SESSION)).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
  });
});

test('with linearizable reads, a login and a logout take effect at every peer at once', async () => {
  const peers = await openVoters(fixture);
  try {
    const options = { consistency: 'linearizable' } as const;
    const browseA = await serve(peers[0], options);
    const browseB = await serve(peers[1], options);
    const { cookie } = await browseA('/login');
    expect((await browseB('/', cookie)).body).toBe('ada');
    await raceWithLogout(browseB, browseA, 'set', cookie);
    expect((await browseA('/', cookie)).body).toBe('anonymous');
    expect((await browseB('/', cookie)).body).toBe('anonymous');
  } finally {
    await Promise.all(peers.map((peer) => peer.close()));
  }
});
