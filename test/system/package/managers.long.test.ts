/** Adds the package to an application that already has unsupported versions of every optional library. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { runIn } from '../stacks/installed-project.ts';

const { peerDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
  peerDependencies: object;
};
const UNSUPPORTED_VERSIONS = ['0.0.1', '999.0.0'];

/** Uses the dependencies that load on demand: those for certificates, for HTTP and for readable logs. */
const PROGRAM = `async function main({ Peer }) {
  const log = { level: 'error', format: 'pretty' };
  const security = { mode: 'required' };
  const one = await Peer.open({ port: 0, dataDir: 'one' + process.pid, security, log });
  const two = await Peer.open({ port: 0, dataDir: 'two' + process.pid, security, log });
  await two.join((await one.invite()).invitation);
  await one.set('city', 'Lyon', { acks: 2 });
  const open = await Peer.open({ port: 0, storage: 'memory', log });
  console.log(await two.get('city'), (await fetch(open.url + '/status')).status);
  await Promise.all([one.close(), two.close(), open.close()]);
}`;

const fixture = new PeerFixture();
let tools: UserProject;
beforeAll(async () => {
  tools = await createUserProject(['--ignore-scripts', 'pnpm@12.31.0', 'yarn@1.22.22']);
}, INSTALL_TIMEOUT_MS);
afterAll(async () => {
  await tools.remove();
  await fixture.close();
});

function createApplication(): string {
  const directory = fixture.createFolder();
  const dependencies: Record<string, string> = {};
  for (const [index, name] of Object.keys(peerDependencies).entries()) {
    const folder = `libraries/${index}`;
    const version = UNSUPPORTED_VERSIONS[index % UNSUPPORTED_VERSIONS.length];
    mkdirSync(join(directory, folder), { recursive: true });
    writeFileSync(join(directory, folder, 'package.json'), JSON.stringify({ name, version }));
    dependencies[name] = `file:./${folder}`;
  }
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ private: true, dependencies }));
  writePrograms(directory);
  return directory;
}

function writePrograms(directory: string): void {
  writeFileSync(join(directory, 'app.mjs'), `${PROGRAM} main(await import('rumeur'));`);
  writeFileSync(join(directory, 'app.cjs'), `${PROGRAM} main(require('rumeur'));`);
}

test.each([
  'npm install --no-audit',
  'npm install --no-audit --legacy-peer-deps --omit=optional',
  'pnpm add --store-dir=store',
  'yarn add --cache-folder=cache',
])(
  'secure peers start after %s',
  async (command) => {
    const directory = createApplication();
    const tarball = readdirSync(tools.directory).find((name) => name.endsWith('.tgz')) ?? '';
    // Yarn has a default registry of its own.
    const registry = await runIn(directory, ['npm', 'config', 'get', 'registry']);
    await runIn(directory, [...command.split(' '), join(tools.directory, tarball)], {
      PATH: `${tools.directory}/node_modules/.bin:${process.env['PATH'] ?? ''}`,
      YARN_REGISTRY: registry.trim(),
    });
    expect(await runIn(directory, [process.execPath, 'app.mjs'])).toBe('Lyon 200\n');
    expect(await runIn(directory, [process.execPath, 'app.cjs'])).toBe('Lyon 200\n');
    expect(await runIn(directory, ['node_modules/.bin/rumeur', '--version'])).toBe('0.2.0\n');
  },
  INSTALL_TIMEOUT_MS,
);

test('a missing dependency is not reported as a disk failure', async () => {
  rmSync(join(tools.directory, 'node_modules/asn1js'), { recursive: true });
  writePrograms(tools.directory);
  const started = runIn(tools.directory, [process.execPath, 'app.mjs']);
  await expect(started).rejects.toThrow(/installation of Rumeur is incomplete.*asn1js/);
});
