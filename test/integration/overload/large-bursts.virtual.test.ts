/** Bursts that fill a link between two peers. */
import { readFileSync } from 'node:fs';
import { afterEach, expect, jest, test } from '@jest/globals';
import { getKeyFilePaths } from '../../../src/security/key-files.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { SECURE } from '../../tools/peer-fixture.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { AdapterFixture, MODES } from '../adapters/socket-io/fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const timeoutMs = 60_000;
jest.setTimeout(timeoutMs);
const fixture = new AdapterFixture();
afterEach(() => fixture.close());

const repeatAtOnce = <T>(length: number, start: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, index) => start(index)));

/** Connects with the admin token, unless the caller passes another. */
function connectTo({ url, dataDir }: TestPeer, token?: string) {
  const { adminToken, certificate } = getKeyFilePaths(dataDir);
  token ??= readFileSync(adminToken, 'utf8').trim();
  return fixture.connect(url, { token, tls: { ca: readFileSync(certificate) }, timeoutMs });
}

test.each(MODES)(
  '%s: a Socket.IO burst beyond the window of a link arrives complete and in order',
  async (mode) => {
    const [a, b] = await fixture.startServers(await fixture.openDatabases(mode));
    const received: unknown[] = [];
    b.io.on('part', (n: number, text: string) => received.push([n, text.length]));
    const lengths = Array<number>(60).fill(100_000);
    lengths[30] = 2 ** 21;
    const sent = [...lengths.entries()];
    for (const [n, length] of sent) a.io.serverSideEmit('part', n, 'x'.repeat(length));
    await eventually('all parts arrive', () => received.length === sent.length || b.errors.length > 0);
    expect(b.errors).toEqual([]);
    expect(received).toEqual(sent);
  },
);

test('large writes of many clients with one token wait for room in the forwarding peer', async () => {
  const cluster = new Cluster();
  fixture.defer(() => cluster.stop());
  const holderPeer = await cluster.start('holder', { ...SECURE, port: 0, labels: { site: 'a' } });
  const frontPeer = await cluster.start('front', { ...SECURE, port: 0 });
  const holder = await connectTo(holderPeer);
  const front = await connectTo(frontPeer);
  const { invitation } = await holder.invite();
  await front.join(invitation);
  await holder.createBucket('pages', { on: ['site=a'], shards: 2, replicas: 1 });
  const write = (index: number) => front.set(`key${index}`, 1, { bucket: 'pages' });
  await eventuallyPasses('the shards accept writes', () => repeatAtOnce(8, write));
  const { token } = await front.createToken('app', { grants: ['read,write *:*'] });
  const clients = await repeatAtOnce(8, () => connectTo(frontPeer, token));
  const page = 'x'.repeat(500_000);
  const bursts = clients.map((db) =>
    repeatAtOnce(8, (index) => db.set(`key${index}`, page, { bucket: 'pages' })),
  );
  await expect(Promise.all(bursts)).resolves.toHaveLength(8);
});
