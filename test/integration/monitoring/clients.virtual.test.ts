import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import type { ClientList } from '../../../src/contract/schemas/clients.ts';
import { connect } from '../../../src/client/connect-node.ts';
import { type Peer, RumeurError } from '../../../src/index.ts';
import { KvService } from '../../../src/services/kv/kv-service.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture(SECURE);
let one: Peer;
let two: Peer;

beforeAll(async () => {
  one = await fixture.open('one');
  two = await fixture.openInvited('two', one);
  await two.createBucket('sharded', { shards: 8, replicas: 1 });
});
afterEach(() => {
  jest.restoreAllMocks();
});
afterAll(() => fixture.close());

/** Asks the peer that the clients of these tests do not call. */
const listClients = (): Promise<ClientList> =>
  eventually('both peers respond', async () => {
    const headers = { authorization: `Bearer ${fixture.read(one, 'adminToken')}` };
    const response = await fetch(`${one.url}/clients`, { headers });
    const list = (await response.json()) as ClientList;
    expect(list.silentPeers).toEqual([]);
    return list;
  });

async function expectOneClear(prefix: string, expected: object): Promise<void> {
  const { clears } = await listClients();
  expect(clears.filter(({ range }) => range === `prefix "${prefix}"`)).toMatchObject([
    { peer: 'two', ...expected },
  ]);
}

test('lists the Socket.IO and HTTP callers of another peer', async () => {
  const { token } = await two.createToken('shop', { grants: ['read,write *:*'] });
  const db = fixture.track(await connect(two.url, { token }));
  const headers = { authorization: `Bearer ${token}` };
  const value = 'x'.repeat(10_000);
  await db.set('a', value);
  await db.entry('a');
  const written = await fetch(`${two.url}/key/a`, { method: 'PUT', headers, body: JSON.stringify(value) });
  await written.text();
  const read = await fetch(`${two.url}/key/a`, { headers });
  await read.text();
  const { clients } = await listClients();
  for (const transport of ['socket.io', 'http']) {
    const row = clients.find(
      (client) => client.token === 'shop' && client.transport === transport && client.writes > 0,
    );
    expect(row).toMatchObject({ peer: 'two', address: '127.0.0.1', writes: 1, lastOperation: 'entry' });
    expect(row?.bytesIn).toBeGreaterThan(value.length);
    expect(row?.bytesOut).toBeGreaterThan(value.length);
  }
});

test('reports a clear of local and forwarded shards once, and no dry run', async () => {
  const { token } = await two.createToken('cleaner', { grants: ['read,write *:*'] });
  const db = fixture.track(await connect(two.url, { token }));
  const bucket = db.bucket('sharded');
  await Promise.all(Array.from({ length: 40 }, (_, i) => bucket.set(`user:${i}`, i)));
  await bucket.clear({ prefix: 'user:', dryRun: true });
  await bucket.clear({ prefix: 'user:' });
  await expectOneClear('user:', { token: 'cleaner', bucket: 'sharded', count: 40, outcome: 'ok' });
});

test.each([
  { bucket: 'default', prefix: 'plain', code: 'DISK_FULL', count: 1000, outcome: 'DISK_FULL' },
  { bucket: 'sharded', prefix: 'full', code: 'DISK_FULL', count: 1000, outcome: 'DISK_FULL' },
  { bucket: 'sharded', prefix: 'moved', code: 'BUCKET_UNAVAILABLE', count: 1001, outcome: 'ok' },
] as const)(
  'counts a clear of $bucket that meets $code halfway',
  async ({ bucket, prefix, code, count, outcome }) => {
    const rows = Array.from({ length: 1000 }, (_, i) => [`${prefix}{tag}${i}`, i] as const);
    const lastKey = `${prefix}{tag}last`;
    await two.setMany(rows, { bucket });
    await two.set(lastKey, 1, { bucket });
    const write = Reflect.get(KvService.prototype, 'write');
    const spy = jest.spyOn(KvService.prototype, 'write');
    spy.mockImplementation(function (this: KvService, name, ops, options) {
      if (ops[0]?.key !== lastKey) return write.call(this, name, ops, options);
      spy.mockRestore();
      return Promise.reject(new RumeurError(code, 'injected'));
    });
    await Promise.allSettled([two.clear({ bucket, prefix })]);
    await expectOneClear(prefix, { transport: 'embedded', count, outcome });
  },
);

test('an open peer logs a clear over HTTP, and the command prints it with a stream and a silent peer', async () => {
  const cluster = new Cluster();
  fixture.track({ close: () => cluster.stop() });
  const peer = await cluster.start('open', { port: 0, peers: ['http://127.0.0.1:1'] });
  await peer.value('set', 'user:1', 1);
  await fetch(`${peer.url}/keys?prefix=user:`, { method: 'DELETE' });
  const stream = await fetch(`${peer.url}/topics/news`);
  const { stdout, stderr } = await cli(['--url', peer.url, 'clients']);
  await stream.body?.cancel();
  expect(stdout).toMatch(/127\.0\.0\.1:\d+ +http stream /);
  expect(stdout).toMatch(/^open +- +127\.0\.0\.1 +http .* default +prefix "user:" +1$/m);
  expect(stderr).toContain('127.0.0.1:1 did not respond');
  const line = await eventually('the clear is logged', () => /.*keys-cleared.*\n/.exec(peer.log)?.[0] ?? '');
  expect(JSON.parse(line)).toMatchObject({ address: '127.0.0.1', transport: 'http', count: 1 });
});
