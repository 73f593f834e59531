/** Bundles the installed package with esbuild and Vite, without any optional driver, and runs the bundles. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, transform } from 'esbuild';
import express from 'express';
import type { Browser } from 'playwright-core';
import { launchChromium } from '../browser/chromium.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { FIXTURE, type InstalledPeer, RUN_TIMEOUT_MS, runIn, startSecurePeer } from './installed-project.ts';

jest.setTimeout(RUN_TIMEOUT_MS);

const VITE = ['node_modules/.bin/vite', 'build'];
/** esbuild needs this for any CommonJS dependency in an ES module, such as Socket.IO. */
const BANNER = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";

let project: UserProject;

beforeAll(async () => {
  project = await createUserProject(['vite@8.4.6'], FIXTURE);
}, INSTALL_TIMEOUT_MS);
afterAll(() => project.remove());

describe('a server bundle', () => {
  const WORKING = {
    client: 'works',
    cluster: 'works',
    security: 'works',
    jwt: 'works',
    userModule: 'works',
    driver: 'CONFIG_INVALID',
    console: 'works',
  };
  const WITHOUT_CONSOLE = { ...WORKING, console: expect.stringContaining('dist/console is missing') };
  /** A folder without node_modules. */
  let away: string;

  const runBundle = async (file: string): Promise<unknown> =>
    JSON.parse(await runIn(away, [process.execPath, file, ...Object.keys(WORKING)]));

  beforeAll(async () => {
    away = mkdtempSync(join(tmpdir(), 'rumeur-bundle-'));
    writeFileSync(join(away, 'package.json'), '{ "type": "module" }');
    const { code } = await transform(readFileSync(join(FIXTURE, 'features.mjs'), 'utf8'), { format: 'cjs' });
    writeFileSync(join(project.directory, 'features.cjs'), code);
  });
  afterAll(() => rmSync(away, { recursive: true }));

  test.each([
    ['features.mjs', 'esm'],
    ['features.mjs', 'cjs'],
    ['features.cjs', 'cjs'],
  ] as const)('of %s works when esbuild writes %s', async (entry, format) => {
    const outfile = join(away, format === 'esm' ? 'app.mjs' : 'app.cjs');
    const { warnings } = await build({
      entryPoints: [join(project.directory, entry)],
      outfile,
      bundle: true,
      platform: 'node',
      format,
      ...(format === 'esm' && { banner: { js: BANNER } }),
    });
    expect(warnings).toEqual([]);
    expect(await runBundle(outfile)).toEqual(WITHOUT_CONSOLE);
  });

  test('works when Vite has no config', async () => {
    await runIn(project.directory, [...VITE, '--ssr', 'features.mjs']);
    expect(await runBundle(join(project.directory, 'dist/features.js'))).toEqual(WORKING);
  });

  test('works when Vite bundles all dependencies', async () => {
    writeFileSync(join(project.directory, 'all.config.js'), 'export default { ssr: { noExternal: true } };');
    await runIn(project.directory, [
      ...VITE,
      '--ssr',
      'features.mjs',
      '-c',
      'all.config.js',
      '--outDir',
      away,
    ]);
    expect(await runBundle('features.js')).toEqual(WITHOUT_CONSOLE);
  });
});

describe('a page that Vite has built, at a secure peer with allowedOrigins', () => {
  let site: Server;
  let port: number;
  let peer: InstalledPeer;
  let browser: Browser;

  beforeAll(async () => {
    await runIn(project.directory, [...VITE, 'page']);
    site = express()
      .use(express.static(join(project.directory, 'page/dist')))
      .listen(0, '127.0.0.1');
    await once(site, 'listening');
    port = (site.address() as AddressInfo).port;
    peer = await startSecurePeer(project.directory, [`http://app.localhost:${port}`]);
    browser = await launchChromium();
  });
  afterAll(async () => {
    site.close();
    await peer.stop();
    await browser.close();
  });

  async function visit(host: string, client: string, transport: string): Promise<string | null> {
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    // Chromium refuses port 1, so each WebSocket fails as it does behind a proxy without upgrades.
    if (transport === 'polling') {
      await page.addInitScript(
        "WebSocket = class extends WebSocket { constructor() { super('ws://127.0.0.1:1'); } }",
      );
    }
    const query = new URLSearchParams({ url: peer.url, token: peer.token, client });
    await page.goto(`http://${host}:${port}/?${query.toString()}`);
    const output = await page.locator('output').textContent();
    await page.close();
    return output;
  }

  test.each([
    ['plain', 'websocket'],
    ['plain', 'polling'],
    ['cluster', 'websocket'],
  ])('writes what its token allows, with the %s client over %s', async (client, transport) => {
    expect(await visit('app.localhost', client, transport)).toBe('apples FORBIDDEN');
  });

  test('gets the name of the setting at another origin', async () => {
    expect(await visit('other.localhost', 'plain', 'websocket')).toMatch(/^FORBIDDEN: .*allowedOrigins/);
  });
});
