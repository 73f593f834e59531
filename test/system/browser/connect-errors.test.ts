import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Browser } from 'playwright-core';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { launchChromium } from './chromium.ts';
import { type ClientSite, serveClient } from './serve-client.ts';

const peers = new PeerFixture(SECURE);
let site: ClientSite;
let browser: Browser;
let origin: string;

beforeAll(async () => {
  site = await serveClient();
  origin = site.origin;
  browser = await launchChromium();
}, 60_000);

afterAll(async () => {
  await browser.close();
  site.close();
  await peers.close();
});

describe.each(['single', 'cluster'])('the %s client in a browser', (kind) => {
  /** Returns `connected`, or the code and the hint of the error. */
  async function connectFromPage(
    port: number,
    options = {},
    { trustsCertificate = true } = {},
  ): Promise<string> {
    const url = `https://127.0.0.1:${port}`;
    const args = JSON.stringify([kind === 'single' ? url : { endpoints: [url] }, options]);
    const page = await browser.newPage({ ignoreHTTPSErrors: trustsCertificate });
    await page.goto(origin);
    const outcome = await page.evaluate<string>(`import('/connect.js')
      .then(({ connect }) => connect(...${args}))
      .then(() => 'connected', ({ code, hint }) => code + ': ' + hint)`);
    await page.close();
    return outcome;
  }

  test('names a wrong origin', async () => {
    const { port } = await peers.open(`${kind}-origin`, { allowedOrigins: ['https://shop.example'] });
    expect(await connectFromPage(port)).toMatch(/^FORBIDDEN: .*allowedOrigins/);
  });

  test('names an untrusted certificate, and connects once it is trusted', async () => {
    const peer = await peers.open(`${kind}-certificate`, { allowedOrigins: [origin] });
    const { token } = await peer.createToken('web', { grants: ['read default:*'] });
    expect(await connectFromPage(peer.port, { token }, { trustsCertificate: false })).toMatch(
      /^PEER_REFUSED: .*tls\.certFile/,
    );
    expect(await connectFromPage(peer.port, { token })).toBe('connected');
  });

  test('does not mistake a peer that is down for a refusal', async () => {
    const proxy = await Proxy.to(0);
    proxy.partition();
    const outcome = await connectFromPage(proxy.port, { waitForReady: false });
    await proxy.close();
    expect(outcome).toMatch(/^PEER_UNREACHABLE: open https:/);
  });
});
