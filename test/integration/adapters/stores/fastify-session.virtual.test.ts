import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { RumeurStore } from '../../../../src/integrations/express-session.ts';
import { RumeurSessionStore } from '../../../../src/integrations/fastify-session.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { openPair } from '../peer-pair.ts';
import { createApp, HOUR_MS, logIn, type RequestAction } from './fastify-app.ts';
import { useMovableClock } from './movable-clock.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const clock = useMovableClock();
const buckets = {
  hits: { policy: 'counter' },
  first: { policy: 'fww' },
  all: { policy: 'siblings' },
} as const;
const fixture = new PeerFixture();
let peer: Peer;
let store: RumeurSessionStore;
beforeAll(async () => {
  peer = await fixture.openWith({ storage: 'memory', buckets }, { clock: clock.now });
  store = new RumeurSessionStore(peer);
});
afterEach(() => peer.clear({ all: true }));
afterAll(() => fixture.close());

const addBook: RequestAction = (request) => request.session.set('cart', 'a book');
const rotate: RequestAction = (request) => request.session.regenerate(['user']);

describe('at one peer', () => {
  test('a rolling session expires an hour after its last request', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    const users = [];
    for (const hours of [0.8, 0.8, 0.8, 1.1]) {
      clock.advance(hours * HOUR_MS);
      users.push((await app(cookie)).body);
    }
    expect(users).toEqual(['ada', 'ada', 'ada', 'anonymous']);
  });

  test('a request that changes nothing keeps a concurrent change', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    const removeUser: RequestAction = (request) => delete request.session.user;
    const waitForConcurrentChange: RequestAction = () => app(cookie, removeUser);
    await app(cookie, waitForConcurrentChange);
    expect((await app(cookie)).body).toBe('anonymous');
  });

  test('a request that changes only the options of the cookie saves them', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    await app(cookie, (request) => request.session.options({ maxAge: 5 * HOUR_MS }));
    let maxAgeMs: unknown;
    await app(cookie, (request) => (maxAgeMs = request.session.cookie.originalMaxAge));
    expect(maxAgeMs).toBe(5 * HOUR_MS);
  });

  test('a logout leaves no key', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    await app(cookie, (request) => request.session.destroy());
    expect(await peer.keys().toArray()).toEqual([]);
  });

  test('a request can save a change and then revert it', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    await app(cookie, async ({ session }) => {
      session.user = 'bob';
      await session.save();
      session.user = 'ada';
    });
    expect((await app(cookie)).body).toBe('ada');
  });

  test('a request from before a login does not undo it', async () => {
    const app = await createApp({ store });
    const guest = await app('', addBook);
    let cookie = '';
    await app(guest.cookie, async (request) => {
      cookie = (await app(guest.cookie, logIn)).cookie;
      request.session.cookie.expires = new Date(0);
    });
    expect((await app(cookie)).body).toBe('ada');
  });

  test('a past date ends the session, and leaves no key', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    await app(cookie, (request) => {
      request.session.cookie.expires = new Date(0);
    });
    expect(await peer.keys().toArray()).toEqual([]);
  });

  test('a regeneration ends the earlier cookie', async () => {
    const app = await createApp({ store });
    const { cookie } = await app('', logIn);
    const rotated = await app(cookie, rotate);
    expect((await app(rotated.cookie)).body).toBe('ada');
    expect((await app(cookie)).body).toBe('anonymous');
  });
});

test('only one of two concurrent regenerations succeeds', async () => {
  const app = await createApp({ store });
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

test('a change to the earlier generation at another peer does not undo a login', async () => {
  const pair = await openPair();
  const serve = (db: Peer) => createApp({ store: new RumeurSessionStore(db) });
  try {
    const appA = await serve(pair.peers[0]);
    const appB = await serve(pair.peers[1]);
    const guest = await appA('', addBook);
    await pair.sync();
    pair.proxy.partition();
    const { cookie } = await appA(guest.cookie, logIn);
    clock.advance(1000);
    await appB(guest.cookie, (request) => request.session.set('cart', 'a pen'));
    pair.proxy.heal();
    await pair.sync();
    expect((await appB(cookie)).body).toBe('ada');
  } finally {
    await pair.close();
  }
});

describe('refuses by name', () => {
  test('the Express store', async () => {
    const expressStore = new RumeurStore(peer) as never;
    await expect(createApp({ store: expressStore })).rejects.toThrow('compareAndSet');
  });

  test.each(Object.keys(buckets))('the policy of the bucket %s', async (name) => {
    const app = await createApp({ store: new RumeurSessionStore(peer.bucket(name)) });
    expect((await app('', logIn)).body).toContain('UNSUPPORTED_BY_POLICY');
  });
});
