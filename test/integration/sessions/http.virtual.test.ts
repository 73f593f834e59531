import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import express from 'express';
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Database, type Peer, type RumeurError, sessionFromCookie } from '../../../src/index.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { openPair, type PeerPair, record } from './peer-pair.ts';
import { setSessionWait } from '../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

const fixture = new PeerFixture();
afterEach(() => fixture.close());

let pair: PeerPair;
const servers: Server[] = [];

beforeAll(async () => {
  pair = await openPair();
}, 60_000);
beforeEach(() => pair.sync(), 60_000);
afterAll(async () => {
  for (const server of servers) server.close().closeAllConnections();
  await pair.close();
});

const send = (peer: Peer, path: string, token?: string, init?: RequestInit): Promise<Response> =>
  fetch(`http://localhost:${peer.port}${path}`, {
    ...init,
    headers: token === undefined ? {} : { 'Rumeur-Session': token },
  });
const getToken = (response: Response): string => response.headers.get('rumeur-session') ?? 'none';
const getCode = async (response: Response): Promise<unknown> => [
  response.status,
  ((await response.json()) as { code?: string }).code,
];

describe('the header Rumeur-Session', () => {
  test('carries a write and a read to another peer', async () => {
    const { a, b, network } = pair;
    network.partition();
    const written = getToken(await send(a, '/key/city', undefined, { method: 'PUT', body: 'Lyon' }));
    const read = getToken(await send(a, '/key/city', 'new'));
    const requests = [send(b, '/key/city', written), send(b, '/keys', read), send(b, '/changes', written)];
    const responses = await Promise.all(requests);
    const codes = await Promise.all(responses.map(getCode));
    expect(codes).toEqual(requests.map(() => [503, 'SESSION_BEHIND']));
    const staleRead = await send(b, '/key/city?consistency=stale', written);
    expect(await getCode(staleRead)).toEqual([404, 'NOT_FOUND']);
    await pair.sync();
    const response = await send(b, '/key/city?raw', written);
    expect(await response.text()).toBe('Lyon');
    expect(getToken(response)).toEqual(written);
    expect(getToken(await send(b, '/key/city'))).toBe('none');
  }, 60_000);

  test('covers the writes that precede a streamed scan, also on its later pages', async () => {
    const { a, b, network } = pair;
    for (const key of ['page/1', 'page/2', 'page/3']) await a.set(key, 'x'.repeat(60_000));
    await pair.sync();
    network.partition();
    const headers = { accept: 'application/x-ndjson', 'Rumeur-Session': 'new' };
    await a.set('page/4', 'late');
    const scan = await fetch(`http://localhost:${a.port}/entries?prefix=page/`, { headers });
    expect(await scan.text()).toContain('page/3');
    const read = (): Promise<unknown> => b.session(getToken(scan)).get('page/4');
    expect(await getOutcomeCode(read())).toBe('SESSION_BEHIND');
    network.heal();
    expect(await eventually('the other peer serves the token', read)).toBe('late');
  }, 60_000);

  test('is rejected by name if it is damaged or foreign, and the write does not happen', async () => {
    const config = { storage: 'memory' } as const;
    await using renamed = await fixture.openWith({ ...config, name: 'x', cluster: { name: 'other' } });
    await using namesake = await fixture.openWith({ ...config, name: 'y' });
    const write = (db: Database): Promise<unknown> => db.set('k', 1);
    const valid = await record(pair.a, write);
    const truncated = valid.slice(0, -1);
    const ofOtherCluster = await record(renamed, write);
    const ofNamesake = await record(namesake, write);
    const tokens = [truncated, ofOtherCluster, ofNamesake];
    const put = (token: string): Promise<unknown> =>
      send(pair.a, '/key/foreign', token, { method: 'PUT', body: '1' }).then(getCode);
    expect(await Promise.all(tokens.map(put))).toEqual([
      [400, 'SESSION_INVALID'],
      [400, 'SESSION_INVALID'],
      [503, 'SESSION_BEHIND'],
    ]);
    expect(await getOutcomeCode(pair.a.session(ofOtherCluster).get('k'))).toBe('SESSION_INVALID');
    expect(await pair.a.has('foreign')).toBe(false);
  }, 60_000);
});

/** Writes on POST, and returns the value. Each application also sets a cookie of its own. */
const APPLICATIONS: Record<string, (peer: Peer, key: string) => RequestListener> = {
  express: (peer, key) =>
    express().use((request, response) => {
      const respond = async (): Promise<void> => {
        const db = sessionFromCookie(peer, request, response);
        if (request.method === 'POST') await db.set(key, 'Ada');
        response.cookie('theme', 'dark').send(await db.get(key));
      };
      respond().catch((error: unknown) => response.send((error as RumeurError).code));
    }),
  'node:http': (peer, key) => (request, response) => {
    const respond = async (): Promise<void> => {
      const db = sessionFromCookie(peer, request, response);
      if (request.method === 'POST') await db.set(key, 'Ada');
      const value = await db.get(key);
      response.writeHead(200, { 'set-cookie': ['theme=dark'] }).end(value);
    };
    respond().catch((error: unknown) => response.end((error as RumeurError).code));
  },
};

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test.each(Object.entries(APPLICATIONS))(
  'a cookie carries the session between two %s servers',
  async (key, createApplication) => {
    const first = await listen(createApplication(pair.a, key));
    const second = await listen(createApplication(pair.b, key));
    pair.network.partition();
    const posted = await fetch(first, { method: 'POST' });
    const cookies = posted.headers.getSetCookie();
    expect(cookies.map((text) => text.split('=')[0])).toEqual(['theme', 'rumeur-session']);
    const cookie = cookies.map((text) => text.split(';')[0]).join('; ');
    const read = async (): Promise<string> => (await fetch(second, { headers: { cookie } })).text();
    const withoutCookie = await fetch(second);
    expect(await withoutCookie.text()).toBe('');
    expect(await read()).toBe('SESSION_BEHIND');
    pair.network.heal();
    await eventually('the second server has the write', async () => (await read()) === 'Ada');

    const damaged = await fetch(second, { headers: { cookie: cookie.slice(0, -1) } });
    expect(await damaged.text()).toBe('SESSION_INVALID');
    expect(damaged.headers.getSetCookie()).toEqual([expect.stringContaining('rumeur-session=; Max-Age=0')]);
  },
  60_000,
);
