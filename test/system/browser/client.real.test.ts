import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import type { Ack } from '../../tools/socket-client.ts';
import { launchChromium } from './chromium.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { serveClient } from './serve-client.ts';

/**
 * A page script that defines three globals: `socket` (a connected client with default options), `received`
 * (the events that it has received) and the helper function `call`.
 */
const CONNECT = `new Promise((resolve) => {
  globalThis.received = [];
  globalThis.socket = io();
  socket.on('change', (change) => received.push(change));
  socket.on('failed', (failure) => received.push(failure));
  globalThis.call = (event, ...args) => socket.timeout(10000).emitWithAck(event, ...args);
  socket.on('connect', () => resolve(true));
})`;

/** Tests the public events from a same-origin page that loads the Socket.IO bundle from the peer. */
describe('a client in a browser', () => {
  const cluster = new Cluster();
  let browser: Browser;
  let peer: TestPeer;
  let other: TestPeer;
  let page: Page;

  beforeAll(async () => {
    [browser, peer] = await Promise.all([launchChromium(), cluster.start('one', { port: 0 })]);
    other = await cluster.start('two', { port: 0, peers: [peer.url] });
    await other.connected(1);
    page = await browser.newPage();
    await page.goto(`${peer.url}/livez`);
    await page.addScriptTag({ url: '/socket.io/socket.io.js' });
    await page.evaluate(CONNECT);
  });
  afterAll(async () => {
    await browser.close();
    await cluster.stop();
  });
  beforeEach(() => page.evaluate('received.length = 0').then(() => undefined));

  /**
   * Emits an event from the page. The arguments are embedded in the script as JSON, so that the page's own
   * JavaScript context creates the objects.
   */
  const call = (event: string, ...args: unknown[]): Promise<Ack> =>
    run(`call(${formatArguments([event, ...args])})`);
  const run = (script: string): Promise<Ack> => page.evaluate(script);
  const received = async (count: number): Promise<unknown[]> => {
    await page.waitForFunction(`received.length >= ${count}`);
    return page.evaluate('received');
  };
  const written = {
    version: expect.stringMatching(/^[\w-]{21}\.\d+$/),
    timestamp: expect.stringMatching(/^[\da-f]{16}$/),
  };

  test('upgrades from polling to WebSocket', async () => {
    await page.waitForFunction("socket.io.engine.transport.name === 'websocket'");
  });

  test('supports get, set and delete', async () => {
    expect(await call('get', 'city')).toEqual({ ok: true, value: null, found: false });
    expect(await call('set', 'city', { name: 'Lyon', 'é𝄞': [1.5, null] })).toEqual({
      ok: true,
      value: written,
    });
    expect(await call('get', 'city')).toEqual({
      ok: true,
      value: { name: 'Lyon', 'é𝄞': [1.5, null] },
      found: true,
    });
    expect(await call('delete', 'city')).toEqual({ ok: true, value: { found: true, ...written } });
    expect(await call('delete', 'city')).toEqual({
      ok: true,
      value: { found: false, version: expect.any(String), timestamp: expect.any(String) },
    });
  });

  test('supports setMany, keys and entries', async () => {
    const rows = [
      ['page/a', 1],
      ['page/b', { x: 2 }],
      ['page/c', 'x'],
    ];
    expect(await call('setMany', rows)).toEqual({
      ok: true,
      value: { count: 3, results: expect.any(Array) },
    });
    expect(await call('keys', { prefix: 'page/', limit: 2 })).toEqual({
      ok: true,
      value: ['page/a', 'page/b'],
      more: true,
      after: 'page/b',
    });
    expect(await call('entries', { prefix: 'page/', after: 'page/b' })).toEqual({
      ok: true,
      value: [
        { key: 'page/c', value: 'x', by: expect.any(String), writtenAt: expect.any(Number), ...written },
      ],
    });
  });

  test('round-trips keys and members named like prototype properties', async () => {
    const text = '{"__proto__":{"constructor":[1]},"constructor":null,"toString":"𝄞\\u0000"}';
    expect(await run(`call('set', '__proto__', JSON.parse(${JSON.stringify(text)}))`)).toMatchObject({
      ok: true,
    });
    expect(await page.evaluate("call('get', '__proto__').then(({ value }) => JSON.stringify(value))")).toBe(
      text,
    );
    await call('delete', '__proto__');
  });

  test('watches local and remote changes until unwatch', async () => {
    const { value } = await call('watch', { prefix: 'w/' });
    const { id } = value as { id: string };
    await other.set('w/1', [true]);
    await received(1);
    await call('delete', 'w/1');
    const about = { id, bucket: 'default', key: 'w/1', ...written };
    expect(await received(2)).toEqual([
      { ...about, value: [true], writtenAt: expect.any(Number) },
      { ...about, deleted: true },
    ]);
    expect(await call('unwatch', id)).toEqual({ ok: true, value: null });
    await call('set', 'w/2', 1);
    expect(await received(0)).toHaveLength(2);
    expect(await call('unwatch', id)).toMatchObject({ ok: false, error: { code: 'NOT_FOUND' } });
  });

  test('supports addPeer, removePeer, getPeers and status', async () => {
    const url = 'http://127.0.0.1:9';
    expect(await call('addPeer', url)).toEqual({ ok: true, value: null });
    expect((await call('getPeers')).value).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ url, discoveredVia: 'added' }),
        expect.objectContaining({ id: other.id, state: 'connected' }),
      ]),
    );
    expect(await call('removePeer', url)).toEqual({ ok: true, value: null });
    expect(await call('removePeer', url)).toMatchObject({ ok: false, error: { code: 'NOT_FOUND' } });
    expect((await call('status')).value).toMatchObject({ id: peer.id, name: 'one', cluster: TEST_CLUSTER });
  });

  test('reports each error in the ack, or in a "failed" event if the call has no ack', async () => {
    const codes: [string, string, ...unknown[]][] = [
      ['KEY_INVALID', 'get', ''],
      ['KEY_INVALID', 'get', '\ud800'],
      ['KEY_INVALID', 'set', 'k'.repeat(8193), 1],
      ['TOO_LARGE', 'set', 'k', 'x'.repeat(2 ** 23)],
      ['ARGUMENT_INVALID', 'set', 'k'],
      ['ARGUMENT_INVALID', 'addPeer', 'no url at all'],
      ['BUCKET_UNKNOWN', 'get', 'k', { bucket: 'nowhere' }],
      ['ARGUMENT_INVALID', 'gett', 'k'],
    ];
    for (const [code, event, ...args] of codes) {
      const ack = await call(event, ...args);
      expect({ event, ack }).toMatchObject({ event, ack: { ok: false, error: { code } } });
    }
    // Binary types that a browser page can send.
    for (const binary of [
      'new Uint8Array(3)',
      'new Blob(["x"])',
      'new File(["x"], "f")',
      'new ArrayBuffer(1)',
    ]) {
      expect(await run(`call('set', 'k', [${binary}])`)).toMatchObject({
        ok: false,
        error: { code: 'VALUE_INVALID' },
      });
    }
    await page.evaluate("socket.emit('set', '')");
    expect(await received(1)).toEqual([
      { event: 'set', error: expect.objectContaining({ code: 'ARGUMENT_INVALID' }) },
    ]);
    expect(await call('get', 'k')).toMatchObject({ ok: true, found: false });
  });
});

test('the cluster client loads on demand in a page, discovers a peer and fails over to it', async () => {
  const site = await serveClient();
  const allowedOrigins = [site.origin];
  const cluster = new Cluster();
  const browser = await launchChromium();
  try {
    const one = await cluster.start('one', { port: 0, allowedOrigins });
    const two = await cluster.start('two', { port: 0, allowedOrigins, peers: [one.url] });
    await one.connected(1);
    const page = await browser.newPage();
    await page.goto(site.origin);
    await page.evaluate(`import('/connect.js').then(async ({ connect }) => {
      globalThis.db = await connect({ endpoints: ['${one.url}'], balance: 'round-robin' });
      globalThis.changes = db.watch();
      await db.set('before', 1);
    })`);
    const readStates = "db.endpoints().then((all) => all.map(({ state }) => state).join(' '))";
    await eventually(
      'both peers are used',
      async () => (await page.evaluate(readStates)) === 'healthy healthy',
    );
    await cluster.converged();
    await one.kill();
    await two.set('after', 2);
    expect(await page.evaluate("db.getMany(['before', 'after'])")).toEqual([1, 2]);
    await eventually('the watch has resumed', () =>
      page.evaluate("changes.next().then(({ value }) => value.key === 'after')"),
    );
    expect(await page.evaluate(readStates)).toBe('down healthy');
  } finally {
    await browser.close();
    site.close();
    await cluster.stop();
  }
});

describe('a cross-origin page', () => {
  const cluster = new Cluster();
  const site = createServer((_request, response) => {
    response.writeHead(200, { 'content-type': 'text/html' }).end('<!doctype html><title>foreign</title>');
  });
  let browser: Browser;
  let peer: TestPeer;
  let page: Page;

  beforeAll(async () => {
    site.listen(0, '127.0.0.1');
    [browser, peer] = await Promise.all([
      launchChromium(),
      cluster.start('one', { port: 0 }),
      once(site, 'listening'),
    ]);
    page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
    const bundleResponse = await fetch(`${peer.url}/socket.io/socket.io.js`);
    const bundle = await bundleResponse.text();
    await page.addScriptTag({ content: bundle });
  });
  afterAll(async () => {
    await browser.close();
    site.closeAllConnections();
    site.close();
    await cluster.stop();
  });

  test.each(['polling', 'websocket'])('cannot connect over %s', async (transport) => {
    const outcome = await page.evaluate(`new Promise((resolve) => {
      const socket = io('${peer.url}', { transports: ['${transport}'], reconnection: false, forceNew: true });
      socket.on('connect', () => resolve('connected'));
      socket.on('connect_error', (error) => resolve('refused'));
    })`);
    expect(outcome).toBe('refused');
  });

  test('cannot read responses or write data', async () => {
    const outcome = await page.evaluate(
      `fetch('${peer.url}/', { mode: 'cors' }).then(() => 'answered', () => 'refused')`,
    );
    expect(outcome).toBe('refused');
    await page.evaluate(
      `fetch('${peer.url}/socket.io/?EIO=4&transport=polling', { method: 'POST', mode: 'no-cors', body: '40' })`,
    );
    const status = await page.evaluate(`new Promise((resolve) => {
      const script = document.createElement('script');
      script.onload = () => resolve('loaded');
      script.onerror = () => resolve('refused');
      script.src = '${peer.url}/socket.io/socket.io.js';
      document.head.append(script);
    })`);
    expect(status).toBe('refused');
    expect(await peer.value('keys')).toEqual([]);
  });

  test('cannot open a peer link', async () => {
    const outcome = await page.evaluate(`new Promise((resolve) => {
      const ws = new WebSocket('${peer.url.replace('http', 'ws')}/rumeur/?EIO=4&transport=websocket');
      ws.onopen = () => resolve('open');
      ws.onerror = () => resolve('refused');
    })`);
    expect(outcome).toBe('refused');
    expect(await peer.getPeers()).toEqual([]);
  });
});

/** Formats values as a JavaScript argument list. */
const formatArguments = (values: readonly unknown[]): string =>
  values.map((value) => JSON.stringify(value)).join(', ');
