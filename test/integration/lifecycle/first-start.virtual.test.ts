/** What a peer answers between its start and its first catch-up. */
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect-node.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture(buildFastDefaults());
afterEach(() => fixture.close());

const CATCHING_UP = { code: 'CATCHING_UP' };
const probe = async (peer: Peer): Promise<number> => (await fetch(`${peer.url}/readyz`)).status;

/** Opens a peer for which the bounded wait for other peers is already over. */
async function openAndSkipWait(name: string, config: Partial<ConfigInput>): Promise<Peer> {
  let offsetMs = 0;
  const peer = await fixture.open(name, config, { clock: () => Date.now() + offsetMs });
  offsetMs = 11_000;
  return peer;
}

async function openSeed(config: Partial<ConfigInput> = {}): Promise<Peer> {
  const [port = 0] = await findFreePorts(1);
  const seed = await fixture.open('seed', { port, ...config });
  await seed.createBucket('flags', { shards: 2 });
  await seed.createBucket('locks', { policy: 'leader', voters: 1 });
  for (const bucket of ['default', 'flags']) await seed.set('flag', true, { bucket });
  return seed;
}

describe.each<[string, Partial<ConfigInput>]>([
  ['a permanent peer', {}],
  ['a temporary peer', { temporary: true, storage: 'memory' }],
])('%s', (_name, config) => {
  test('gives right answers directly after it opens', async () => {
    const seed = await openSeed();
    const peer = fixture.track(await fixture.open('new', { ...config, peers: [seed.url] }));
    const view = peer.view();
    await Promise.all([
      expect(view.ready.then(() => view.get('flag'))).resolves.toBe(true),
      expect(peer.changes({ since: 'start' }).next()).resolves.toMatchObject({ value: { key: 'flag' } }),
      expect(peer.session().get('flag')).resolves.toBe(true),
      expect(peer.get('flag', { bucket: 'flags' })).resolves.toBe(true),
      expect(peer.locks.request('job', () => 1)).resolves.toBe(1),
      expect(peer.createBucket('flags')).rejects.toMatchObject({ code: 'EXISTS' }),
    ]);
  });

  test('claims nothing until its seed runs, whatever it has written', async () => {
    const seed = await openSeed();
    await seed.close();
    const peer = fixture.track(await openAndSkipWait('new', { ...config, peers: [seed.url] }));
    await peer.set('own', 1);
    const client = fixture.track(await connect(peer.url, { cache: [{ prefix: '' }] }));
    expect(await client.get('own')).toBe(1);
    const views = [peer, client].flatMap((db) => [db.view(), db.view({ bucket: 'flags' })]);
    await Promise.all([
      expect(peer.whenReady({ timeoutMs: 100 })).rejects.toMatchObject({ code: 'TIMEOUT' }),
      expect(peer.get('flag', { bucket: 'flags' })).rejects.toMatchObject(CATCHING_UP),
      expect(peer.createBucket('flags')).rejects.toMatchObject(CATCHING_UP),
    ]);
    expect(await probe(peer)).toBe(503);
    expect((await cli(['--url', peer.url, 'export', '-'])).stderr).toContain('may lack');
    for (const view of views) expect(view.getSnapshot().status).toBe('loading');

    await fixture.open('seed', { port: seed.port });
    const flags = await Promise.all(views.map((view) => view.ready.then(() => view.get('flag'))));
    expect(flags).toEqual([true, true, true, true]);
    await expect(peer.get('k', { bucket: 'typo' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
  });
});

test('a peer whose seed is temporary waits for the data', async () => {
  const seed = await openSeed();
  const temporary = fixture.track(await fixture.openWith({ temporary: true, peers: [seed.url] }));
  await temporary.whenReady();
  const proxy = fixture.track(await Proxy.to(temporary.port));
  proxy.delayMs = 100;
  const peer = await fixture.open('new', { peers: [proxy.port] });
  await peer.whenReady();
  expect(await peer.get('flag')).toBe(true);
});

test('an empty peer that was ready alone catches up after addPeer', async () => {
  const seed = await openSeed();
  const peer = await fixture.open('new');
  await peer.whenReady();
  await peer.addPeer(seed.url);
  await peer.whenReady();
  expect(await peer.get('flag')).toBe(true);
});

test('an open view becomes stale while its peer waits for a first seed', async () => {
  const peer = await fixture.open('new');
  const view = peer.view();
  await view.ready;
  const url = `127.0.0.1:${String(await findFreePorts(1))}`;
  await peer.addPeer(url);
  await peer.set('own', 1);
  await eventually('the view is stale', () => view.getSnapshot().status === 'stale');
  await peer.removePeer(url);
  await eventually('the view has the write', () => view.get('own') === 1);
});

test('half a transfer does not make a peer ready, also after a restart', async () => {
  const [port = 0] = await findFreePorts(1);
  const proxy = fixture.track(await Proxy.to(port));
  const seed = await fixture.open('seed', { port, advertise: `127.0.0.1:${proxy.port}` });
  for (let i = 0; i < 50; i++) await seed.set(`k${i}`, randomBytes(100_000));
  proxy.bytesPerSecond = 500_000;
  const peer = await fixture.open('new', { peers: [proxy.port] });
  await eventually('the newest value has arrived', () => peer.has('k49', { consistency: 'stale' }));
  expect(await peer.has('k0', { consistency: 'stale' })).toBe(false);
  await peer.close();
  await seed.close();
  expect(await probe(await openAndSkipWait('new', { peers: [proxy.port] }))).toBe(503);
});

test('a peer that has caught up once is ready without its seed, although nothing has asked it before', async () => {
  const seed = await openSeed();
  const peer = await fixture.open('new', { peers: [seed.url] });
  await eventually('the peer has the flag', () => peer.has('flag'));
  await eventually('the marker is gone', () => !existsSync(join(fixture.folder, 'new', 'new-peer')));
  await fixture.closePeers();
  expect(await probe(await openAndSkipWait('new', { peers: [seed.url] }))).toBe(200);
});

test('a restarted peer shows its stored entries as stale until it has caught up', async () => {
  const seed = await openSeed();
  const first = await fixture.open('site', { peers: [seed.url] });
  await first.whenReady();
  await eventually('the marker is gone', () => !existsSync(join(fixture.folder, 'site', 'new-peer')));
  await eventually('the site holds the shards', async () => {
    const { buckets, inSync } = await first.status();
    return inSync && buckets['flags']?.keys === 1;
  });
  await first.close();
  for (const bucket of ['default', 'flags']) await seed.set('flag', false, { bucket });
  await seed.close();
  // The clock stands still, so the bounded wait for the seed does not end.
  const now = Date.now();
  const peer = await fixture.open('site', { peers: [seed.url] }, { clock: () => now });
  const client = fixture.track(await connect(peer.url));
  const views = [peer, client].flatMap((db) => [db.view(), db.view({ bucket: 'flags' })]);
  await eventually('the views are stale', () => views.every((view) => view.getSnapshot().status === 'stale'));
  await Promise.all(views.map((view) => view.ready));
  for (const view of views) expect(view.get('flag')).toBe(true);
  for (const bucket of ['default', 'flags']) await peer.set('own', 1, { bucket });
  await eventually('the views have the write', () => views.every((view) => view.get('own') === 1));
  for (const view of views) expect(view.getSnapshot().status).toBe('stale');

  await fixture.open('seed', { port: seed.port });
  await eventually('the views are live', () => views.every((view) => view.getSnapshot().status === 'live'));
  for (const view of views) expect(view.get('flag')).toBe(false);
});

test('a formerly lone peer with data does not depend on its first seed', async () => {
  const lone = await fixture.open('lone');
  await lone.set('k', 1);
  await lone.close();
  expect(await probe(await openAndSkipWait('lone', { peers: await findFreePorts(1) }))).toBe(200);
});

test('a token that has not arrived yet is retried', async () => {
  const secretFile = fixture.write('secret', randomBytes(32).toString('base64'));
  chmodSync(secretFile, 0o600);
  const cluster = { secretFile };
  const seed = await openSeed({ cluster });
  const { token } = await seed.createToken('app', { grants: ['read *:*'] });
  await seed.close();
  const peer = await fixture.open('new', { cluster, peers: [seed.url] });
  await expect(connect(peer.url, { token, waitForReady: false })).rejects.toMatchObject(CATCHING_UP);
  const connecting = connect(peer.url, { token });
  await fixture.open('seed', { cluster, port: seed.port });
  fixture.track(await connecting);
  await peer.whenReady();
  await expect(connect(peer.url, { token: 'wrong' })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
});
