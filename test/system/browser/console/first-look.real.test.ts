import { afterEach, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import { DAY_MS, HOUR_MS } from '../../../../src/model/base/time-units.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { expectAccessible, inBrowser, PHONE } from './visit.ts';

const SLOW_MS = 90_000;
const LONG_KEY = 'order:2027-01-04:lyon:customer-0001:basket-8f3a1c:line-17';

/** Counts the elements that hide a part of their text. */
const countClipped = (page: Page): Promise<number> =>
  page.evaluate(`[...document.querySelectorAll('main :is(td, code, a)')]
    .filter((element) => element.textContent.includes('order:') && element.scrollWidth > element.clientWidth + 1).length`);

const fixture = new PeerFixture();
afterEach(() => fixture.close());

inBrowser('the first look at the console', (visit) => {
  test(
    'a bucket without a leader is the headline, in red and named an error',
    async () => {
      const [port = 0, ...absent] = await findFreePorts(3);
      const buckets = { seats: { policy: 'leader', voters: [port, ...absent] } } as const;
      const peer = await fixture.open('one', { port, peers: absent, buckets });
      const page = await visit(peer.url);
      await page.getByRole('heading', { level: 1, name: /^The bucket seats has no/ }).waitFor();
      expect(await page.evaluate("getComputedStyle(document.querySelector('h1')).color")).toBe(
        'rgb(192, 20, 43)',
      );
      const text = await page.locator('.headline').innerText();
      expect(text).toContain('Error: The bucket seats');
      expect(text).not.toContain('catch up');
      await expectAccessible(page);
    },
    SLOW_MS,
  );

  test(
    'a hint shows its command as code, and starts it as the login command starts',
    async () => {
      const peer = await fixture.open('one');
      // A peer without any neighbour may be offline itself, and suggests no command.
      await fixture.open('two', { peers: [peer.url] });
      const gone = await fixture.open('gone', { peers: [peer.url] });
      await gone.whenSynced();
      const page = await visit(peer.url);
      await page.evaluate(
        `document.querySelector('[name=login-command]').content = 'node cli.js host1 console'`,
      );
      await gone.close();
      await page.locator('.headline code', { hasText: /^node cli\.js host1 decommission/ }).waitFor();
      expect(await page.locator('.headline').innerText()).not.toContain('`');
    },
    SLOW_MS,
  );

  test(
    'a phone shows whole keys and all tabs',
    async () => {
      const peer = await fixture.open('one');
      await peer.set(LONG_KEY, 1);
      const page = await visit(`${peer.url}/#/data`, { viewport: PHONE });
      await page.getByRole('link', { name: LONG_KEY }).waitFor();
      expect(await countClipped(page)).toBe(0);
      await page.goto(`${peer.url}/#/network?peer=one`);
      await page.locator('.subject').waitFor();
      expect(await countClipped(page)).toBe(0);
      await page.setViewportSize({ width: 320, height: 640 });
      const lastTab = await page.getByRole('link', { name: 'Simulate' }).boundingBox();
      expect(lastTab && lastTab.x + lastTab.width).toBeLessThanOrEqual(320);
    },
    SLOW_MS,
  );

  test(
    'a TTL counts on the clock of the peer, and a time names its zone',
    async () => {
      const peer = await fixture.openWith(
        { storage: 'memory', name: 'late' },
        { clock: () => Date.now() - DAY_MS },
      );
      await peer.set('k', 1, { ttlMs: 3 * HOUR_MS });
      const page = await visit(`${peer.url}/#/data/default/k`, { timezoneId: 'Asia/Tokyo' });
      expect(await page.locator('td small').innerText()).toContain('3 h left');
      expect(await page.locator('.history li > small').innerText()).toContain('GMT+9');
    },
    SLOW_MS,
  );

  test(
    'the metrics are grouped, and each group has a time axis',
    async () => {
      const peer = await fixture.open('one');
      const page = await visit(`${peer.url}/#/metrics`);
      await page.getByRole('region', { name: 'Memory' }).waitFor();
      expect(await page.locator('h2').allTextContents()).toEqual([
        'Calls',
        'Resources',
        'Replication',
        'Internals',
      ]);
      expect(await page.locator('.time-axis').count()).toBe(4);
    },
    SLOW_MS,
  );

  test(
    'the link to the docs opens the reference of the peer',
    async () => {
      const peer = await fixture.open('one');
      const page = await visit(`${peer.url}/#/data/default`);
      await page.getByRole('link', { name: 'API docs' }).click();
      await page.waitForURL(`${peer.url}/docs`);
    },
    SLOW_MS,
  );

  test(
    'the timeline of a simulation covers no map on a phone',
    async () => {
      const peer = await fixture.open('one');
      const page = await visit(`${peer.url}/#/simulate`, { viewport: PHONE });
      const timeline = await page.locator('.timeline').boundingBox();
      const maps = await page.locator('.side-by-side').boundingBox();
      expect(timeline?.y).toBeGreaterThan((maps?.y ?? NaN) + (maps?.height ?? NaN));
    },
    SLOW_MS,
  );
});
