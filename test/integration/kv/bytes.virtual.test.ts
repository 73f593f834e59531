import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { call, connect, nextEvent } from '../../tools/socket-client.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

/** Contains every byte value, including string, line and record terminators. */
const BYTES = Uint8Array.from({ length: 1000 }, (_, i) => i * 7);

const fixture = new PeerFixture();
let cluster: Cluster;
let peer: TestPeer;
let neighbour: Peer;
beforeAll(async () => {
  cluster = new Cluster();
  const [port = 0] = await findFreePorts(1);
  peer = await cluster.start('one', { port, buckets: { carts: { policy: 'siblings' } } });
  neighbour = await fixture.openWith({
    cluster: TEST_CLUSTER,
    peers: [peer.url],
    buckets: { carts: { policy: 'siblings' } },
  });
});
afterAll(async () => {
  await fixture.close();
  await cluster.stop();
});

const plain = (value: unknown): number[] => [...(value as Uint8Array)];

test('binary values round-trip unchanged between the CLI, Socket.IO, HTTP and the library', async () => {
  const file = join(cluster.folder, 'photo');
  await writeFile(file, BYTES);
  const socket = await connect(peer.url);
  const headers = { 'content-type': 'application/octet-stream' };

  expect(await peer.cli('set', 'file', '--file', file)).toMatchObject({ code: 0, stdout: 'OK\n' });
  expect((await call(socket, 'set', 'event', BYTES)).ok).toBe(true);
  const pairs = [
    ['pair', BYTES],
    ['text', 'plain'],
  ];
  expect((await call(socket, 'setMany', pairs)).ok).toBe(true);
  expect((await call(socket, 'batch', [{ key: 'change', value: BYTES }])).ok).toBe(true);
  const put = await fetch(`${peer.url}/key/http`, { method: 'PUT', body: BYTES, headers });
  expect(await put.json()).toMatchObject({ success: true, key: 'http', bytes: 1000 });
  await neighbour.set('library', BYTES);
  await neighbour.set('none', new Uint8Array());

  const keys = ['change', 'event', 'file', 'http', 'library', 'pair'];
  for (const key of keys) {
    await eventually(`the neighbour has ${key}`, async () => (await neighbour.get(key)) !== undefined);
    await eventually(`the peer has ${key}`, async () => (await call(socket, 'get', key)).found);
    expect(plain(await neighbour.get(key))).toEqual([...BYTES]);
    expect((await call(socket, 'get', key)).value).toEqual(Buffer.from(BYTES));
    const got = await fetch(`${peer.url}/key/${key}`);
    expect(got.headers.get('content-type')).toBe('application/octet-stream');
    const body = new Uint8Array(await got.arrayBuffer());
    expect(plain(body)).toEqual([...BYTES]);
  }
  expect(await neighbour.get('none')).toHaveLength(0);
  await eventually('the peer has the empty value', async () => (await call(socket, 'get', 'none')).found);
  // Listings return the size of a binary value instead of its content.
  expect((await call(socket, 'entries', { prefix: 'h' })).value).toMatchObject([
    { key: 'http', bytes: 1000 },
  ]);
  const listing = await fetch(`${peer.url}/entries?prefix=n`);
  const listed = (await listing.json()) as object;
  expect(listed).toMatchObject({ entries: [{ key: 'none', bytes: 0 }] });

  const change = nextEvent(socket, 'change');
  await call(socket, 'watch');
  await call(socket, 'set', 'watched', BYTES);
  expect(await change).toMatchObject({ key: 'watched', value: Buffer.from(BYTES) });
  socket.disconnect();
});

test('binary values survive an export and an import', async () => {
  await neighbour.set('cart', BYTES, { bucket: 'carts' });
  await eventually('the peer has the cart', () => peer.value('get', 'cart', { bucket: 'carts' }));
  const file = join(cluster.folder, 'data.ndjson');
  const before = join(cluster.folder, 'before');
  const after = join(cluster.folder, 'after');
  await writeFile(before, Buffer.from([0xff, 0x0a]));
  expect(await peer.cli('set', 'short', '--file', before)).toMatchObject({ code: 0 });
  expect(await peer.cli('export', file)).toMatchObject({ code: 0 });
  expect(await readFile(file, 'utf8')).toContain('{"key":"short","base64":"/wo="}\n');
  expect(await peer.cli('delete', 'short')).toMatchObject({ code: 0 });
  expect(await peer.cli('import', file)).toMatchObject({ code: 0 });
  expect(await peer.cli('export', after, '--format', 'ndjson')).toMatchObject({ code: 0 });
  expect(await readFile(after, 'utf8')).toBe(await readFile(file, 'utf8'));
});
