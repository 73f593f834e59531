import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import type { Status } from '../../../src/index.js';
import { startDemo } from '../../tools/demo.js';
import { eventually } from '../../tools/eventually.js';
import { cli } from '../../tools/peer-process.js';
import { expectAccessible, inBrowser, tabTo } from './visit.js';

const MARKUP = '<img src=//elsewhere.test onerror=alert(1)>';

const button = (page: Page, name: string | RegExp): Locator =>
  page.getByRole('button', { name, exact: true });

async function press(target: Locator): Promise<void> {
  await tabTo(target);
  await target.page().keyboard.press('Enter');
}

async function says(page: Page, sentence: RegExp): Promise<void> {
  await eventually(
    'the headline',
    async () => {
      expect(await page.locator('h1:visible').textContent()).toMatch(sentence);
      return true;
    },
    { everyMs: 100 },
  );
}

/** Key and value, and what is typed to choose the bucket and the peer. */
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

  async function allAgree(page: Page): Promise<void> {
    await says(page, /^All 3 peers hold the same data$/);
    const hashes = [];
    for (const n of [1, 2, 3])
      hashes.push(
        Object.values((await status(n)).buckets)
          .map(({ hash }) => hash)
          .join(),
      );
    expect(new Set(hashes).size).toBe(1);
  }

  test('by keyboard alone: a write, a cut, two values, a crash', async () => {
    const page = await open(2);
    await says(page, /^3 peers are running, and hold nothing yet$/);
    await run(1, 'set', MARKUP, '42');
    await page.getByText(`${MARKUP} written at peer1, 3 of 3`).waitFor();
    expect(await page.getByLabel('Who had it when').textContent()).toMatch(
      /^peer1: written here.*peer3: .*from peer\d after .*hop/,
    );
    await allAgree(page);

    await press(button(page, /^peer3/));
    for (const other of ['peer1', 'peer2']) await press(button(page, `cut the link to ${other}`));
    await says(page, /^peer3 is cut off from the others$/);
    expect(await linkedTo(3)).toEqual([]);
    await page.getByText('peer3: 1 of 3 is no majority').waitFor();
    await write(page, 'panier', '["lait"]', 'in c');
    await page.getByText('panier written at peer2, 2 of 3').waitFor();
    await write(page, 'panier', '["pain"]', '', 'at peer3');
    await page.getByText('panier written at peer3, 1 of 3').waitFor();
    await expectAccessible(page);

    await press(button(page, 'Heal all links'));
    await says(page, /^One key has more than one value$/);
    expect((await status(2)).buckets['carts']).toMatchObject({ conflicts: 1 });
    await page.getByText('panier written at peer3, 3 of 3').waitFor();
    await page.keyboard.press('ArrowLeft');
    await page.getByText(/panier written at peer3, [12] of 3/).waitFor();
    await press(page.getByRole('link', { name: 'Choose' }));
    await press(button(page, 'Save for everybody'));
    await eventually(
      'it is settled',
      async () => (await run(3, 'get', 'panier', '--bucket', 'carts')) === '["lait","pain"]\n',
    );
    await press(page.getByRole('link', { name: 'Network' }));
    await allAgree(page);

    await press(button(page, /^peer1/));
    await press(button(page, 'kill -9'));
    await says(page, /^peer1 is down, for/);
    expect(await linkedTo(2)).toEqual(['peer3']);
    await page
      .getByText(/^peer[23] leads seats, in term \d+ 2 of 3 voters must agree; no more may fail/)
      .waitFor();
    await write(page, 'Ville', 'Lyon');
    await page.getByText('Ville written at peer2, 2 of 3').waitFor();
    await press(button(page, 'Start peer1'));
    await allAgree(page);
    await press(button(page, 'Compare data'));
    await page.getByText(/^Equal with/).waitFor();

    await page.keyboard.press('3');
    await says(page, /^Half of the writes were everywhere within/);
    await expectAccessible(page);
  }, 120_000);

  test('by mouse: a write is seen on its way, a line cuts, and the page outlives its own peer', async () => {
    const page = await open(1, { reducedMotion: 'no-preference' });
    await button(page, 'Slow all by 100 ms').click();
    await page.locator('.grip', { hasText: 'slowed' }).first().waitFor({ state: 'attached' });
    await button(page, 'Write').click();
    await page.getByText('MonChamp written at peer1').waitFor();
    await page.locator('.sheet .disc:not(.has)').first().waitFor();
    await button(page, 'Heal all').click();
    const { x = 0, y = 0, width = 0, height = 0 } = (await page.locator('.map').boundingBox()) ?? {};
    await page.mouse.move(x + 10, y + height / 3);
    await page.mouse.down();
    await page.mouse.move(x + width - 10, y + height / 3, { steps: 3 });
    await page.mouse.up();
    await says(page, /^peer1 is cut off from the others$/);
    await button(page, /^peer1/).click();
    await button(page, 'Stop').click();
    await says(page, /^peer1 is down, for/);
  }, 60_000);
});
