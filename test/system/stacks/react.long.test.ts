/** Runs the config, the signer and the React code of the guides on security and views, with the installed package. */
import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { build } from 'esbuild';
import express from 'express';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { createUserProject, INSTALL_TIMEOUT_MS } from '../../tools/user-project.ts';
import { launchChromium } from '../browser/chromium.ts';
import { runIn } from './installed-project.ts';

const guide = readPage('docs/guides/security.md');
const blocks = [...parseCodeBlocks(guide), ...parseCodeBlocks(readPage('docs/guides/changes.md'))];
const findBlock = (part: string): string => blocks.find(({ text }) => text.includes(part))?.text ?? '';
const TTL_SECONDS = 8;
const SHOW = `
  window.show = (userId) => root.render(<StrictMode><Cart db={db} userId={userId} /></StrictMode>);`;

const track = closeAfterEach();

async function serveApp(directory: string, signToken: () => Promise<string>): Promise<string> {
  writeFileSync(join(directory, 'index.html'), '<main></main><script type="module" src="app.js"></script>');
  const site = express()
    .get('/token', async (_request, response) => void response.send(await signToken()))
    .use(express.static(directory))
    .listen(0, '127.0.0.1');
  await once(site, 'listening');
  track({ close: () => site[Symbol.asyncDispose]() });
  return `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
}

test(
  'the hook shows the cart of its user across an expiry, and no other cart',
  async () => {
    const project = await createUserProject(['react@19', 'react-dom@19']);
    track({ close: () => project.remove() });
    const cluster = new Cluster(project.directory);
    track({ close: () => cluster.stop() });
    const { folder } = cluster;
    for (const [, command = ''] of guide.text.matchAll(/`(openssl \w*pkey .*?)`/g)) {
      await runIn(folder, command.split(' '));
    }
    const signerCode = findBlock('SignJWT').replace("'10m'", `'${TTL_SECONDS}s'`);
    writeFileSync(join(folder, 'sign.js'), `${signerCode}\nconsole.log(await signToken('ann'));`);
    const token = (): Promise<string> => runIn(folder, [process.execPath, 'sign.js']);
    const origin = await serveApp(folder, token);
    const config = JSON.parse(findBlock('"jwt"')) as ConfigInput;
    const peer = cluster.configure('a', { ...config, port: 0, allowedOrigins: [origin] });
    peer.build = join(project.directory, 'node_modules/rumeur/cli.js');
    await peer.start();
    // A client on the same machine needs no TLS.
    const url = peer.url.replace('https:', 'http:');
    writeFileSync(join(folder, 'use-view.js'), findBlock('function useView'));
    writeFileSync(
      join(folder, 'cart.jsx'),
      findBlock('function Cart').replace(/endpoints: \[.*\]/, `endpoints: ['${url}']`),
    );
    const contents = findBlock('createRoot') + SHOW;
    const stdin = { contents, loader: 'jsx', resolveDir: folder } as const;
    await build({ stdin, bundle: true, format: 'esm', jsx: 'automatic', outfile: join(folder, 'app.js') });

    const carts = track(await connect(url, { token })).bucket('carts');
    await carts.set('ann/tea', 1);
    const page = await track(await launchChromium()).newPage();
    const errors: Error[] = [];
    page.on('pageerror', (error) => errors.push(error));
    const shows = (text: string) =>
      eventually(`the page shows ${text}`, async () => (await page.textContent('main')) === text);
    await page.route('**/token', (route) => route.abort());
    await page.goto(origin);
    await page.getByText('Cannot connect').waitFor();
    await page.unroute('**/token');
    await shows('ann/tea: 1');
    const expiredAt = Date.now() + TTL_SECONDS * 1000;
    await eventually('the first token has expired', () => Date.now() > expiredAt);
    await carts.set('ann/jam', 2);
    await carts.delete('ann/tea');
    await shows('ann/jam: 2');
    await page.evaluate("show('bob')");
    await shows('FORBIDDEN');
    expect(errors).toEqual([]);
  },
  INSTALL_TIMEOUT_MS,
);
