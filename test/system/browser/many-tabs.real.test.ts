/** Runs the browser recipe of docs/guides/changes.md in more tabs than a browser has connections to a host. */
import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect, type Server } from 'node:net';
import { type Duplex, pipeline } from 'node:stream';
import type { Peer } from '../../../src/index.ts';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { eventually } from '../../tools/eventually.ts';
import { JWT_CLAIMS, JwtSigner } from '../../tools/jwt-signer.ts';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { launchChromium } from './chromium.ts';
import { serveClient } from './serve-client.ts';

const TABS = 10;
const HOST = 'shop.test';
const BLOCKS = parseCodeBlocks(readPage('docs/guides/changes.md'));
const RECIPE = BLOCKS.find(({ text }) => text.startsWith('<script'))?.text ?? '';
/** Stands in for the application's bundler. */
const IMPORT_MAP = '<script type="importmap">{ "imports": { "rumeur/client": "/connect.js" } }</script>';
const track = closeAfterEach();
const signer = new JwtSigner();
const ignore = (): void => undefined;

async function createApplication(page: string): Promise<RequestListener> {
  const scripts = await serveClient();
  track({ close: () => Promise.resolve().then(() => scripts.close()) });
  return ({ url = '' }, response) => {
    if (url.endsWith('.js')) {
      request(scripts.origin + url, (script) => script.pipe(response.writeHead(200, script.headers))).end();
      return;
    }
    response.setHeader('content-type', 'text/html');
    response.end(url === '/token' ? signer.sign('ann') : IMPORT_MAP + page);
  };
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  track({ close: () => Promise.resolve(void server.close()) });
  return (server.address() as AddressInfo).port;
}

/** Forwards a WebSocket as a proxy that terminates TLS does. */
function forwardUpgrade({ url, headers }: IncomingMessage, socket: Duplex, port: number): void {
  const forwarded = { ...headers, 'x-forwarded-for': '203.0.113.7', 'x-forwarded-proto': 'https' };
  const lines = Object.entries(forwarded).map(([name, value]) => `${name}: ${String(value)}\r\n`);
  const upstream = connect(port, '127.0.0.1');
  upstream.write(`GET ${url} HTTP/1.1\r\n${lines.join('')}\r\n`);
  pipeline(socket, upstream, socket, ignore);
}

async function checkTabs(origin: string, peer: Peer): Promise<void> {
  await peer.set('order:1', 'paid');
  const browser = track(await launchChromium([`--host-resolver-rules=MAP ${HOST} 127.0.0.1`]));
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  await context.addInitScript('window.logged = ""; console.log = (item) => (logged += JSON.stringify(item))');
  const hasLogged = async (text: string): Promise<boolean> => {
    const logs = await Promise.all(context.pages().map((tab) => tab.evaluate<string>('logged')));
    return logs.every((log) => log.includes(text));
  };
  for (let i = 0; i < TABS; i++) {
    const tab = await context.newPage();
    await tab.goto(origin);
    await tab.waitForFunction('logged.includes("paid")', null, { polling: 50 });
  }
  await peer.set('order:2', 'open');
  await eventually('each tab has the change', () => hasLogged('order:2'));
  await eventually('each tab has a message', async () => {
    await peer.publish('news.shop', 'sale');
    return hasLogged('sale');
  });
  const save = "fetch('/save', { method: 'POST', signal: AbortSignal.timeout(10000) }).then((r) => r.status)";
  expect(await context.pages()[0]?.evaluate(save)).toBe(200);
}

test('the site responds if the peer shares its HTTP server', async () => {
  const server = createServer(await createApplication(RECIPE.replace(', { token }', '')));
  const port = await listen(server);
  const peer = await track(new PeerFixture()).openWith({
    server,
    storage: 'memory',
    security: { mode: 'off' },
  });
  await checkTabs(`http://127.0.0.1:${port}`, peer);
});

test("the site responds with a secure peer behind the application's proxy", async () => {
  const fixture = track(new PeerFixture());
  const grants = ['read default:order:*', 'read @topics:news.*'];
  const jwt = { ...JWT_CLAIMS, keyFile: fixture.write('app.pub', signer.pem), grants };
  const peer = await fixture.open('one', { trustedProxies: ['127.0.0.1'], security: { jwt } });
  const certificate = new CertificateAuthority(fixture.folder, 'shop').issue(0, `DNS:${HOST}`);
  const server = createTlsServer(certificate, await createApplication(RECIPE));
  server.on('upgrade', (upgrade, socket) => forwardUpgrade(upgrade, socket, peer.port));
  await checkTabs(`https://${HOST}:${await listen(server)}`, peer);
});
