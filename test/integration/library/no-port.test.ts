import { afterEach, expect, jest, test } from '@jest/globals';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadConfig } from '../../../src/config/load-config.ts';
import { type ConfigInput, Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const QUIET = { log: { level: 'silent' } } as const;

const fixture = new PeerFixture();
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

async function open(config?: ConfigInput | string): Promise<Peer> {
  jest.spyOn(process, 'cwd').mockReturnValue(fixture.folder);
  // eslint-disable-next-line no-restricted-properties -- opening is the subject
  return fixture.track(await Peer.open(config));
}

test('a peer without a config finds its data and its id after a restart', async () => {
  const first = await open();
  await first.set('city', 'Lyon');
  const { id } = first;
  await first.close();
  const second = await open(QUIET);
  expect(await second.get('city')).toBe('Lyon');
  expect(second.id).toBe(id);
  expect(existsSync(join(fixture.folder, '.rumeur/peer'))).toBe(true);
});

test.each([{ port: 0 }, { port: 0, temporary: true }, { temporary: true }])(
  'the port does not choose the storage: %j',
  async (config) => {
    const seed = await fixture.open('seed');
    const settings = { ...QUIET, ...config, peers: [seed.url] };
    const first = await open(settings);
    expect(await first.status()).toMatchObject({ storage: 'disk', durability: 'fsync' });
    await first.set('city', 'Lyon');
    await first.close();
    const second = await open(settings);
    expect(second.id).toBe(first.id);
    expect(await second.get('city')).toBe('Lyon');
  },
);

test('a leader bucket stays writable after a restart on another port', async () => {
  const config = { ...QUIET, dataDir: 'data', buckets: { stock: { policy: 'leader', voters: 1 } } } as const;
  const first = await open(config);
  await first.incr('mug', 2, { bucket: 'stock' });
  await first.close();
  const second = await open(config);
  expect(await second.incr('mug', 1, { bucket: 'stock' })).toMatchObject({ value: 3 });
});

test('two data directories get two ports, and neither is PORT', async () => {
  const one = await open({ ...QUIET, port: 0, dataDir: 'one' });
  jest.replaceProperty(process, 'env', { ...process.env, PORT: String(one.port) });
  const two = await open({ ...QUIET, port: 0, dataDir: 'two' });
  expect(two.port).not.toBe(one.port);
  const three = await open({ ...QUIET, dataDir: 'three' });
  expect(three.port).toBe(0);
});

test('a second open of one directory names it, and offers openShared and memory', async () => {
  await open(QUIET);
  await expect(open({ ...QUIET, port: 0 })).rejects.toMatchObject({
    code: 'IN_USE',
    message: expect.stringContaining(join('.rumeur', 'peer')),
    hint: expect.stringMatching(/storage: "memory".*openShared/),
  });
});

test.each([{ peers: [3001] }, { host: '0.0.0.0' }, { advertise: 'http://shop.example:3001' }])(
  'a peer that others must find again needs a port: %j',
  async (config) => {
    await expect(open(config)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      hint: expect.stringContaining('set a port'),
    });
  },
);

test.each([{ temporary: true }, { storage: 'memory' }] as const)(
  'a peer that does not stay a member links without a port: %j',
  async (config) => {
    const seed = await fixture.open('seed');
    await seed.set('city', 'Lyon');
    const peer = await open({ ...QUIET, ...config, peers: [seed.url] });
    await peer.whenSynced();
    expect(await peer.get('city')).toBe('Lyon');
  },
);

test('a file without a port suits the library, but not the command line', async () => {
  const file = fixture.write('shop.json', JSON.stringify(QUIET));
  expect((await open(file)).name).toBe('shop');
  await expect(loadConfig(file)).rejects.toMatchObject({ hint: expect.stringContaining('command line') });
});

test('a temporary peer does not open the data of an earlier experiment', async () => {
  const experiment = await open(QUIET);
  await experiment.set('scratch', 1);
  await experiment.close();
  const seed = await fixture.open('seed');
  const script = await open({ ...QUIET, temporary: true, peers: [seed.url] });
  expect(await script.get('scratch')).toBeUndefined();
});

test('a secure peer in memory does not take the key of the peer on disk', async () => {
  const secure = { ...QUIET, security: { mode: 'required' } } as const;
  const site = await open(secure);
  const script = await open({ ...secure, storage: 'memory' });
  expect((await script.status()).fingerprint).not.toBe((await site.status()).fingerprint);
});

test('a data directory with a foreign file that has the name of a segment is refused, and stays intact', async () => {
  mkdirSync(join(fixture.folder, 'logs'));
  const file = fixture.write('logs/2026.log', 'GET /index.html');
  await expect(open({ ...QUIET, dataDir: 'logs' })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('2026.log'),
  });
  expect(readFileSync(file, 'utf8')).toBe('GET /index.html');
});

test('a data directory with other files does not hide them from git', async () => {
  mkdirSync(join(fixture.folder, 'data'));
  fixture.write('data/products.csv', 'mug,3');
  await open({ ...QUIET, dataDir: 'data' });
  const patterns = readFileSync(join(fixture.folder, 'data/.gitignore'), 'utf8').split('\n');
  expect(patterns).toContain('/keys/key.pem');
  expect(patterns).not.toContain('*');
});

test.each([
  [{}, { name: 'app' }],
  [{ name: 'app' }, { name: 'shop' }],
  [{ name: 'app' }, {}],
])('a change from %j to %j is refused, until dataDir names the former directory', async (before, after) => {
  const first = await open({ ...QUIET, ...before });
  await first.set('city', 'Lyon');
  await first.close();
  const former = join(fixture.folder, '.rumeur', first.name);
  await expect(open({ ...QUIET, ...after })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    hint: expect.stringContaining(`set dataDir to ${former}.`),
  });
  const second = await open({ ...QUIET, ...after, dataDir: former });
  expect(await second.get('city')).toBe('Lyon');
});

test('a program opens two named peers, and opens them again in any order', async () => {
  for (const names of [
    ['shop', 'blog'],
    ['blog', 'shop'],
  ]) {
    const peers: Peer[] = [];
    for (const name of names) {
      const peer = await open({ ...QUIET, name });
      await peer.set('owner', name);
      peers.push(peer);
    }
    await Promise.all(peers.map((peer) => peer.close()));
  }
  expect(readdirSync(join(fixture.folder, '.rumeur'))).toHaveLength(2);
});
