import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { loadConfig } from '../../../src/config/load-config.ts';
import { type ConfigInput, Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';

const QUIET = { log: { level: 'silent' } } as const;

const fixture = new PeerFixture();
let port: number;
let otherPort: number;
beforeEach(async () => {
  [port, otherPort] = (await findFreePorts(2)) as [number, number];
});
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

const getDefaultDir = (name: string): string => join(fixture.folder, '.rumeur', name);

const open = async (config: ConfigInput): Promise<Peer> =>
  fixture.openWith(await loadConfig({ ...QUIET, ...config }, fixture.folder));

async function openFile(file: string, config: ConfigInput): Promise<Peer> {
  const path = fixture.write(file, JSON.stringify({ ...QUIET, ...config }));
  return fixture.openWith(await loadConfig(path));
}

/** Returns the data directory. */
async function writeAndStop(config: ConfigInput): Promise<string> {
  const peer = await open(config);
  await peer.set('order', 1);
  await peer.close();
  return getDefaultDir(peer.name);
}

test.each<[string, () => [before: ConfigInput, after: ConfigInput]]>([
  [
    'a new name',
    () => [
      { port, name: 'shop' },
      { port, name: 'store' },
    ],
  ],
  ['a first name', () => [{ port }, { port, name: 'store' }]],
  [
    'a new name and host',
    () => [
      { port, name: 'shop' },
      { port, name: 'store', host: 'localhost' },
    ],
  ],
  ['a new port', () => [{ port }, { port: otherPort }]],
  ['a first port', () => [{ port: 0 }, { port }]],
  ['a removed port', () => [{ port }, { port: 0 }]],
  ['a new port and security', () => [{ port }, { port: otherPort, security: { mode: 'required' } }]],
])('%s is refused at each start, until dataDir names the former directory', async (_, getConfigs) => {
  const [before, after] = getConfigs();
  const former = await writeAndStop(before);
  const refusal = { code: 'CONFIG_INVALID', hint: expect.stringContaining(`set dataDir to ${former}.`) };
  await expect(open(after)).rejects.toMatchObject(refusal);
  await expect(open(after)).rejects.toMatchObject(refusal);
  expect(readdirSync(join(fixture.folder, '.rumeur'))).toHaveLength(1);
  const peer = await open({ ...after, dataDir: former });
  expect(await peer.get('order')).toBe(1);
});

test('a script with port 0 learns how to run in memory beside a stopped peer', async () => {
  await writeAndStop({ port });
  const hint = expect.stringContaining('set storage to "memory"');
  await expect(open({ port: 0 })).rejects.toMatchObject({ code: 'CONFIG_INVALID', hint });
  expect(await (await open({ port: 0, storage: 'memory' })).get('order')).toBeUndefined();
});

test('a new name is refused after a crash too', async () => {
  const former = await writeAndStop({ port, name: 'shop' });
  rmSync(join(former, '1.closed'));
  // In a container, the next process has the same id.
  jest.spyOn(performance, 'timeOrigin', 'get').mockReturnValue(performance.timeOrigin + 1);
  await expect(open({ port, name: 'store' })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});

test('both remedies start an empty peer, and keep the former data', async () => {
  const former = await writeAndStop({ port, name: 'shop' });
  const elsewhere = await open({ port, name: 'store', dataDir: 'data' });
  await elsewhere.close();
  rmSync(join(former, 'last-start'));
  const empty = await open({ port, name: 'store' });
  expect(await empty.get('order')).toBeUndefined();
  await empty.close();
  const original = await open({ port, name: 'shop' });
  expect(await original.get('order')).toBe(1);
});

test.each<[string, () => ConfigInput]>([
  ['with its own name and port', () => ({ port: otherPort, name: 'blog' })],
  ['that lists the stopped peer', () => ({ port: otherPort, peers: [port] })],
  ['that is temporary', () => ({ port, name: 'script', temporary: true })],
])('an additional peer starts: one %s', async (_, getConfig) => {
  await writeAndStop({ port });
  const { name } = await open(getConfig());
  expect(existsSync(getDefaultDir(name))).toBe(true);
});

test('a peer that has stored nothing may change its port', async () => {
  await open({ port });
  await fixture.closePeers();
  expect((await open({ port: otherPort })).port).toBe(otherPort);
});

test('a peer that is running is no former peer', async () => {
  const running = await open({ port });
  await running.set('order', 1);
  await open({ port: otherPort });
  expect(readdirSync(join(fixture.folder, '.rumeur'))).toHaveLength(2);
});

test('two config files with names use one port in turn, but a package name is no config', async () => {
  fixture.write('package.json', JSON.stringify({ name: 'shop' }));
  const development = await openFile('development.json', { port, name: 'shop' });
  await development.set('order', 1);
  await development.close();
  const staging = await openFile('staging.json', { port, name: 'rehearsal' });
  await staging.close();
  await expect(openFile('development.json', { port, name: 'store' })).rejects.toMatchObject({
    details: { formerDataDir: getDefaultDir('shop') },
  });
});

/** Unlike `openFile`, this lets the peer see the path of its config. */
async function openPath(file: string, config: ConfigInput): Promise<Peer> {
  const path = fixture.write(file, JSON.stringify({ ...QUIET, ...config }));
  // eslint-disable-next-line no-restricted-properties -- the fixture takes no path
  return fixture.track(await Peer.open(path));
}

/** Makes the next peer look like one of a new process, which runs this script. */
function runProgram(script: string): void {
  jest.spyOn(performance, 'timeOrigin', 'get').mockReturnValue(performance.timeOrigin + 1);
  jest.replaceProperty(process, 'argv', [process.execPath, fixture.write(script, '')]);
}

async function leaveData(peer: Peer): Promise<void> {
  await peer.set('order', 1);
  await peer.close();
}

const refusalFor = (name: string) => ({ details: { formerDataDir: getDefaultDir(name) } });

test('a new name with a new port is refused in the same config file', async () => {
  await leaveData(await openPath('my shop.json', { port, name: 'shop' }));
  const edited = { port: otherPort, name: 'store', peers: [port] };
  await expect(openPath('my shop.json', edited)).rejects.toMatchObject(refusalFor('shop'));
  const peer = await openPath('my shop.json', { ...edited, dataDir: '.rumeur/shop' });
  expect(await peer.get('order')).toBe(1);
});

test('a renamed config file with a new port is refused, and a copied one starts', async () => {
  await leaveData(await openPath('config1.json', { port }));
  await leaveData(await openPath('config2.json', { port: otherPort }));
  renameSync(join(fixture.folder, 'config1.json'), join(fixture.folder, 'paris.json'));
  await expect(openPath('paris.json', { port: 0 })).rejects.toMatchObject(refusalFor('config1'));
});

test('a new name with a new port is refused in the same program, also of a later release', async () => {
  runProgram('app.js');
  await writeAndStop({ port, name: 'shop' });
  runProgram('app.mjs');
  const edited = { port: otherPort, name: 'store' };
  await expect(open(edited)).rejects.toMatchObject(refusalFor('shop'));
  // A seed on another machine is not the stopped peer.
  await expect(open({ ...edited, peers: [`shop2.invalid:${port}`] })).rejects.toMatchObject(
    refusalFor('shop'),
  );
  expect((await open({ ...edited, peers: [port] })).name).toBe('store');
});

test('peers without a fixed port are distinct if their programs are', async () => {
  runProgram('shop.js');
  await writeAndStop({ port: 0, name: 'shop' });
  runProgram('blog.js');
  await writeAndStop({ port: 0, name: 'blog' });
  runProgram('blog.js');
  await expect(open({ port: 0, name: 'news' })).rejects.toMatchObject(refusalFor('blog'));
  // The config has moved from the program to a file.
  await expect(openPath('rumeur.json', { port: 0 })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});

test('peers without a fixed port are distinct if their config files are', async () => {
  await leaveData(await openPath('one.json', { name: 'shop' }));
  expect((await openPath('two.json', { name: 'blog' })).name).toBe('blog');
});
