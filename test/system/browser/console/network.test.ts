import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import type { Status } from '../../../../src/index.ts';
import { startDemo } from '../../../tools/demo.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { expectAccessible, inBrowser, PHONE, tabTo } from './visit.ts';

const MARKUP = '<img src=//elsewhere.test onerror=alert(1)>';

const button = (page: Page, name: string | RegExp): Locator =>
  page.getByRole('button', { name, exact: true });

async function press(target: Locator): Promise<void> {
  await tabTo(target);
  await target.page().keyboard.press('Enter');
}

async function waitForHeadline(page: Page, sentence: RegExp): Promise<void> {
  await eventually(
    'the headline',
    async () => {
      expect(await page.locator('h1:visible').textContent()).toMatch(sentence);
      return true;
    },
    // On a busy machine, a slow disk can be the headline for 15 seconds.
    { everyMs: 100, withinMs: 45_000 },
  );
}

/**
 * Fills in and submits the write form by keyboard. `fields` are the key, the value, and optionally the text
 * to type into the bucket and peer selectors.
 */
async function write(page: Page, ...fields: string[]): Promise<void> {
  await page.keyboard.press('w');
  await page.locator('#write input:focus').waitFor();
  for (const field of fields) {
    await page.keyboard.type(field);
    await page.keyboard.press('Tab');
  }
  await press(button(page, 'Write'));
}

inBrowser('the console of a demo', (visit) => {
  let demo: Awaited<ReturnType<typeof startDemo>>;
  beforeAll(async () => void (demo = await startDemo(3)), 60_000);
  afterAll(() => demo.stop());

  const open = (n: number, options: Parameters<typeof visit>[1] = {}): Promise<Page> =>
    visit(demo.urls[n - 1] as string, { peers: demo.urls, ...options });
  const run = async (n: number, ...words: string[]): Promise<string> =>
    (await cli(['--url', demo.urls[n - 1] as string, ...words])).stdout;
  const status = async (n: number): Promise<Status> => JSON.parse(await run(n, 'status', '--json')) as Status;
  const linkedTo = async (n: number): Promise<unknown[]> =>
    (await status(n)).peers
      .filter(({ state }) => state === 'connected')
      .map(({ name }) => name)
      .sort();

  async function expectConverged(page: Page): Promise<void> {
    await waitForHeadline(page, /^All 3 peers hold the same data$/);
    const hashes = [];
    for (const n of [1, 2, 3]) {
      const { buckets } = await status(n);
      const bucketHashes = Object.values(buckets).map(({ hash }) => hash);
      hashes.push(bucketHashes.join());
    }
    expect(new Set(hashes).size).toBe(1);
  }

  test('shows the Write button without scrolling on a phone', async () => {
    const page = await open(1, { viewport: PHONE, hasTouch: true });
    const target = button(page, 'Write');
    await target.waitFor();
    const box = await target.boundingBox();
    const navigation = await page.getByLabel('Pages').boundingBox();
    expect(await page.evaluate('scrollY')).toBe(0);
    // The button must end above the navigation bar, which is fixed to the bottom of the screen.
    const buttonBottom = box && box.y + box.height;
    const visibleBottom = Math.min(navigation?.y ?? 0, PHONE.height);
    expect(buttonBottom).toBeLessThanOrEqual(visibleBottom);
  }, 60_000);

  test('handles a write, a partition, a conflict and a crash by keyboard alone', async () => {
    const page = await open(2);
    await waitForHeadline(page, /^3 peers are running and have no data yet$/);
    await run(1, 'set', MARKUP, '42');
    await page.getByText(`${MARKUP} changed by peer1, 3 of 3`).waitFor();
    expect(await page.getByLabel('Arrival at each peer').textContent()).toMatch(
      /^peer1: written here.*peer3: .*from peer\d after .*hop/,
    );
    await expectConverged(page);

    await press(button(page, /^peer3/));
    for (const other of ['peer1', 'peer2']) await press(button(page, `cut the link to ${other}`));
    await waitForHeadline(page, /^peer3 is cut off from the others$/);
    expect(await linkedTo(3)).toEqual([]);
    await page.getByText('peer3: 1 of 3 is not a majority').waitFor();
    await write(page, 'cart', '["milk"]', 'in c');
    await page.getByText('cart changed by peer2, 2 of 3').waitFor();
    await write(page, 'cart', '["bread"]', '', 'at peer3');
    await page.getByText('cart changed by peer3, 1 of 3').waitFor();
    await expectAccessible(page);

    await press(button(page, 'Heal all links'));
    await waitForHeadline(page, /^One key has more than one value$/);
    expect((await status(2)).buckets['carts']).toMatchObject({ conflicts: 1 });
    await page.getByText('cart changed by peer3, 3 of 3').waitFor();
    await page.keyboard.press('ArrowLeft');
    await page.getByText(/cart changed by peer3, [12] of 3/).waitFor();
    await press(page.getByRole('link', { name: 'Resolve' }));
    await press(button(page, 'Save and resolve'));
    await eventually(
      'the conflict is resolved',
      async () => (await run(3, 'get', 'cart', '--bucket', 'carts')) === '["milk","bread"]\n',
    );
    await press(page.getByRole('link', { name: 'Network' }));
    await expectConverged(page);

    await press(button(page, /^peer1/));
    await press(button(page, 'kill -9'));
    await waitForHeadline(page, /^peer1 is down, for/);
    expect(await linkedTo(2)).toEqual(['peer3']);
    await page
      .getByText(/^peer[23] leads seats in term \d+ 2 of 3 voters must agree; no more may fail/)
      .waitFor();
    await write(page, 'city', 'Lyon');
    await page.getByText('city changed by peer2, 2 of 3').waitFor();
    await press(button(page, 'Start peer1'));
    await expectConverged(page);
    await press(button(page, 'Compare data'));
    await page.getByText(/^Identical to/).waitFor();

    await page.keyboard.press('3');
    await waitForHeadline(page, /^Writes reached the responding peers in .* \(p50\) and .* \(p99\)$/);
    await expectAccessible(page);
  }, 120_000);

  test('explains which write has won a conflict, and reports a save that fails after the user has left', async () => {
    const page = await open(2, { viewport: { width: 1280, height: 800 } });
    expect(await page.locator('[name=program]').getAttribute('content')).toMatch(/^node .*cli\.js$/);
    for (const other of ['peer1', 'peer3']) await run(2, 'fault', 'cut', 'peer2', other);
    // Otherwise, a random peer of that side would decide the write, and be its writer.
    await run(1, 'set', 'seat', 'first', '--bucket', 'orders', '--consistency', 'stale');
    await run(2, 'set', 'seat', 'second', '--bucket', 'orders', '--consistency', 'stale');
    await run(2, 'set', 'same', 'A');
    await page.getByRole('button', { name: /^same peer2/ }).waitFor();
    await run(1, 'set', 'same', 'B');

    await page.goto(`${demo.urls[1]}/#/data/seats/12`);
    await page.getByLabel('Value', { exact: true }).fill('Ada');
    await button(page, 'Save').click();
    await page.getByRole('link', { name: 'Network' }).click();
    const failure = page.getByRole('alert').filter({ hasText: 'The write of 12 in seats has failed' });
    expect(await failure.textContent()).not.toContain('recover-quorum');
    await expectAccessible(page);
    await failure.getByRole('link', { name: 'Go back' }).click();
    await page.locator('.unsaved').waitFor();
    await page.getByLabel('Connected peer').selectOption('peer3');
    await page.locator('.editor:not(.unsaved)').waitFor();

    await run(2, 'fault', 'heal');
    await page.goto(`${demo.urls[1]}/#/network`);
    await button(page, 'same peer2 lost a conflict').click();
    await page
      .getByText(/^Lost to a write that peer1 made .* later: in this bucket, the last write wins/)
      .waitFor();
    expect(await page.getByLabel('Arrival at each peer').textContent()).toContain('peer1: skipped');
    await expectAccessible(page);

    await page.goto(`${demo.urls[1]}/#/data/orders/seat`);
    const loser = page.locator('.history li', { hasText: 'second' });
    await loser.getByText(/^Lost to a write that peer1 made .* earlier: .*the first write wins/).waitFor();
    expect(await loser.textContent()).toMatch(/^Written \d\d:/);
  }, 120_000);

  test('keeps the voters in view while the leader is down, and never writes at another peer instead', async () => {
    const page = await open(1, { viewport: { width: 1280, height: 800 } });
    const voters = page.getByRole('region', { name: 'Voters of seats' });
    const leadership = await voters.getByText(/^peer\d leads/).textContent();
    const [leader = ''] = leadership?.split(' ') ?? [];
    await page.goto(`${demo.urls[0]}/#/network?peer=${leader}&at=${leader === 'peer1' ? 'peer2' : 'peer1'}`);
    await page.getByLabel('Target peer').selectOption(leader);
    await button(page, 'kill -9').click();
    await voters.getByText('no response').waitFor();
    await page.evaluate('scrollTo(0, 0)');
    const box = await voters.boundingBox();
    expect(box && box.y + box.height).toBeLessThanOrEqual(800);
    await button(page, 'Write').click();
    await page.getByText(`because ${leader} is not running`).waitFor();
    await page.setViewportSize({ width: 320, height: 640 });
    await eventually('the page fits', () => page.evaluate('document.documentElement.scrollWidth <= 320'));
    await button(page, `Start ${leader}`).click();
    await expectConverged(page);
  }, 120_000);

  test('animates a write, cuts links by dragging, and keeps working after the peer that served it stops', async () => {
    const page = await open(1, { reducedMotion: 'no-preference' });
    await button(page, 'Slow all by 100 ms').click();
    await page.locator('.hit-area', { hasText: 'slowed' }).first().waitFor({ state: 'attached' });
    await button(page, 'Write').click();
    await page.getByText('MonChamp changed by peer1').waitFor();
    await page.locator('.overlay .disc:not(.has)').first().waitFor();
    await button(page, 'Heal all').click();
    const { x = 0, y = 0, width = 0, height = 0 } = (await page.locator('.map').boundingBox()) ?? {};
    await page.mouse.move(x + 10, y + height / 3);
    await page.mouse.down();
    await page.mouse.move(x + width - 10, y + height / 3, { steps: 3 });
    await page.mouse.up();
    await waitForHeadline(page, /^peer1 is cut off from the others$/);
    await button(page, /^peer1/).click();
    await button(page, 'Stop').click();
    await waitForHeadline(page, /^peer1 is down, for/);
  }, 60_000);
});
