import { expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { eventuallyPasses } from '../../tools/eventually.js';
import { ROOT } from '../../tools/markdown.js';
import { PeerFixture } from '../../tools/peer-fixture.js';
import { findFreePorts } from '../../tools/ports.js';
import { launchChromium } from './chromium.js';

async function startExample(fixture: PeerFixture) {
  const [port = 0, peerPort = 0] = await findFreePorts(2);
  const child = spawn(process.execPath, [join(ROOT, 'examples/todo/start.mjs')], {
    cwd: fixture.folder,
    env: { ...process.env, TODO_PORT: String(port), TODO_PEER: String(peerPort) },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  fixture.track({ close: () => child.kill() && exited });
  await Promise.race([once(child.stdout, 'data'), exited]);
  return { url: `http://localhost:${port}`, togglePeer: () => child.stdin.write('\n') };
}

const waitForList = (pages: Page[], status: string, titles: string[]) =>
  eventuallyPasses('the pages show the list', async () => {
    for (const page of pages) {
      expect(await page.textContent('output')).toContain(status);
      expect(await page.locator('li span').allTextContents()).toEqual(titles);
    }
  });

async function add(page: Page, title: string): Promise<void> {
  await page.getByLabel('New task').fill(title);
  await page.keyboard.press('Enter');
  await page.getByText(title).waitFor();
}

test('the tabs of examples/todo agree, report an outage, and recover', async () => {
  await using fixture = new PeerFixture();
  const { url, togglePeer } = await startExample(fixture);
  const context = await fixture.track(await launchChromium()).newContext();
  const errors: Error[] = [];
  context.on('weberror', (event) => errors.push(event.error()));
  const one = await context.newPage();
  const two = await context.newPage();
  await one.goto(url);
  await add(one, 'Water plants');
  await two.goto(url);
  await add(two, '<b>Buy tea</b>');
  await add(one, 'Call Ada');
  await two.getByRole('checkbox', { name: 'Water plants' }).click();
  await one.getByRole('checkbox', { checked: true }).waitFor();
  const titles = ['Water plants', '<b>Buy tea</b>', 'Call Ada'];
  await waitForList([one, two], 'Live', titles);

  togglePeer();
  await waitForList([one, two], 'Offline', titles);
  await two.reload();
  await waitForList([two], 'Cannot connect', []);

  togglePeer();
  await waitForList([one, two], 'Live', titles);
  await two.getByLabel('Delete Water plants').click();
  await waitForList([one, two], 'Live', titles.slice(1));
  expect(errors).toEqual([]);
}, 120_000);
