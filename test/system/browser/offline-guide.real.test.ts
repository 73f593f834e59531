import { expect, test } from '@jest/globals';
import type * as Esbuild from 'esbuild';
import { createRequire } from 'node:module';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { JWT_CLAIMS, JwtSigner } from '../../tools/jwt-signer.ts';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { launchChromium } from './chromium.ts';
import { serveClient } from './serve-client.ts';

const blocks = parseCodeBlocks(readPage('docs/guides/offline.md')).map(({ text }) => text);
const [config = '', start = '', component, resolvers, reviewRejected, signOut] = blocks;

/** Joins the guide's code into one module. Preact stands in for React, which is not installed. */
async function bundleGuide(url: string, resolve: string): Promise<string> {
  const esbuild = createRequire(import.meta.url)('esbuild') as typeof Esbuild;
  const contents = `import { render } from 'preact';
    const userId = 'ann';
    ${resolvers}
    ${start.replace('https://db.app.example', url).replace('name:', `resolve: ${resolve}, name:`)}
    ${component}
    render(<TodoList todos={todos} />, document.body);
    window.reviewRejected = async () => { ${reviewRejected} };
    window.signOut = async () => { ${signOut} };
    window.todos = todos;`;
  const { outputFiles } = await esbuild.build({
    absWorkingDir: ROOT,
    stdin: { contents, loader: 'jsx', resolveDir: ROOT },
    alias: { react: 'preact/compat' },
    tsconfigRaw: { compilerOptions: { jsx: 'react-jsx', jsxImportSource: 'preact' } },
    format: 'esm',
    bundle: true,
    write: false,
  });
  return outputFiles[0]?.text ?? '';
}

async function openGuide(fixture: PeerFixture, resolve: string) {
  const site = fixture.track(await serveClient());
  const signer = new JwtSigner();
  const keyFile = fixture.write('app.pub', signer.pem);
  const peer = await fixture.open('a', {
    ...(JSON.parse(config) as ConfigInput),
    port: 0,
    allowedOrigins: [site.origin],
    security: { jwt: { ...JWT_CLAIMS, keyFile, grants: ['read,write todos:{sub}/*'] } },
  });
  // A client on the same machine needs no TLS.
  const url = peer.url.replace('https:', 'http:');
  const db = fixture.track(await connect(url, { token: signer.sign('ann') }));
  const page = await fixture.track(await launchChromium()).newPage();
  page.on('dialog', (dialog) => void dialog.accept());
  const content = await bundleGuide(url, resolve);
  /** Loads the page. `/token` replies with a JWT of this user, or has no network. */
  const load = async (login: string): Promise<void> => {
    await page.route('**/token', (route) => {
      if (login === 'offline') return route.abort();
      return route.fulfill({ body: signer.sign(login) });
    });
    await page.goto(site.origin);
    await page.addScriptTag({ type: 'module', content });
    await page.waitForFunction('window.todos');
  };
  const waitFor = (snapshot: Record<string, unknown>) =>
    eventuallyPasses('the snapshot matches', async () => {
      const read = '(({ error, ...rest }) => ({ ...rest, code: error?.code }))(todos.getSnapshot())';
      expect(await page.evaluate(read)).toMatchObject(snapshot);
    });
  await load('ann');
  await waitFor({ status: 'live', pending: 0 });
  return { bucket: db.bucket('todos'), page, load, waitFor };
}

test('the code of the guide stores, renders, keeps a rejected write, and signs out', async () => {
  await using fixture = new PeerFixture(SECURE);
  const { bucket, page, load, waitFor } = await openGuide(fixture, 'undefined');
  expect(await bucket.get('ann/tea')).toEqual({ title: 'Buy tea', done: false });
  await page.getByText('Buy tea').waitFor();

  await load('offline');
  await waitFor({ code: 'PEER_UNREACHABLE' });
  await page.evaluate(`todos.set('ann/tea', { title: 'Mine', done: false })`);
  await bucket.set('ann/tea', { title: 'Theirs', done: false });
  await page.route('**/token', (route) => route.fulfill({ status: 401, body: 'Unauthorized' }));
  await waitFor({ code: 'UNAUTHENTICATED' });
  await load('bob');
  await waitFor({ code: 'FORBIDDEN' });

  await load('ann');
  await waitFor({ status: 'live', pending: 0 });
  await page.getByText('Theirs').waitFor();
  await page.evaluate('reviewRejected()');
  await waitFor({ pending: 0, rejected: [] });
  // Each load of the page has written this title again, so it is the last rejected write.
  await page.getByText('Buy tea').waitFor();
  await page.evaluate('signOut()');
  await waitFor({ status: 'closed', entries: [] });
});

test.each([
  { resolve: 'lastUploadWins', base: 'a', mine: 'b', theirs: 'c', merged: 'b' },
  { resolve: 'addCounts', base: { n: 1 }, mine: { n: 2 }, theirs: { n: 2 }, merged: { n: 3 } },
  {
    resolve: 'mergeUpdatedAt',
    base: { a: 0, b: 0, updatedAt: 1 },
    mine: { a: 1, b: 0, updatedAt: 2 },
    theirs: { a: 0, b: 1, updatedAt: 3 },
    merged: { a: 1, b: 1, updatedAt: 3 },
  },
])(
  '$resolve of the guide merges an offline edit',
  async ({ resolve, base, mine, theirs, merged }) => {
    await using fixture = new PeerFixture(SECURE);
    const { bucket, page, load, waitFor } = await openGuide(fixture, resolve);
    await page.evaluate(`todos.set('ann/key', ${JSON.stringify(base)})`);
    await waitFor({ pending: 0 });
    await load('offline');
    await page.evaluate(`todos.set('ann/key', ${JSON.stringify(mine)})`);
    await bucket.set('ann/key', theirs);
    await load('ann');
    await waitFor({ status: 'live', pending: 0, rejected: [] });
    expect(await bucket.get('ann/key')).toEqual(merged);
  },
  120_000,
);
