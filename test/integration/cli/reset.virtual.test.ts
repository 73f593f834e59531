import { afterEach, beforeEach, expect, test } from '@jest/globals';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { ClusterStatus } from '../../../src/contract/schemas/diagnostics.ts';
import { openShared } from '../../../src/index.ts';
import { OFFLINE_HINT } from '../../../src/model/base/absent-peer-hints.ts';
import { runHealthChecks } from '../../../src/reporting/health/health-checks.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { cli, type CliResult, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const ACCEPT = '--accept-data-loss';
const SECURE = { security: { mode: 'required' } } as const;

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

const run = (...args: string[]): Promise<CliResult> => cli(args, { cwd: cluster.folder });
const listFiles = (folder = cluster.folder): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll('\\', '/'))
    .sort();

async function start(name: string, config: object = {}): Promise<TestPeer> {
  const [port = 0] = await findFreePorts(1);
  const peer = await cluster.start(name, { port, ...config });
  expect(await peer.cli('set', 'city', 'Lyon')).toMatchObject({ code: 0 });
  return peer;
}

async function startAndStop(name: string, config: object = {}): Promise<TestPeer> {
  const peer = await start(name, config);
  await peer.kill('SIGTERM');
  return peer;
}

function writeFiles(files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(cluster.folder, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

test('lists first, refuses while a peer runs, and then deletes the data and keys of all peers', async () => {
  const one = await startAndStop('one', SECURE);
  const two = await start('two');
  const before = listFiles(one.dataDir);
  const refused = await run('reset', ACCEPT);
  expect(refused.stderr).toMatch(/two is in use by process \d+ \(IN_USE\); stop that peer/);
  expect(listFiles(one.dataDir)).toEqual(expect.arrayContaining(before));

  await two.kill('SIGKILL');
  const plan = await run('reset');
  expect(plan.code).toBe(4);
  expect(plan.stdout).toMatch(/would delete \d+ files .*one, .*private key\nwould delete .*two/);
  expect(plan.stdout).toContain('decommission');
  expect(plan.stdout).toContain(`reset ${ACCEPT}`);
  expect(listFiles(one.dataDir)).toEqual(expect.arrayContaining(before));

  expect(await run('reset', ACCEPT)).toMatchObject({ code: 0 });
  expect(listFiles()).toEqual(['one.json', 'two.json']);
  expect(await run('reset')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^nothing to delete\./),
  });
}, 60_000);

test('names every peer that runs', async () => {
  await Promise.all([start('one'), start('two')]);
  expect((await run('reset')).stderr).toMatch(/one is in use .*two is in use .*stop those peers/);
}, 60_000);

test('with a config, deletes only that peer, and lets a decommissioned peer join again', async () => {
  const one = await start('one');
  const two = await start('two', { peers: [one.url] });
  await cluster.converged();
  await two.kill('SIGTERM');
  await eventually('the remaining peer is offline', async () =>
    (await one.cli('status')).stdout.includes('offline, none of 1'),
  );
  const { stdout } = await one.cli('status', '--cluster', '--json');
  const [headline] = runHealthChecks(JSON.parse(stdout) as ClusterStatus);
  expect(headline.hint).toBe(OFFLINE_HINT);
  expect(await one.cli('decommission', 'two')).toMatchObject({ code: 0 });
  await two.start();
  await eventually('the log names the command', () => two.log.includes(`${two.config} reset ${ACCEPT}`));
  expect((await two.cli('status')).stdout).toContain(`${two.config} reset ${ACCEPT}`);
  await two.kill('SIGTERM');

  expect(await run('two', 'reset', ACCEPT)).toMatchObject({ code: 0 });
  expect(readdirSync(join(cluster.folder, '.rumeur'))).toEqual(['one']);
  await two.start();
  await eventually('it has the data', async () => (await two.cli('get', 'city')).stdout === 'Lyon\n');
}, 90_000);

test('leaves every foreign file of a data directory, also under a name that Rumeur uses', async () => {
  await startAndStop('home', { dataDir: '.' });
  const foreign = {
    '.gitignore': 'node_modules\n',
    '2024.log': 'ERRORLOG of another program\n',
    '2025.log': '',
    '2024.closed': 'closed for the holidays\n',
    'inode-7': 'notes',
    'last-start': 'Monday',
    restoring: 'an old chair',
    'today.backup': 'backup',
    'keys/key.pem': '-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEH',
    'audit/logins.ndjson': '{"user":"ada"}\n',
    'shared/owner': 'Ada',
  };
  writeFiles(foreign);
  const { stdout } = await run('home', 'reset', ACCEPT, '--json');
  const { left } = JSON.parse(stdout) as { left: { path: string }[] };
  expect(left.map(({ path }) => path)).toContainEqual(expect.stringContaining('2024.log'));
  // On macOS, the lock of a directory is a file.
  const remaining = listFiles().filter((name) => name !== 'lock');
  expect(remaining).toEqual([...Object.keys(foreign), 'audit', 'home.json', 'keys', 'shared'].sort());
  for (const [name, text] of Object.entries(foreign)) {
    expect(readFileSync(join(cluster.folder, name), 'utf8')).toBe(text);
  }
}, 60_000);

test('refuses if taking the lock would delete a foreign file', async () => {
  await startAndStop('one');
  writeFiles({ '.rumeur/one/in-use.old/notes': 'mine' });
  expect((await run('reset', ACCEPT)).stderr).toContain('in-use.old');
  expect(listFiles()).toContain('.rumeur/one/in-use.old/notes');
}, 60_000);

test('follows no symbolic link, and leaves a copy of a data directory', async () => {
  const one = await startAndStop('one');
  await startAndStop('other', { ...SECURE, dataDir: 'elsewhere' });
  const elsewhere = join(cluster.folder, 'elsewhere');
  const copy = `${one.dataDir}.saved`;
  cpSync(one.dataDir, copy, { recursive: true });
  symlinkSync(elsewhere, join(cluster.folder, '.rumeur', 'link'), 'junction');
  symlinkSync(join(elsewhere, 'keys'), join(one.dataDir, 'keys'), 'junction');
  const before = [listFiles(elsewhere), listFiles(copy)];
  const { stdout } = await run('reset', ACCEPT);
  expect(stdout).toMatch(/left .*link: a symbolic link/);
  expect(stdout).toMatch(/left .*one\.saved: a copy/);
  expect([elsewhere, copy].map((folder) => listFiles(folder))).toEqual(before);
  expect(readdirSync(one.dataDir).sort()).toEqual(['.gitignore', 'keys']);
}, 60_000);

test.each([
  ['another format', (text: string) => text.replace(/"format":\d/, '"format":1')],
  ['an overwritten log', () => 'garbage'],
  ['an empty log', () => ''],
])(
  'deletes a store with %s',
  async (_name, damage) => {
    const { dataDir } = await startAndStop('one');
    const path = join(dataDir, '1.log');
    writeFileSync(path, damage(readFileSync(path, 'latin1')), 'latin1');
    expect(await run('reset', ACCEPT)).toMatchObject({ code: 0 });
    expect(existsSync(dataDir)).toBe(false);
  },
  60_000,
);

test('refuses while an embedded secure peer runs in memory, and deletes its keys afterwards', async () => {
  await using peers = new PeerFixture();
  const dataDir = join(cluster.folder, '.rumeur/app');
  const peer = await peers.openWith({ ...SECURE, storage: 'memory', dataDir });
  expect((await run('reset', ACCEPT)).stderr).toContain('IN_USE');
  await peer.close();
  expect(await run('reset', ACCEPT)).toMatchObject({ code: 0 });
  expect(listFiles()).toEqual([]);
}, 60_000);

test('accepts a config without a port', async () => {
  await startAndStop('one', { dataDir: 'data' });
  writeFiles({ 'one.json': '{ "dataDir": "data" }' });
  expect(await run('one.json', 'reset', ACCEPT)).toMatchObject({ code: 0 });
  expect(listFiles()).toEqual(['data', 'one.json']);
}, 60_000);

test('refuses while a secure peer runs in memory', async () => {
  const peer = await start('one', { ...SECURE, storage: 'memory' });
  expect((await run('reset', ACCEPT)).stderr).toContain('IN_USE');
  await peer.kill('SIGTERM');
  expect(await run('reset', ACCEPT)).toMatchObject({ code: 0 });
  expect(listFiles()).toEqual(['one.json']);
}, 60_000);

test('deletes the files of openShared', async () => {
  const dataDir = join(cluster.folder, '.rumeur', 'app');
  const db = await openShared({ dataDir, log: { level: 'silent' } });
  const refused = await run('reset', ACCEPT).finally(() => db.close());
  expect(refused.stderr).toContain('IN_USE');
  expect(await run('reset', ACCEPT)).toMatchObject({ code: 0 });
  expect(listFiles()).toEqual([]);
}, 60_000);
