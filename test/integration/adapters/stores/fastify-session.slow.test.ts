import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import { Peer } from '../../../../src/index.js';
import { RumeurStore } from '../../../../src/integrations/express-session.js';
import { RumeurSessionStore } from '../../../../src/integrations/fastify-session.js';
import { openPair } from '../peer-pair.js';
import { createApp, HOUR_MS, logIn, type RequestAction } from './fastify-app.js';
import { useMovableClock } from './movable-clock.js';

const clock = useMovableClock();
const buckets = {
  hits: { policy: 'counter' },
  first: { policy: 'fww' },
  all: { policy: 'siblings' },
} as const;
const peer = await Peer.open(
  { port: 0, storage: 'memory', log: { level: 'silent' }, buckets },
  { clock: clock.now },
);
const store = new RumeurSessionStore(peer, { waitMs: 0 });
afterEach(() => peer.clear({ all: true }));
afterAll(() => peer.close());

const addBook: RequestAction = (request) => request.session.set('cart', 'a book');
const rotate: RequestAction = (request) => request.session.regenerate(['user']);

describe('at one peer', () => {
  test('a rolling session expires an hour after its last request', async () => {
    const app = await createApp('11.2', { store });
    const { cookie } = await app('', logIn);
    const users = [];
    for (const hours of [0.8, 0.8, 0.8, 1.1]) {
      clock.advance(hours * HOUR_MS);
      users.push((await app(cookie)).body);
    }
    expect(users).toEqual(['ada', 'ada', 'ada', 'anonymous']);
  });

  test('a request that changes nothing keeps a concurrent change', async () => {
    const app = await createApp('11.2', { store });
    const { cookie } = await app('', logIn);
    const removeUser: RequestAction = (request) => delete request.session.user;
    const waitForConcurrentChange: RequestAction = () => app(cookie, removeUser);
    await app(cookie, waitForConcurrentChange);
    expect((await app(cookie)).body).toBe('anonymous');
  });

  test('a request can save a change and then revert it', async () => {
    const app = await createApp('11.2', { store });
    const { cookie } = await app('', logIn);
    await app(cookie, async ({ session }) => {
      session.user = 'bob';
      await session.save();
      session.user = 'ada';
    });
    expect((await app(cookie)).body).toBe('ada');
  });

  test('a request from before a login does not undo it', async () => {
    const app = await createApp('11.2', { store });
    const guest = await app('', addBook);
    let cookie = '';
    await app(guest.cookie, async (request) => {
      cookie = (await app(guest.cookie, logIn)).cookie;
      request.session.cookie.expires = new Date(0);
    });
    expect((await app(cookie)).body).toBe('ada');
  });

  test('a past date ends the session, and leaves no key', async () => {
    const app = await createApp('11.2', { store });
    const { cookie } = await app('', logIn);
    await app(cookie, (request) => {
      request.session.cookie.expires = new Date(0);
    });
    expect(await peer.keys().toArray()).toEqual([]);
  });

  test('a regeneration ends the earlier cookie', async () => {
    const app = await createApp('11.2', { store });
    const { cookie } = await app('', logIn);
    const rotated = await app(cookie, rotate);
    expect((await app(rotated.cookie)).body).toBe('ada');
    expect((await app(cookie)).body).toBe('anonymous');
  });
});

test('only one of two concurrent regenerations succeeds', async () => {
  const app = await createApp('11.2', { store });
  const { cookie } = await app('', logIn);
  let winner = '';
  // The inner request regenerates the session after the outer one has loaded it.
  const loser = await app(cookie, async (request) => {
    winner = (await app(cookie, rotate)).cookie;
    await rotate(request);
  });
  expect(loser.body).toContain('ENOENT');
  expect((await app(winner)).body).toBe('ada');
});

test('a concurrent generation stays invalid after the generation of the logout has expired', async () => {
  const pair = await openPair();
  const serve = (db: Peer) => createApp('11.2', { store: new RumeurSessionStore(db, { waitMs: 0 }) });
  try {
    const appA = await serve(pair.peers[0]);
    const appB = await serve(pair.peers[1]);
    const { cookie } = await appA('', logIn);
    await pair.sync();
    pair.proxy.partition();
    await appA(cookie, (request) => request.session.regenerate());
    clock.advance(0.5 * HOUR_MS);
    const rotated = await appB(cookie, rotate);
    expect(rotated.body).toBe('ada');
    pair.proxy.heal();
    await pair.sync();
    // A session lasts an hour. The logout will be 1.2 hours old, and the rotation only 0.7 hours.
    clock.advance(0.7 * HOUR_MS);
    expect((await appB(rotated.cookie)).body).toBe('anonymous');
  } finally {
    await pair.close();
  }
});

describe('refuses by name', () => {
  test.each(['11.1.1', '11.1.3'] as const)('version %s', async (version) => {
    const app = await createApp(version, { store });
    expect((await app('', logIn)).body).toMatch(/ARGUMENT_INVALID.*11\.2/);
    expect(await peer.keys().toArray()).toEqual([]);
  });

  test.each(['11.1.1', '11.1.3'] as const)('the Express store in %s', async (version) => {
    const app = await createApp(version, { store: new RumeurStore(peer) as never });
    expect((await app('', logIn)).body).toMatch(/ARGUMENT_INVALID.*express-session/);
  });

  test('the Express store in 11.2', async () => {
    const expressStore = new RumeurStore(peer) as never;
    await expect(createApp('11.2', { store: expressStore })).rejects.toThrow('compareAndSet');
  });

  test.each(Object.keys(buckets))('the policy of the bucket %s', async (name) => {
    const app = await createApp('11.2', { store: new RumeurSessionStore(peer.bucket(name)) });
    expect((await app('', logIn)).body).toContain('UNSUPPORTED_BY_POLICY');
  });
});
