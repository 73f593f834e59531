import { afterAll, beforeAll, expect, test } from '@jest/globals';
import session from 'express-session';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { LongInteger } from '../../../src/contract/long-integer.ts';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useMovableClock } from './stores/movable-clock.ts';

declare module 'express-session' {
  interface SessionData {
    visits: number;
  }
}

/*
 * express-session has no test suite for third-party stores. These tests run the middleware on two servers and
 * repeat the checks that express-session applies to its own in-memory store.
 */
const HOUR_MS = 3_600_000;
type Handler = ReturnType<typeof session>;
type Request = Parameters<Handler>[0];
type Response = Parameters<Handler>[1];

const fixture = new PeerFixture();

const clock = useMovableClock();
const servers: Server[] = [];

/** Starts a server with its own peer. The server responds with the session's visit count. */
async function serve(): Promise<void> {
  const peers = fixture.peers.map(({ url }) => url);
  const peer = await fixture.openWith({ peers }, { clock: clock.now });
  const store = new RumeurStore(peer.bucket('default'));
  const withSession = session({
    store,
    secret: 'a secret',
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: HOUR_MS },
  });
  const server = createServer((incoming, outgoing) => {
    const request = incoming as Request;
    withSession(request, outgoing as Response, () => {
      const respond = (): unknown => outgoing.end(`${request.session.visits ?? 0}`);
      const visit = (): void => {
        request.session.visits = (request.session.visits ?? 0) + 1;
        respond();
      };
      if (request.url === '/visit') visit();
      else if (request.url === '/login') request.session.regenerate(visit);
      else if (request.url === '/logout') request.session.destroy(() => outgoing.end());
      else respond();
    });
  });
  servers.push(server);
  await once(server.listen(0, 'localhost'), 'listening');
}

beforeAll(async () => {
  await serve();
  await serve();
});
afterAll(async () => {
  for (const server of servers) server.close();
  await fixture.close();
});

/** Requests a page with this cookie. Returns the response body and the browser's cookie afterwards. */
async function browse(path: string, cookie = '', server = 0): Promise<{ visits: string; cookie: string }> {
  const { port } = servers[server]?.address() as AddressInfo;
  const response = await fetch(`http://localhost:${port}${path}`, { headers: { cookie } });
  const newCookie = response.headers.get('set-cookie')?.split(';')[0];
  return { visits: await response.text(), cookie: newCookie ?? cookie };
}

test('each browser has its own session, shared by all servers', async () => {
  const ada = await browse('/visit');
  const bob = await browse('/visit');
  expect(await browse('/visit', ada.cookie)).toMatchObject({ visits: '2' });
  expect(await browse('/', bob.cookie)).toMatchObject({ visits: '1' });
  await eventually(
    'the other server has the session',
    async () => (await browse('/', ada.cookie, 1)).visits === '2',
  );
  expect(await browse('/visit', ada.cookie, 1)).toEqual({ visits: '3', cookie: ada.cookie });
});

test('regenerate creates a new session, and destroy deletes it', async () => {
  const old = await browse('/visit');
  const { cookie } = await browse('/login', old.cookie);
  expect(cookie).not.toBe(old.cookie);
  expect(await browse('/', old.cookie)).toMatchObject({ visits: '0' });
  expect(await browse('/', cookie)).toMatchObject({ visits: '1' });
  await browse('/logout', cookie);
  expect(await browse('/', cookie)).toMatchObject({ visits: '0' });
});

test('a session expires an hour after its last request', async () => {
  const { cookie } = await browse('/visit');
  const visits = [];
  for (const hours of [0.7, 0.7, 1.1]) {
    clock.advance(hours * HOUR_MS);
    visits.push((await browse('/', cookie)).visits);
  }
  expect(visits).toEqual(['1', '1', '0']);
});

test('a session keeps the digits of a 64-bit id', async () => {
  const store = new RumeurStore(await fixture.openWith({ storage: 'memory' }));
  const saved = { cookie: { originalMaxAge: null }, userId: new LongInteger('9007199254740993') };
  await store.set('ann', saved as unknown as session.SessionData);
  const loaded = await store.get('ann');
  expect(JSON.stringify(loaded)).toContain('"userId":9007199254740993');
});
