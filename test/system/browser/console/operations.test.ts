import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Status } from '../../../../src/index.ts';
import { type Demo, runDemo } from '../../../tools/demo.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { expectAccessible, inBrowser } from './visit.ts';

inBrowser('the console of the operations demo', (visit) => {
  let demo: Demo;
  beforeAll(async () => void (demo = await runDemo('--scenario', 'operations')), 90_000);
  afterAll(() => demo.stop());

  test('marks a sharded bucket, explains its id, and shows the size of each shard', async () => {
    const page = await visit(`${demo.urls[0]}/#/data/events?view=placement`, { peers: demo.urls });
    await page.getByRole('link', { name: /events 60 .*6 shards/ }).waitFor();
    await page.getByText('The id after the @').waitFor();
    const shards = page.getByRole('region', { name: 'Shards' });
    await shards
      .getByRole('cell', { name: /^[1-9][\d.]* k?B$/ })
      .nth(5)
      .waitFor();
    await expectAccessible(page);
  }, 90_000);

  test('shows the runner of a connector and the age of the backup', async () => {
    const [url = ''] = demo.urls;
    const findRunner = async (): Promise<string | undefined> => {
      const { stdout } = await cli(['--url', url, 'status', '--json']);
      const { connectors, backup } = JSON.parse(stdout) as Status;
      if (backup?.lastSuccessAt === null) return undefined;
      return connectors?.[0]?.runner;
    };
    const runner = await eventually('the connector and a backup have run', findRunner, {
      withinMs: 100_000,
      everyMs: 500,
    });
    const page = await visit(url, { peers: demo.urls });
    await page.getByText(/^Last good backup: \d+ s ago$/).waitFor();
    await page
      .locator('.row', { hasText: String(runner) })
      .getByText('runs archive')
      .waitFor();
    expect(await page.getByText('leads connectors').count()).toBe(0);
    expect(await page.getByRole('region', { name: 'Writes' }).textContent()).not.toContain('archive');
    await expectAccessible(page);
  }, 150_000);
});
