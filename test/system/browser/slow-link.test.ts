import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser } from 'playwright-core';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { launchChromium } from './chromium.ts';
import { type ClientSite, serveClient } from './serve-client.ts';

const BYTES_PER_SECOND = 20_000;
/** Its transfer outlasts the probes of a client and the pings to an owner. Fragments split its characters. */
const PHOTO = '€'.repeat(2 * BYTES_PER_SECOND);

let browser: Browser;
let site: ClientSite;

beforeAll(async () => {
  [browser, site] = await Promise.all([launchChromium(), serveClient()]);
}, 60_000);
afterAll(async () => {
  await browser.close();
  site.close();
});

test.each(['websocket', 'polling'])(
  'a page with two endpoints and an ephemeral key keeps its %s during a slow download',
  async (transport) => {
    await using fixture = new PeerFixture({ storage: 'memory', allowedOrigins: [site.origin] });
    const peer = await fixture.openWith();
    await peer.set('photo', PHOTO);
    const other = await fixture.openWith({ peers: [peer.url] });
    await other.whenReady();
    const proxies = await Promise.all([peer, other].map(({ port }) => Proxy.to(port, { noDelay: true })));
    for (const proxy of proxies) {
      fixture.track(proxy);
      proxy.bytesPerSecond = BYTES_PER_SECOND;
      proxy.forcesPolling = transport === 'polling';
    }
    const endpoints = proxies.map(({ port }) => `http://127.0.0.1:${port}`);
    const options = { endpoints, discover: false, timeoutMs: 30_000 };
    const page = fixture.track(await browser.newPage());
    await page.goto(site.origin);
    const photo = await page.evaluate(`import('/connect.js').then(async ({ connect }) => {
      const db = await connect(${JSON.stringify(options)});
      await db.set('online', true, { ephemeral: true });
      return db.get('photo');
    })`);
    expect(photo).toBe(PHOTO);
    const bytes = proxies.reduce((sum, proxy) => sum + proxy.bytes, 0);
    expect(bytes).toBeLessThan(2 * Buffer.byteLength(PHOTO));
  },
  60_000,
);
