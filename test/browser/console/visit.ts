import { afterAll, afterEach, beforeAll, describe, expect } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { eventually } from '../../tools/eventually.js';
import { launchChromium } from '../chromium.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
export const PHONE = { width: 375, height: 740 };

/** @param options `peers`: urls of others that the page may talk to */
export type Visit = (
  url: string,
  options?: BrowserContextOptions & { peers?: readonly string[] },
) => Promise<Page>;

/** Tests of pages, which are still unless they ask for motion. Each fails if a page logs an error, or asks anybody but peers. */
export function inBrowser(title: string, tests: (visit: Visit) => void): void {
  describe(title, () => {
    let browser: Browser;
    const faults: string[] = [];
    beforeAll(async () => void (browser = await launchChromium()));
    afterEach(async () => {
      await Promise.all(browser.contexts().map((context) => context.close()));
      expect(faults.splice(0)).toEqual([]);
    });
    afterAll(() => browser.close());
    tests(async (url, { peers = [], ...options } = {}) => {
      const page = await browser.newPage({
        reducedMotion: 'reduce',
        viewport: { width: 1280, height: 900 },
        ...options,
      });
      const hosts = [url, ...peers].map((one) => new URL(one).host);
      const check = (asked: { url(): string }): void => {
        if (!hosts.includes(new URL(asked.url()).host)) faults.push(`asked ${asked.url()}`);
      };
      page.setDefaultTimeout(20_000);
      page
        .on('request', check)
        .on('websocket', check)
        .on('pageerror', (error) => faults.push(String(error.stack)));
      page.on(
        'console',
        (message) => ['error', 'warning'].includes(message.type()) && faults.push(message.text()),
      );
      await page.goto(url);
      return page;
    });
  });
}

/** Nothing for axe-core to find, light on a desk and dark on a phone, where nothing is wider than the screen. */
export async function expectAccessible(page: Page): Promise<void> {
  const desk = page.viewportSize() ?? PHONE;
  if (await page.evaluate('!window.axe')) await page.evaluate(AXE);
  for (const [colorScheme, size] of [
    ['dark', PHONE],
    ['light', desk],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    await eventually('the page fits the screen', () =>
      page.evaluate<boolean>('document.documentElement.scrollWidth <= innerWidth'),
    );
    const found =
      await page.evaluate(`axe.run({ resultTypes: ['violations'], preload: false }).then(({ violations }) =>
      violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => '${colorScheme} ' + id + ' ' + html)))`);
    expect(found).toEqual([]);
  }
}

/** Gets there as somebody without a mouse does. */
export async function tabTo(target: Locator): Promise<void> {
  const page = target.page();
  await target.waitFor();
  for (let presses = 0; (await target.and(page.locator(':focus')).count()) === 0; presses++) {
    if (presses > 150) throw new Error('the keyboard does not get there');
    await page.keyboard.press('Tab');
  }
}
