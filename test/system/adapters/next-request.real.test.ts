/** Each request of a user goes to the other of two peers, whose link is slower than any browser. */
import { afterAll, describe, expect, test } from '@jest/globals';
import compression from 'compression';
import express, { type Request, type RequestHandler, type Response } from 'express';
import session from 'express-session';
import Keyv from 'keyv';
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { createStorage } from 'unstorage';
import type { Bucket } from '../../../src/index.ts';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import { RumeurSessionStore } from '../../../src/integrations/fastify-session.ts';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { rumeurDriver } from '../../../src/integrations/unstorage.ts';
import { createApp, logIn } from '../../integration/adapters/stores/fastify-app.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { launchChromium } from '../browser/chromium.ts';

const CHUNKS = Array.from({ length: 20 }, (_, index) => String(index).repeat(20_000));

const fixture = new PeerFixture({
  gossip: { discovery: false },
  // The link is too slow for a near peer, for which a write waits by default.
  buckets: { default: { acks: 'visible' }, leader: { policy: 'leader', voters: 1 } },
});
const first = await fixture.open('first');
await first.whenReady();
const link = fixture.track(await Proxy.to(first.port));
link.delayMs = 50;
const second = await fixture.open('second', { peers: [link.port] });
await second.whenReady();
const agent = new Agent({ keepAlive: true });
afterAll(async () => {
  agent.destroy();
  await fixture.close();
});

const getCart = (request: IncomingMessage) => (request as Request).session as { items?: number };

function addItem(request: IncomingMessage): void {
  const cart = getCart(request);
  cart.items = (cart.items ?? 0) + 1;
}

/** The ways to end a response that has added an item. */
const ENDINGS: Record<string, (request: Request, response: Response) => void> = {
  redirect: (request, response) => response.redirect(request.query['to'] as string),
  empty: (_request, response) => response.status(204).end(),
  large: (_request, response) => response.send(CHUNKS.join('')),
  stream: (_request, response) => Readable.from(CHUNKS).pipe(response.type('text')),
  'save-while-streaming'(request, response) {
    request.session.save();
    Readable.from(CHUNKS).pipe(response.type('text'));
  },
  'save-and-redirect'(request, response) {
    request.session.save();
    response.redirect('/');
  },
  'save-and-end'(request, response) {
    request.session.save();
    response.write('a');
    response.end('b');
  },
  abort(request, response) {
    response.send('lost');
    request.socket.destroy();
  },
};

async function serve(bucket: Bucket, outer: RequestHandler[]): Promise<string> {
  const sessions = session({
    store: new RumeurStore(bucket),
    secret: 's',
    resave: false,
    saveUninitialized: true,
  });
  const app = express().use([...outer, sessions]);
  app.get('/cart', (request, response) => response.send(String(getCart(request).items ?? 0)));
  app.get('/add/:ending', (request, response) => {
    addItem(request);
    ENDINGS[request.params.ending]?.(request, response);
  });
  const server = app.listen(0, '127.0.0.1');
  const sockets = fixture.track(new Server(server));
  sockets.engine.use(sessions);
  sockets.on('connection', (socket) => {
    addItem(socket.request);
    (socket.request as Request).session.save(() => socket.emit('saved'));
  });
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function startShop(bucket: string, outer: RequestHandler[]) {
  const writer = await serve(first.bucket(bucket), outer);
  const reader = await serve(second.bucket(bucket), outer);
  const greeting = await fetch(`${writer}/cart`);
  const headers = { cookie: greeting.headers.get('set-cookie') ?? '', 'accept-encoding': 'gzip' };
  const read = async (url: string): Promise<string> => (await fetch(url, { headers })).text();
  return { writer, reader, headers, read, readCart: () => read(`${reader}/cart`) };
}

describe.each([
  ['an lww bucket', 'default', []],
  ['a leader bucket', 'leader', []],
  ['compression', 'default', [compression({ threshold: 0 })]],
])('Express with %s', (_name, bucket, outer) => {
  test.each(['redirect?to=/', 'save-and-redirect', 'empty', 'large'])(
    'sends the headers of "%s" only after the save',
    async (ending) => {
      const { writer, headers, readCart } = await startShop(bucket, outer);
      for (const items of ['1', '2']) {
        const [response] = (await once(get(`${writer}/add/${ending}`, { headers, agent }), 'response')) as [
          IncomingMessage,
        ];
        expect(await readCart()).toBe(items);
        await text(response);
      }
    },
  );

  test.each(['stream', 'save-while-streaming'])('ends "%s" only after the save', async (ending) => {
    const { writer, read, readCart } = await startShop(bucket, outer);
    expect(await read(`${writer}/add/${ending}`)).toBe(CHUNKS.join(''));
    expect(await readCart()).toBe('1');
  });

  test('keeps the save of a response that is aborted, or that ends first', async () => {
    const { writer, read, readCart } = await startShop(bucket, outer);
    await expect(read(`${writer}/add/abort`)).rejects.toThrow();
    await eventually('the first item is saved', async () => (await readCart()) === '1');
    expect(await read(`${writer}/add/save-and-end`)).toBe('ab');
    await eventually('the second item is saved', async () => (await readCart()) === '2');
  });

  test.each(['polling', 'websocket'])('shares its sessions with a handshake over %s', async (transport) => {
    const { writer, headers, readCart } = await startShop(bucket, outer);
    for (const cookie of ['', headers.cookie]) {
      const socket = io(writer, { transports: [transport], extraHeaders: { cookie }, forceNew: true });
      await new Promise((resolve) => socket.once('saved', resolve));
      socket.close();
    }
    expect(await readCart()).toBe('1');
  });
});

test('Chromium sees each item after a redirect to the other process', async () => {
  const browser = await launchChromium();
  try {
    const page = await browser.newPage();
    for (const outer of [[], [compression({ threshold: 0 })]]) {
      await page.context().clearCookies();
      const { writer, reader } = await startShop('default', outer);
      for (const items of ['1', '2', '3', '4', '5']) {
        await page.goto(`${writer}/add/redirect?to=${reader}/cart`);
        expect(await page.textContent('body')).toBe(items);
      }
    }
  } finally {
    await browser.close();
  }
});

describe.each(['default', 'leader'])('in the bucket %s', (bucket) => {
  test('Fastify sees the login of a guest, and a logout', async () => {
    const writer = await createApp({ store: new RumeurSessionStore(first, { bucket }) });
    const reader = await createApp({ store: new RumeurSessionStore(second, { bucket }) });
    const guest = await reader('', (request) => request.session.set('cart', 'a book'));
    const { cookie } = await writer(guest.cookie, logIn);
    expect((await reader(cookie)).body).toBe('ada');
    await writer(cookie, (request) => request.session.destroy());
    expect((await reader(cookie)).body).toBe('anonymous');
  });

  test('Keyv and unstorage see a save and a delete', async () => {
    const open = (db: typeof first) => ({
      keyv: new Keyv({ store: new RumeurKeyvStore(db, { bucket }) }),
      storage: createStorage({ driver: rumeurDriver(db, { bucket }) }),
    });
    const writer = open(first);
    const reader = open(second);
    await writer.keyv.set('a', 1);
    expect(await reader.keyv.get('a')).toBe(1);
    await writer.keyv.delete('a');
    expect(await reader.keyv.get('a')).toBeUndefined();
    await writer.storage.setItem('a', 1);
    expect(await reader.storage.getItem('a')).toBe(1);
    await writer.storage.clear();
    expect(await reader.storage.getItem('a')).toBeNull();
  });
});
