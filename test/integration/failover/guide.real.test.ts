/** The cluster client in a process of its own. */
import { afterEach, expect, test } from '@jest/globals';
import type * as Esbuild from 'esbuild';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { openVoters } from '../../tools/voters.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

test('the failover code of docs/guides/client.md runs, prints what its comments say, and lets the process exit', async () => {
  const peers = (await openVoters(fixture)).map((peer) => fixture.track(peer));
  const { folder } = fixture;
  const guide = readFileSync(`${ROOT}/docs/guides/client.md`, 'utf8');
  const section = guide.slice(guide.indexOf('## Survive the failure of a peer'));
  const codeBlocks = section.matchAll(/^```js\n(.*?)^```/gms);
  const code = Array.from(codeBlocks, ([, block]) => block).join('');
  // The guide uses the ports 3001 to 3003.
  const contents = code
    .replace(/localhost:300(\d)/g, (_, n: string) => peers[Number(n) - 1]?.url ?? '')
    .replaceAll("'seats'", "'default'");
  const esbuild = createRequire(import.meta.url)('esbuild') as typeof Esbuild;
  await esbuild.build({
    stdin: { contents, resolveDir: ROOT },
    alias: { 'rumeur/client': `${ROOT}/src/client/connect.ts` },
    banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
    platform: 'node',
    format: 'esm',
    bundle: true,
    outfile: `${folder}/guide.mjs`,
  });
  const { stdout } = await promisify(execFile)(process.execPath, [`${folder}/guide.mjs`]);
  // A comment after each `console.log` shows its output.
  const comments = code.matchAll(/console\.log\(.*\); \/\/ (.*)/g);
  const expectedLines = Array.from(comments, ([, line]) => line);
  expect(stdout.trimEnd().split('\n')).toEqual(expectedLines);
});
