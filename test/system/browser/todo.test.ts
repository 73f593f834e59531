import { expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { Locator, Page } from 'playwright-core';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { launchChromium } from './chromium.ts';
import { expectAccessible } from './console/visit.ts';

/** Runs the copy of the example in the fixture's folder, which a test may change. */
async function startExample(fixture: PeerFixture, ports: readonly number[]) {
  const [TODO_PORT, TODO_PORT_2, TODO_PEER] = ports.map(String);
  const child = spawn(process.execPath, ['start.mjs'], {
    cwd: fixture.folder,
    env: { ...process.env, TODO_PORT, TODO_PORT_2, TODO_PEER },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const close = () => child.kill() && exited;
  fixture.track({ close });
  await Promise.race([once(child.stdout, 'data'), exited]);
  const toggleNetwork = async (): Promise<void> => {
    child.stdin.write('\n');
    await once(child.stdout, 'data');
  };
  return { close, toggleNetwork };
}

/** Opens each device in a browser profile of its own, and adds the tasks. */
async function openDevices(fixture: PeerFixture, titles: string[]) {
  cpSync(join(ROOT, 'examples/todo'), fixture.folder, { recursive: true });
  const modules = join(fixture.folder, 'node_modules');
  mkdirSync(modules);
  symlinkSync(ROOT, join(modules, 'rumeur'), 'junction');
  symlinkSync(join(ROOT, 'node_modules/esbuild'), join(modules, 'esbuild'), 'junction');
  const ports = await findFreePorts(3);
  const example = await startExample(fixture, ports);
  const browser = fixture.track(await launchChromium());
  const errors: Error[] = [];
  const open = async (port = 0): Promise<Page> => {
    const page = await browser.newPage();
    page.setDefaultTimeout(20_000);
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(`http://localhost:${port}`);
    await page.evaluate('navigator.serviceWorker.ready');
    return page;
  };
  const one = await open(ports[0]);
  const two = await open(ports[1]);
  for (const title of titles) await add(one, title);
  await waitForList([one, two], 'Online', titles);
  return { ...example, ports, one, two, errors };
}

const waitForList = (pages: Page[], status: string, titles: string[]) =>
  eventuallyPasses('the pages show the list', async () => {
    for (const page of pages) {
      const inputs = await page.getByLabel('Title', { exact: true }).all();
      expect(await Promise.all(inputs.map((input) => input.inputValue()))).toEqual(titles);
      expect(await page.textContent('output')).toBe(status);
    }
  });

const findTitle = (page: Page, name: string) =>
  page.locator('#todos li', { has: page.getByRole('checkbox', { name, exact: true }) }).getByRole('textbox');
const findCheckbox = (page: Page, name: string, checked = false) =>
  page.getByRole('checkbox', { name, checked });
const findRejected = (page: Page, hasText = '') => page.locator('#rejected li', { hasText });

async function add(page: Page, title: string): Promise<void> {
  await page.getByLabel('New task').fill(title);
  await page.keyboard.press('Enter');
  await findTitle(page, title).waitFor();
}

async function rename(page: Page, from: string, to: string): Promise<void> {
  await findTitle(page, from).fill(to);
  await page.keyboard.press('Enter');
  await findTitle(page, to).waitFor();
}

/** The second click follows when the row of the first has gone, as that of a person does. */
async function doubleClick(button: Locator, row: Locator): Promise<void> {
  const { mouse } = button.page();
  await button.click();
  await row.waitFor({ state: 'detached' });
  await mouse.down({ clickCount: 2 });
  await mouse.up({ clickCount: 2 });
}

test('a device of examples/todo reloads and edits offline, and then keeps or drops each rejected edit', async () => {
  await using fixture = new PeerFixture();
  const titles = ['Water plants', '<b>Buy tea</b>', 'Call Ada'];
  const { one, two, toggleNetwork, errors } = await openDevices(fixture, titles);

  await toggleNetwork();
  await waitForList([two], 'Offline', titles);
  await expect(fetch(two.url())).rejects.toThrow();
  await two.reload();
  await waitForList([two], 'Offline', titles);
  expect(await two.textContent('#reason')).not.toBe('');

  await rename(two, 'Water plants', 'Water the roses');
  await two.getByLabel('Delete <b>Buy tea</b>').click();
  await findCheckbox(two, 'Call Ada').click();
  await add(two, 'Book a train');
  await rename(one, 'Water plants', 'Water the ferns');
  await findCheckbox(one, 'Water the ferns').click();
  await rename(one, '<b>Buy tea</b>', 'Buy green tea');
  await rename(one, 'Call Ada', 'Call Ada at noon');
  await waitForList([one], 'Online', ['Water the ferns', 'Buy green tea', 'Call Ada at noon']);
  await two.reload();
  await waitForList([two], 'Offline · 4 edits wait', ['Water the roses', 'Call Ada', 'Book a train']);

  await toggleNetwork();
  const others = ['Buy green tea', 'Call Ada at noon', 'Book a train'];
  await waitForList([one], 'Online', ['Water the ferns', ...others]);
  await waitForList([two], 'Online · 2 not saved', ['Water the ferns', ...others]);
  await findCheckbox(one, 'Call Ada at noon', true).waitFor();
  expect(await findRejected(two).count()).toBe(2);
  await findRejected(two, 'Water the roses').getByText('Keep mine').click();
  await findRejected(two, '(deleted)').getByText('Drop mine').click();
  await waitForList([one, two], 'Online', ['Water the roses', ...others]);
  await two.locator('#rejected:empty').waitFor({ state: 'attached' });
  // The kept edit was made before this task was done.
  expect(await findCheckbox(one, 'Water the roses', true).count()).toBe(1);
  expect(errors).toEqual([]);
}, 120_000);

test('a title that the user is typing survives other edits, and overwrites none', async () => {
  await using fixture = new PeerFixture();
  const { one, two, errors } = await openDevices(fixture, ['Tea']);

  await findTitle(two, 'Tea').fill('Green');
  await findCheckbox(one, 'Tea').click();
  await findCheckbox(two, 'Tea', true).waitFor();
  await two.keyboard.type(' tea\n');
  await findCheckbox(one, 'Green tea', true).waitFor();

  await findTitle(two, 'Green tea').fill('Mint');
  await rename(one, 'Green tea', 'Coffee');
  await findCheckbox(two, 'Coffee', true).waitFor();
  await two.keyboard.type(' tea\n');
  await findRejected(two, 'Mint tea').waitFor();
  await waitForList([one], 'Online', ['Coffee']);
  await waitForList([two], 'Online · 1 not saved', ['Coffee']);
  await two.getByText('Drop mine').click();
  await waitForList([two], 'Online', ['Coffee']);

  await findTitle(two, 'Coffee').fill('Black');
  await one.getByLabel('Delete Coffee').click();
  await add(one, 'Milk');
  await findTitle(two, 'Milk').waitFor();
  await two.keyboard.type(' coffee\n');
  await waitForList([one], 'Online', ['Milk']);
  await waitForList([two], 'Online · 1 not saved', ['Milk']);
  await findRejected(two, 'Black coffee').getByText('Keep mine').click();
  await waitForList([one, two], 'Online', ['Black coffee', 'Milk']);
  expect(errors).toEqual([]);
}, 120_000);

test('a reload loses neither typed text nor a rejected edit', async () => {
  await using fixture = new PeerFixture();
  const { one, two, errors } = await openDevices(fixture, ['Tea']);

  await two.getByLabel('New task').fill('Call A');
  await findTitle(two, 'Tea').fill('Green tea');
  await two.reload();
  await waitForList([one, two], 'Online', ['Green tea']);
  expect(await two.getByLabel('New task').inputValue()).toBe('Call A');

  await findTitle(two, 'Green tea').fill('Mint tea');
  await rename(one, 'Green tea', 'Coffee');
  await findCheckbox(two, 'Coffee').waitFor();
  await two.reload();
  await findRejected(two, 'Mint tea').waitFor();
  await two.reload();
  await findRejected(two, 'Mint tea').getByText('Drop mine').click();
  await waitForList([one, two], 'Online', ['Coffee']);

  await findTitle(two, 'Coffee').fill('Cocoa');
  await two.keyboard.press('Escape');
  await two.reload();
  await add(two, 'Milk');
  await waitForList([one, two], 'Online', ['Coffee', 'Milk']);
  expect(errors).toEqual([]);
}, 120_000);

test('a double click affects one row, and can be undone', async () => {
  await using fixture = new PeerFixture();
  const { one, two, toggleNetwork, errors } = await openDevices(fixture, ['A', 'B', 'C']);

  await doubleClick(one.getByLabel('Delete A'), findTitle(one, 'A'));
  await add(one, 'D');
  await waitForList([one, two], 'Online', ['B', 'C', 'D']);
  await one.getByRole('button', { name: 'Undo' }).click();
  await waitForList([one, two], 'Online', ['A', 'B', 'C', 'D']);

  await toggleNetwork();
  for (const title of ['A', 'B', 'C']) {
    await rename(one, title, `${title}1`);
    await rename(two, title, `${title}2`);
  }
  await toggleNetwork();
  await waitForList([two], 'Online · 3 not saved', ['A1', 'B1', 'C1', 'D']);
  await doubleClick(findRejected(two, 'A2').getByText('Keep mine'), findRejected(two, 'A2'));
  await doubleClick(findRejected(two, 'B2').getByText('Drop mine'), findRejected(two, 'B2'));
  await waitForList([two], 'Online · 1 not saved', ['A2', 'B1', 'C1', 'D']);
  // The focus has moved to Undo.
  await two.keyboard.press('Enter');
  await waitForList([two], 'Online · 1 not saved', ['A2', 'B2', 'C1', 'D']);
  await findCheckbox(two, 'B2').and(two.locator(':focus')).waitFor();
  expect(errors).toEqual([]);
}, 120_000);

test('the rejected edits of a task share one card, which a phone shows above a long list', async () => {
  await using fixture = new PeerFixture();
  const long = 'Ask the neighbours whether they can water the plants during the holidays';
  const others = [long, ...Array.from({ length: 10 }, (_, i) => `Task ${i}`)];
  const { one, two, toggleNetwork, errors } = await openDevices(fixture, [...others, 'Tea']);
  await two.setViewportSize({ width: 320, height: 568 });

  await toggleNetwork();
  await rename(two, 'Tea', 'Green tea');
  await findCheckbox(two, 'Green tea').click();
  await rename(two, 'Green tea', 'Mint tea');
  await one.getByLabel('Delete Tea').click();
  await waitForList([one], 'Online', others);
  await toggleNetwork();
  await findRejected(two, 'Mint tea').waitFor();
  expect(await findRejected(two).count()).toBe(1);
  expect(await findRejected(two).textContent()).toContain('Green tea');
  await waitForList([two], 'Online · 1 not saved', others);
  expect((await two.locator('output').boundingBox())?.y).toBeGreaterThanOrEqual(0);
  await two.evaluate('scrollTo(0, 0)');
  expect((await two.getByText('Keep mine').boundingBox())?.y).toBeLessThan(500);
  const fitsItsField = `(({ scrollWidth, clientWidth, scrollHeight, clientHeight }) =>
    scrollWidth <= clientWidth && scrollHeight <= clientHeight)(document.querySelector('[aria-label=Title]'))`;
  expect(await two.evaluate(fitsItsField)).toBe(true);
  await expectAccessible(two);

  await two.getByText('Keep mine').click();
  await waitForList([one, two], 'Online', [...others, 'Mint tea']);
  await findCheckbox(one, 'Mint tea', true).waitFor();

  await two.getByLabel('New task').fill('x'.repeat(2 ** 16));
  await two.keyboard.press('Enter');
  await findRejected(two).getByText('Not saved. This task is too long.').waitFor();
  expect(errors).toEqual([]);
}, 120_000);

test('a new app.js arrives with the next reload, and then also loads offline', async () => {
  await using fixture = new PeerFixture();
  const { two, ports, close } = await openDevices(fixture, ['Tea']);
  await close();
  appendFileSync(join(fixture.folder, 'app.js'), `document.title = 'Version 2';`);
  const { toggleNetwork } = await startExample(fixture, ports);

  await two.reload();
  await waitForList([two], 'Online', ['Tea']);
  expect(await two.title()).toBe('Version 2');
  await toggleNetwork();
  await two.reload();
  await waitForList([two], 'Offline', ['Tea']);
  expect(await two.title()).toBe('Version 2');
}, 120_000);
