import { expect, test } from '@jest/globals';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { expectAccessible, inBrowser } from './visit.ts';

inBrowser('the clients page', (visit) => {
  test('lists the callers and their clears, and fits each screen with long names', async () => {
    await using peers = new PeerFixture();
    const peer = await peers.open('shop-api-production-7d9f8c6b5-5yc1s');
    const prefix = 'user'.repeat(30);
    await peer.set(prefix, 1);
    await peer.clear({ prefix });
    const page = await visit(`${peer.url}/#/clients`);
    await page.getByRole('region', { name: 'Busiest clients' }).getByText('embedded').waitFor();
    await page.getByRole('region', { name: 'Latest calls of clear' }).getByText(prefix).waitFor();
    expect(await page.locator('h1').textContent()).toBe('1 client besides this console');
    const transports = page.getByRole('region', { name: 'Busiest clients' }).locator('[data-column=via]');
    expect(await transports.last().textContent()).toBe('socket.io (you)');
    await expectAccessible(page);
    for (const width of [1120, 660, 390]) {
      await page.setViewportSize({ width, height: 800 });
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
    }
    await page.goto('about:blank');
  }, 60_000);
});
