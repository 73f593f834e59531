import { afterAll, afterEach, beforeAll, describe, expect } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { eventually } from '../../../tools/eventually.ts';
import { launchChromium } from '../chromium.ts';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
export const PHONE = { width: 375, height: 740 };

/** Opens a URL in a new page. `options.peers` lists any other URLs that the page is allowed to contact. */
export type Visit = (
  url: string,
  options?: BrowserContextOptions & { peers?: readonly string[] },
) => Promise<Page>;

/**
 * Defines a suite of page tests, with reduced motion by default. A test fails if its page logs an error or
 * contacts a host that is not a peer.
 */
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
      const hosts = [url, ...peers].map((allowed) => new URL(allowed).host);
      const check = (request: { url(): string }): void => {
        if (!hosts.includes(new URL(request.url()).host)) {
          faults.push(`unexpected request to ${request.url()}`);
        }
      };
      page.setDefaultTimeout(20_000);
      page
        .on('request', check)
        .on('websocket', check)
        .on('pageerror', (error) => faults.push(String(error.stack)));
      page.on('console', (message) => {
        if (['error', 'warning'].includes(message.type())) faults.push(message.text());
      });
      await page.goto(url);
      return page;
    });
  });
}

/**
 * Asserts that the page has no axe-core violations and no horizontal overflow. It checks both light mode at
 * desktop size and dark mode at phone size.
 */
export async function expectAccessible(page: Page): Promise<void> {
  const desktop = page.viewportSize() ?? PHONE;
  if (await page.evaluate('!window.axe')) await page.evaluate(AXE);
  for (const [colorScheme, size] of [
    ['dark', PHONE],
    ['light', desktop],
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

/** Presses Tab until the target has the focus. */
export async function tabTo(target: Locator): Promise<void> {
  const page = target.page();
  await target.waitFor();
  const focusedTarget = target.and(page.locator(':focus'));
  for (let presses = 0; (await focusedTarget.count()) === 0; presses++) {
    if (presses > 150) throw new Error('the target is not reachable by keyboard');
    await page.keyboard.press('Tab');
  }
}
