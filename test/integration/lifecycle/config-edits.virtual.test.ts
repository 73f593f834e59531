/** Tests the edits of "Rename or reconfigure a peer" in docs/guides/replace-peer.md. */
import { randomUUID } from 'node:crypto';
import { chmodSync, cpSync, renameSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { pino } from 'pino';
import { loadConfig } from '../../../src/config/load-config.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);

type Fields = Partial<ConfigInput>;

const LOG = { level: 'warn', format: 'json' } as const;
const LOCKS = { bucket: 'locks' };
const START_EVENTS = ['seeds-replaced'];

const fixture = new PeerFixture({ log: LOG });
let cluster: { name: string; secretFile?: string };
let warnings: { event: string; msg: string }[];
let port: number;
let otherPort: number;

beforeEach(async () => {
  cluster = { name: `edits-${randomUUID().slice(0, 8)}` };
  warnings = [];
  [port, otherPort] = (await findFreePorts(2)) as [number, number];
  const destination = pino.destination({ sync: true });
  destination.write = (line) => {
    const entry = JSON.parse(line) as (typeof warnings)[number];
    if (START_EVENTS.includes(entry.event)) warnings.push(entry);
    return true;
  };
  jest.spyOn(pino, 'destination').mockReturnValue(destination);
});

afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

const getDefaultDir = (name: string): string => join(fixture.folder, '.rumeur', name);

function writeSecret(): string {
  const path = fixture.write(randomUUID(), randomUUID() + randomUUID());
  chmodSync(path, 0o600);
  return path;
}

/** Writes `<file>.json`, and starts a peer from it. */
async function start(file: string, fields: Fields = {}): Promise<Peer> {
  const config = { port, cluster, log: LOG, gossip: FAST_GOSSIP, ...fields };
  return fixture.openWith(await loadConfig(fixture.write(`${file}.json`, JSON.stringify(config))));
}

const expectLeader = (peer: Peer): Promise<unknown> =>
  eventuallyPasses('the leader accepts writes', () => peer.set('probe', 1, LOCKS));

/** Runs and stops `shop`, which is the only voter. The peer `other` keeps running. */
async function prepare(): Promise<{ shop: Peer; other: Peer }> {
  const shop = await start('shop');
  await shop.set('order', 1);
  await shop.createBucket('locks', { policy: 'leader', voters: 1 });
  await expectLeader(shop);
  const other = await start('other', { port: 0 });
  await shop.addPeer(other.url);
  await waitUntilLinked(shop, other);
  await expectLeader(other);
  await expectShown(other, shop);
  await shop.close();
  return { shop, other };
}

const expectShown = (observer: Peer, { id, name, url }: Peer): Promise<unknown> =>
  eventuallyPasses(`${observer.name} shows ${name} at ${url}`, async () => {
    expect(await observer.getPeers()).toContainEqual(expect.objectContaining({ id, name, url }));
    expect(await observer.voters(LOCKS)).toMatchObject({ voters: [{ id, name, url }] });
  });

async function expectSamePeer(edited: Peer, { shop, other }: { shop: Peer; other: Peer }): Promise<void> {
  expect(edited.id).toBe(shop.id);
  expect(await edited.get('order')).toBe(1);
  await waitUntilLinked(edited, other);
  await expectLeader(other);
  await expectShown(other, edited);
  expect(warnings).toEqual([]);
}

const refusalFor = (name: string) => ({
  code: 'CONFIG_INVALID',
  hint: expect.stringContaining(getDefaultDir(name)),
});

function takeWarning(event: string, text: string): void {
  expect(warnings.splice(0)).toMatchObject([{ event, msg: expect.stringContaining(text) }]);
}

const expectHarmlessHintFirst = (peer: Peer): Promise<unknown> =>
  eventuallyPasses('the hint names the original directory', async () => {
    const { warning } = await peer.voters(LOCKS);
    expect(warning).toMatch(/original data directory.*lost for good.*--recover-quorum/);
  });

/** All peers of this file run in one process. This makes it look like a restarted container. */
function endEarlierProcesses(): void {
  const later = performance.timeOrigin + 1;
  jest.replaceProperty(performance, 'timeOrigin', later);
}

describe.each(['open', 'secure'])('in %s mode', (mode) => {
  beforeEach(() => {
    if (mode === 'secure') cluster.secretFile = writeSecret();
  });

  test.each(['name', 'file name'])('a new %s is refused without dataDir, and works with it', async (edit) => {
    const before = await prepare();
    rmSync(join(fixture.folder, 'shop.json'));
    const file = edit === 'name' ? 'shop' : 'store';
    const fields = edit === 'name' ? { name: 'store' } : {};
    await expect(start(file, fields)).rejects.toMatchObject(refusalFor('shop'));
    await expectSamePeer(await start(file, { ...fields, dataDir: '.rumeur/shop' }), before);
  });

  test('a new port works', async () => {
    const before = await prepare();
    await expectSamePeer(await start('shop', { port: otherPort }), before);
  });

  test('several config files in one folder cause no warning', async () => {
    await start('a', { name: 'first' });
    await start('b', { name: 'second', port: 0 });
    await fixture.closePeers();
    endEarlierProcesses();
    await start('c', { name: 'third', port: 0 });
    const development = await start('development', { port: otherPort });
    await development.set('order', 1);
    await fixture.closePeers();
    await start('test', { port: otherPort });
    expect(warnings).toEqual([]);
  });

  test('a peer stays a member with other seeds, and warns if none is left', async () => {
    const before = await prepare();
    const seeded = await start('shop', { peers: [before.other.url] });
    await expectSamePeer(seeded, before);
    await seeded.close();
    const unseeded = await start('shop', { peers: [] });
    takeWarning('seeds-replaced', 'decommission');
    await expectSamePeer(unseeded, before);
  });

  test('a new cluster name is refused', async () => {
    await prepare();
    await expect(start('shop', { cluster: { ...cluster, name: 'another' } })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      hint: expect.stringContaining('restore the cluster name'),
    });
  });

  test('a moved directory works', async () => {
    const before = await prepare();
    renameSync(getDefaultDir('shop'), join(fixture.folder, 'moved'));
    await expectSamePeer(await start('shop', { dataDir: 'moved' }), before);
  });

  test('an empty directory starts a new peer, and the original still works', async () => {
    const before = await prepare();
    const empty = await start('shop', { dataDir: 'empty' });
    expect(empty.id).not.toBe(before.shop.id);
    await expectHarmlessHintFirst(before.other);
    await empty.close();
    await expectSamePeer(await start('shop'), before);
  });

  test('a copied directory is refused, and the original still works', async () => {
    const before = await prepare();
    cpSync(getDefaultDir('shop'), join(fixture.folder, 'copy'), { recursive: true });
    await expect(start('shop', { dataDir: 'copy' })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
    await expectSamePeer(await start('shop'), before);
  });
});

test('start refuses a new name with a new port, but one file can serve peers that a variable names', async () => {
  const processes = new Cluster(fixture.folder);
  fixture.track({ close: () => processes.stop() });
  const shop = await processes.start('shop', { port });
  await shop.set('order', 1);
  await shop.kill('SIGTERM');
  const edited = processes.configure('shop', { port: otherPort, name: 'store' });
  await expect(edited.start()).rejects.toThrow(`would leave the data in ${shop.dataDir} behind`);
  edited.env = { RUMEUR_NAME: 'second' };
  await edited.start();
  expect(await edited.status()).toMatchObject({ name: 'second' });
});

test("a new name is refused on the application's server", async () => {
  const open = (name: string): Promise<Peer> =>
    fixture.openWith({ server: createServer(), cluster, name, dataDir: getDefaultDir(name) });
  const shop = await open('shop');
  await shop.set('order', 1);
  await fixture.closePeers();
  endEarlierProcesses();
  await expect(open('store')).rejects.toMatchObject(refusalFor('shop'));
});

const expectRefusal = (peer: Peer): Promise<unknown> =>
  eventuallyPasses('getPeers shows the refusal', async () => {
    const causes = (await peer.getPeers()).map(({ failure }) => failure?.cause);
    expect(causes).toContain('INVITATION_NEEDED');
  });

test('a peer stays a member with a new secret', async () => {
  cluster.secretFile = writeSecret();
  const before = await prepare();
  cluster.secretFile = writeSecret();
  await expectSamePeer(await start('shop'), before);
});

test('a first secret ends the links to open peers, except in permissive mode', async () => {
  const before = await prepare();
  cluster.secretFile = writeSecret();
  const secure = await start('shop');
  await expectRefusal(secure);
  await secure.close();
  await expectSamePeer(await start('shop', { security: { mode: 'permissive' } }), before);
});

test('a removed secret is refused if it turns security off', async () => {
  cluster.secretFile = writeSecret();
  const before = await prepare();
  delete cluster.secretFile;
  await expect(start('shop')).rejects.toMatchObject({ hint: expect.stringContaining('security.mode') });
  const open = await start('shop', { security: { mode: 'off' } });
  await expectRefusal(open);
  await open.close();
  await expectSamePeer(await start('shop', { security: { mode: 'required' } }), before);
});
