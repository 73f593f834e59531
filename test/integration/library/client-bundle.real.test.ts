import { afterEach, expect, test } from '@jest/globals';
import type * as Esbuild from 'esbuild';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const { build } = createRequire(import.meta.url)('esbuild') as typeof Esbuild;

const fixture = new PeerFixture();
afterEach(() => fixture.close());

test('the browser bundle contains no engine code, and is at most 60 kB gzipped', async () => {
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: ['src/client/connect-browser.ts'],
    // With this platform, any `node:` import makes the build fail.
    platform: 'browser',
    format: 'esm',
    bundle: true,
    minify: true,
    outdir: 'bundle',
    write: false,
    metafile: true,
  });
  const allowedSource = /^src\/(client|contract|plumbing|model\/base)\//;
  const allowedPackage = /node_modules\/(@socket\.io|socket\.io|engine\.io)[-/]/;
  const isAllowed = (path: string): boolean => allowedSource.test(path) || allowedPackage.test(path);
  expect(Object.keys(metafile.inputs).filter((path) => !isAllowed(path))).toEqual([]);
  const bundle = Buffer.concat(outputFiles.map(({ contents }) => contents));
  expect(gzipSync(bundle).length).toBeLessThanOrEqual(60_000);
});

test('the code of docs/guides/client.md runs, prints what its comments say, and lets the process exit', async () => {
  const [port = 0] = await findFreePorts(1);
  const buckets = { users: { policy: 'lww' }, locks: { policy: 'leader', voters: [port] } } as const;
  const peer = await fixture.openWith({ port, storage: 'memory', buckets });
  const peers = fixture.track(new PeerFixture(SECURE));
  const secure = await peers.open('a');
  const { token } = await secure.createToken('web', { grants: ['read default:*'] });
  const guide = readFileSync(`${ROOT}docs/guides/client.md`, 'utf8');
  // test/integration/failover/client.virtual.test.ts runs the rest of the page, which needs three peers.
  const onePeerSections = guide.slice(0, guide.indexOf('## Survive the failure of a peer'));
  const jsBlocks = [...onePeerSections.matchAll(/^```js\n(.*?)^```/gms)];
  const code = jsBlocks.map(([, block]) => block).join('');
  const contents = code
    .replaceAll('localhost:3001', `localhost:${peer.port}`)
    .replaceAll('10.0.0.1:3031', `127.0.0.1:${secure.port}`);
  const outfile = `${peers.folder}/guide.mjs`;
  await build({
    stdin: { contents, resolveDir: ROOT },
    alias: { 'rumeur/client': `${ROOT}src/client/connect.ts`, 'rumeur/tls': `${ROOT}src/tls.ts` },
    banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
    platform: 'node',
    format: 'esm',
    bundle: true,
    outfile,
  });
  const status = await secure.status();
  const env = { RUMEUR_TOKEN: token, RUMEUR_FINGERPRINT: `cluster.${status.fingerprint}` };
  const { stdout } = await promisify(execFile)(process.execPath, [outfile], { cwd: peers.folder, env });
  const logCallsWithComments = [...code.matchAll(/console\.log\(.*\); \/\/ (.*)/g)];
  const expected = logCallsWithComments.map(([, line]) => line);
  expect(expected.length).toBeGreaterThan(5);
  expect(stdout.trimEnd().split('\n')).toEqual(expected);
});
