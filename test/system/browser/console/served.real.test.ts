import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { inBrowser } from './visit.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

inBrowser('the console of a real peer', (visit) => {
  test('on a shared server, loads at most 80 kB, restricts origins, hides fault controls and never overwrites a key', async () => {
    const server = createServer((_request, response) => response.writeHead(404).end()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const peer = await fixture.openWith({
      name: 'shop',
      server,
      storage: 'memory',
      security: { mode: 'off' },
      log: { level: 'fatal' },
    });
    try {
      await peer.set('city', 'Lyon');
      const url = `${peer.url}/rumeur/`;
      const page = await visit(`${url}#/network?peer=shop`);
      await page.getByRole('heading', { name: 'shop is running alone' }).waitFor();
      const bytes = await page.evaluate(
        'performance.getEntries().reduce((sum, one) => sum + (one.encodedBodySize ?? 0), 0)',
      );
      expect(bytes).toBeGreaterThan(20_000);
      expect(bytes).toBeLessThanOrEqual(80_000);
      expect(await page.getByRole('button', { name: /Stop|kill|Heal|Slow/ }).count()).toBe(0);
      await page.getByLabel('Key', { exact: true }).fill('city');
      await page.keyboard.press('Enter');
      await page.getByRole('alert').getByRole('link', { name: 'Edit city' }).waitFor();
      expect(await peer.get('city')).toBe('Lyon');
      await page.close();

      const { headers } = await fetch(url, { headers: { accept: 'text/html' } });
      expect(headers.get('content-security-policy')).toMatch(
        /^default-src 'none'; script-src 'self';.*connect-src 'self';.*frame-ancestors 'none'/,
      );
      const crossOrigin = await fetch(`${url}console/main.js`, {
        headers: { origin: 'http://elsewhere.test' },
      });
      expect(crossOrigin.status).toBe(403);
    } finally {
      await peer.close();
      server.close().closeAllConnections();
    }
  });
});
