import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import { compareBroadcasts } from '../../../../simulator/flood-vs-tree/compare.ts';
import { openPeerProcess } from '../../../tools/open-peer.ts';
import { expectAccessible, inBrowser, tabTo } from './visit.ts';

const waitForResult = (page: Page, peers: number): Promise<void> =>
  page.locator('h1', { hasText: `Broadcast trees reach all ${peers} peers` }).waitFor();

async function enter(page: Page, label: string, value: string): Promise<void> {
  const field = page.getByLabel(label, { exact: true });
  await field.fill(value);
  await field.press('Enter');
}

inBrowser('the simulate page', (visit) => {
  let peer: Awaited<ReturnType<typeof openPeerProcess>>;
  beforeAll(async () => void (peer = await openPeerProcess()));
  afterAll(() => peer.stop());

  test('runs the scenario in the URL with the same result as Node.js, and steps by keyboard', async () => {
    const page = await visit(`${peer.url}/#/simulate?peers=7&links=3&loss=20&cut=-1&seed=x`);
    await waitForResult(page, 7);
    await enter(page, 'Partition (s)', '2.2');
    await page.waitForURL(/#\/simulate\?peers=7&links=3&loss=20&cut=2&seed=1$/);
    // Expose the worker's latest message as the global `reported`.
    await page.addInitScript(`Worker = class extends Worker {
      listener = this.addEventListener('message', ({ data }) => (window.reported = data));
    }`);
    await page.reload();
    await waitForResult(page, 7);
    const result = compareBroadcasts({ peers: 7, links: 3, loss: 20, cut: 2, seed: 1 });
    expect(await page.evaluate('reported')).toEqual(result);

    const spreads = [result.flood, result.tree];
    const expectAt = async (now: number): Promise<void> => {
      const tallies = spreads.map(({ needed, duplicates }) => {
        const first = needed.filter(({ ms }) => ms <= now).length;
        const redundant = duplicates.filter(({ ms }) => ms <= now).length;
        return expect.stringContaining(`, ${redundant} redundant minimum 6 · reached ${first + 1} of 7`);
      });
      expect(await page.locator('.tally').allTextContents()).toEqual(tallies);
      expect(await page.locator('.edge.is-cut[d^=M]').count()).toBe(now < 2000 ? 2 : 0);
    };
    await expectAt(Infinity);
    const dots = await page.locator('.duplicates .dots').first().getAttribute('d');
    expect(dots?.match(/M/g)).toHaveLength(result.flood.duplicates.length);
    await tabTo(page.getByLabel('Time since the write'));
    await page.keyboard.press('Home');
    const moments = spreads.flatMap(({ needed, duplicates }) =>
      [...needed, ...duplicates].map(({ ms }) => ms),
    );
    const duringPartition = [0, ...moments].filter((ms) => ms < 2000);
    duringPartition.sort((a, b) => a - b);
    for (const ms of new Set(duringPartition)) {
      await expectAt(ms);
      await page.keyboard.press('ArrowRight');
    }
    await expectAt(2000);
    await page.keyboard.press('ArrowLeft');
    await expectAt(1999);
    await expectAccessible(page);
  }, 60_000);

  test('loads the worker on demand, reports its failure, and terminates it when no longer needed', async () => {
    const page = await visit(peer.url);
    await page.locator('h1').waitFor();
    const loaded = await page.evaluate(
      "performance.getEntriesByType('resource').map(({ name }) => name).sort()",
    );
    expect(loaded).toEqual([`${peer.url}/console/main.js`, `${peer.url}/console/style.css`]);
    expect(page.workers()).toHaveLength(0);

    const broken = {
      contentType: 'text/javascript',
      body: 'onmessage = () => { throw new Error("out of luck") }',
    };
    await page.route('**/worker.js', (route) => route.fulfill(broken), { times: 1 });
    await page.goto(`${peer.url}/#/simulate?peers=100&links=8&cut=60`);
    await page.getByRole('alert').getByText('out of luck').waitFor();

    const [long] = await Promise.all([page.waitForEvent('worker'), page.getByText('Try again').click()]);
    await page.locator('progress').waitFor();
    await Promise.all([long.waitForEvent('close'), page.getByText('small cluster').click()]);
    await waitForResult(page, 6);
    expect(page.workers()).toHaveLength(1);
    await Promise.all([page.workers()[0]?.waitForEvent('close'), page.keyboard.press('1')]);
  }, 60_000);
});
