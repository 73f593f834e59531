import { afterAll, expect, test } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { launchChromium } from '../browser/chromium.ts';

// The first start installs VitePress, so it needs the npm registry.
const TIMEOUT_MS = 180_000;

let server: ChildProcess | undefined;
let browser: Browser | undefined;

afterAll(async () => {
  await browser?.close();
  if (server?.pid !== undefined) process.kill(-server.pid, 'SIGKILL');
});

test(
  'the first start of the docs site prints no error, and its search works',
  async () => {
    rmSync(join(ROOT, 'docs/.vitepress/cache'), { recursive: true, force: true });
    const [port] = await findFreePorts(1);
    const args = ['scripts/docs.ts', '--host', '127.0.0.1', '--port', String(port)];
    server = spawn(process.execPath, args, { cwd: ROOT, detached: true });
    let output = '';
    server.stdout?.on('data', (text: Buffer) => (output += text.toString()));
    server.stderr?.on('data', (text: Buffer) => (output += text.toString()));
    await eventually('the site prints its address', () => output.includes('Local'), { withinMs: TIMEOUT_MS });

    browser = await launchChromium();
    const page = await browser.newPage();
    page.setDefaultTimeout(TIMEOUT_MS);
    const pageErrors: Error[] = [];
    page.on('pageerror', (error) => pageErrors.push(error));
    await page.goto(`http://127.0.0.1:${port}/docs/getting-started`);
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByPlaceholder('Search').fill('fencing token');
    await page.locator('.results a[href*="guides/transactions"]').first().waitFor();

    expect(output).not.toMatch(/error|failed|not loaded/i);
    expect(pageErrors).toEqual([]);
  },
  TIMEOUT_MS,
);
