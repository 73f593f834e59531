import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { Server } from 'socket.io';

import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { launchChromium } from './chromium.ts';

/**
 * Records the HTTP status of each request that a browser page makes. This includes WebSocket handshakes, and
 * responses that the browser hides from the page's scripts.
 */
class ResponseRecorder {
  readonly #urls = new Map<string, string>();
  readonly #statuses: { requestId: string; status: number }[] = [];
  #wake = (): void => undefined;

  static async attach(page: Page): Promise<ResponseRecorder> {
    const responses = new ResponseRecorder();
    const wire = await page.context().newCDPSession(page);
    wire.on('Network.requestWillBeSent', ({ requestId, request }) =>
      responses.#recordUrl(requestId, request.url),
    );
    wire.on('Network.responseReceivedExtraInfo', ({ requestId, statusCode }) =>
      responses.#recordStatus(requestId, statusCode),
    );
    wire.on('Network.webSocketCreated', ({ requestId, url }) => responses.#recordUrl(requestId, url));
    wire.on('Network.webSocketHandshakeResponseReceived', ({ requestId, response }) =>
      responses.#recordStatus(requestId, response.status),
    );
    wire.on('Network.webSocketFrameError', ({ requestId, errorMessage }) => {
      const status = Number(/response code: (\d{3})/.exec(errorMessage)?.[1] ?? 0);
      responses.#recordStatus(requestId, status);
    });
    await wire.send('Network.enable');
    return responses;
  }

  /** Waits for `count` responses from the server at `url`, and returns their statuses. */
  async from(url: string, count: number): Promise<number[]> {
    for (;;) {
      const found = this.#statuses.filter(({ requestId }) => this.#isFrom(url, requestId));
      if (found.length >= count) return found.map(({ status }) => status);
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  #isFrom(url: string, requestId: string): boolean {
    const requested = new URL(this.#urls.get(requestId) ?? 'unknown:');
    return requested.host === new URL(url).host && requested.pathname !== '/favicon.ico';
  }

  /**
   * Records the URL of a request. Also wakes any pending call of `from()`, because the browser may have
   * reported the response before the request.
   */
  #recordUrl(requestId: string, url: string): void {
    this.#urls.set(requestId, url);
    this.#wake();
  }

  #recordStatus(requestId: string, status: number): void {
    this.#statuses.push({ requestId, status });
    this.#wake();
  }
}

/** A page script that resolves to `connected` or to the reason for the failure. */
const CONNECT = `(url, options) => new Promise((resolve) => {
  const socket = io(url, { reconnection: false, forceNew: true, ...options });
  socket.on('connect', () => socket.emit('echo', 'hello', (answer) => {
    socket.disconnect();
    resolve('connected ' + answer);
  }));
  socket.on('connect_error', (error) => resolve('refused: ' + error.message));
})`;

const connect = (page: Page, url: string, transports?: string[]): Promise<unknown> =>
  page.evaluate(`(${CONNECT})(${JSON.stringify(url)}, ${JSON.stringify(transports ? { transports } : {})})`);

/** Resolves to `answered`, or to `failed` if there is no response or the browser blocks it. */
const fetchFrom = (page: Page, url: string, options: object = {}): Promise<unknown> =>
  page.evaluate(
    `fetch(${JSON.stringify(url)}, ${JSON.stringify(options)}).then((answer) => 'answered ' + answer.type, () => 'failed')`,
  );

describe('the origin check in a real browser', () => {
  let browser: Browser;
  let server: StandaloneHttpServer;
  let clients: Server;
  let foreignServer: ReturnType<typeof createServer>;
  let own: string;
  let foreign: string;
  let context: BrowserContext;
  let page: Page;
  let responses: ResponseRecorder;
  let connections: number;

  beforeAll(async () => {
    browser = await launchChromium();
    server = new StandaloneHttpServer({ host: '127.0.0.1' });
    clients = new Server();
    clients.on('connection', (socket) => {
      connections++;
      socket.on('echo', (text: string, answer: (text: string) => void) => answer(text));
    });
    clients.attach(server.mount('/socket.io/'));
    server.mount('/').on('request', (_request, response) => response.end('a page'));
    own = `http://127.0.0.1:${await server.listen('127.0.0.1', 0)}`;

    const bundleResponse = await fetch(`${own}/socket.io/socket.io.js`);
    const bundle = await bundleResponse.text();
    foreignServer = createServer((request, response) => {
      const isScript = request.url === '/io.js';
      response.writeHead(200, {
        'content-type': isScript ? 'text/javascript' : 'text/html',
        // Makes the browser use `null` as the page's origin.
        ...(request.url === '/sandboxed' ? { 'content-security-policy': 'sandbox allow-scripts' } : {}),
      });
      response.end(isScript ? bundle : '<!doctype html><title>foreign</title><script src="/io.js"></script>');
    });
    foreignServer.listen(0, '127.0.0.1');
    await once(foreignServer, 'listening');
    foreign = `http://127.0.0.1:${(foreignServer.address() as AddressInfo).port}`;
  });
  afterAll(async () => {
    await browser.close();
    await clients.close();
    await server.close();
    foreignServer.closeAllConnections();
    await new Promise((resolve) => foreignServer.close(resolve));
  });
  beforeEach(async () => {
    connections = 0;
    context = await browser.newContext();
    page = await context.newPage();
    responses = await ResponseRecorder.attach(page);
  });
  afterEach(() => context.close());

  /** Waits for `count` requests to the peer since the page opened, and returns their statuses. */
  const statuses = (count: number): Promise<number[]> => responses.from(own, count);

  test("a same-origin page connects over polling and WebSocket with the peer's bundle", async () => {
    await page.goto(own);
    await page.addScriptTag({ url: '/socket.io/socket.io.js' });
    expect(await connect(page, '')).toBe('connected hello');
    expect(await connect(page, '', ['websocket'])).toBe('connected hello');
    expect(await connect(page, '', ['polling'])).toBe('connected hello');
    expect(await fetchFrom(page, '/')).toBe('answered basic');
    expect(connections).toBe(3);
    // Expect at least six responses: the page, the bundle, the WebSocket and three polling requests.
    const distinctStatuses = new Set(await statuses(6));
    expect([...distinctStatuses].sort()).toEqual([101, 200]);
  });

  test.each(['polling', 'websocket'])('a cross-origin client gets 403 over %s', async (transport) => {
    await page.goto(foreign);
    expect(await connect(page, own, [transport])).toMatch(/^refused/);
    expect(await statuses(1)).toEqual([403]);
    expect(connections).toBe(0);
  });

  test.each(['/', '/socket.io/?EIO=4&transport=polling', '/socket.io/socket.io.js'])(
    'a cross-origin fetch of %s gets 403, with and without CORS',
    async (path) => {
      await page.goto(foreign);
      expect(await fetchFrom(page, own + path)).toBe('failed');
      expect(await fetchFrom(page, own + path, { method: 'POST', body: '40' })).toBe('failed');
      await fetchFrom(page, own + path, { mode: 'no-cors' });
      await fetchFrom(page, own + path, { mode: 'no-cors', method: 'POST', body: '40' });
      await fetchFrom(page, own + path, { mode: 'no-cors', referrerPolicy: 'no-referrer' });
      expect(await statuses(5)).toEqual([403, 403, 403, 403, 403]);
      expect(connections).toBe(0);
    },
  );

  test('a cross-origin script tag for the bundle gets 403', async () => {
    await page.goto(foreign);
    await expect(page.addScriptTag({ url: `${own}/socket.io/socket.io.js` })).rejects.toThrow();
    expect(await statuses(1)).toEqual([403]);
  });

  test('a page with the origin null gets 403 for every request', async () => {
    await page.goto(`${foreign}/sandboxed`);
    expect(await page.evaluate('origin')).toBe('null');
    expect(await connect(page, own, ['polling'])).toMatch(/^refused/);
    expect(await connect(page, own, ['websocket'])).toMatch(/^refused/);
    expect(await fetchFrom(page, own)).toBe('failed');
    await fetchFrom(page, own, { mode: 'no-cors' });
    expect(await statuses(4)).toEqual([403, 403, 403, 403]);
    expect(connections).toBe(0);
  });

  test('a DNS rebinding attempt gets 403', async () => {
    const rebound = await launchChromium(['--host-resolver-rules=MAP evil.example 127.0.0.1']);
    try {
      const reboundPage = await rebound.newPage();
      const answer = await reboundPage.goto(own.replace('127.0.0.1', 'evil.example'));
      expect(answer?.status()).toBe(403);
      expect(await answer?.json()).toMatchObject({ code: 'FORBIDDEN' });
    } finally {
      await rebound.close();
    }
  });

  test('a link from another site to the peer works', async () => {
    await page.goto(foreign);
    await page.setContent(`<a href="${own}/">the peer</a>`);
    await page.click('a');
    await page.waitForURL(`${own}/`);
    expect(await statuses(1)).toEqual([200]);
  });
});
