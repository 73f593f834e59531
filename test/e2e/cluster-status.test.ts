import { afterAll, afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { WebSocketServer } from 'ws';
import { runHealthChecks } from '../../console/network/health-checks.js';
import { type ConfigInput, Peer } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';
import { cli, Cluster } from '../tools/peer-process.js';
import { RawPeer } from '../tools/raw-peer.js';
import { SmallDisk } from '../tools/small-disk.js';

const peers: Peer[] = [];
afterEach(() => Promise.all(peers.splice(0).map((peer) => peer.close())));

/** Linked to these, and to no others. */
async function open(
  name: string,
  to: Peer[] = [],
  config: Partial<ConfigInput> = {},
  clock = Date.now,
): Promise<Peer> {
  const peer = await Peer.open(
    {
      name,
      port: 0,
      storage: 'memory',
      log: { level: 'fatal' },
      gossip: { discovery: false },
      peers: to.map(({ url }) => url),
      ...config,
    },
    { clock },
  );
  peers.push(peer);
  await eventually(
    'it is linked',
    async () =>
      (
        await Promise.all(to.map(async (other) => (await other.getPeers()).some(({ id }) => id === peer.id)))
      ).every(Boolean) && (await peer.getPeers()).every(({ state }) => state === 'connected'),
  );
  return peer;
}

const says = (peer: Peer, sentence: RegExp): Promise<boolean> =>
  eventually('the headline', async () => {
    expect(runHealthChecks(await peer.clusterStatus())[0].sentence).toMatch(sentence);
    return true;
  });

test('one end of a chain tells of all, and of a write from before anybody looked', async () => {
  const a = await open('a');
  const b = await open('b', [a]);
  const c = await open('c', [b]);
  const { version } = await c.set('Ville', 'Lyon');
  await eventually('it has come', () => a.get('Ville'));
  expect(await a.trace(version)).toMatchObject({
    key: 'Ville',
    by: c.id,
    arrivals: [
      { peer: c.id, via: 'written', hops: 0, ms: 0 },
      { peer: b.id, from: c.id, hops: 1 },
      { peer: a.id, from: b.id, hops: 2 },
    ],
  });
  expect((await cli(['--url', a.url, 'status', '--cluster'])).stdout).toMatch(
    /^All 3 peers hold the same data\n[^]*\nb +\S+ +in sync +a c\n/,
  );
  expect((await cli(['--url', a.url, 'trace', 'Ville'])).stdout).toMatch(/\na +\d+ ms +\w+ +b +2\n/);
  expect(
    await eventually('it is timed', async () => (await a.recentMetrics()).convergenceLatency),
  ).toMatchObject({
    count: 1,
  });
  await expect(a.trace('Ville')).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('a wrong clock and another policy are named, and so is who has ended', async () => {
  const a = await open('a');
  const b = await open('b', [a]);
  await open('c', [a], {}, () => Date.now() + 300_000);
  await says(b, /^The clock of c is 5 min ahead$/);
  const d = await open('d', [a], { buckets: { default: { policy: 'fww' } } });
  await says(b, /^d has another policy for the bucket default$/);
  await a.addPeer(d.url);
  await eventually('it is remembered', async () =>
    (await a.getPeers()).some(({ id, discoveredVia }) => id === d.id && discoveredVia === 'added'),
  );
  await d.close();
  await says(a, /^d is down, for/);
  await says(b, /^d is out of reach, for/);
});

const disk = SmallDisk.mount(8);
afterAll(() => disk?.unmount());

(disk ? test : test.skip)('a peer whose disk is full has no links, and is heard all the same', async () => {
  const a = await open('a');
  const b = await open('b', [a], { storage: 'disk', dataDir: `${disk?.path}/b` });
  disk?.fill(0);
  await expect(b.set('large', 'x'.repeat(500_000))).rejects.toMatchObject({ code: 'DISK_FULL' });
  await says(a, /^The disk of b is full$/);
});

test('a thousand callers share a round, and what is no report is silence', async () => {
  const a = await open('a');
  const raw = await RawPeer.join(a.url);
  await eventually('it is linked', async () => (await a.getPeers()).length === 1);
  const statuses = Promise.all(Array.from({ length: 1_000 }, () => a.clusterStatus()));
  const { sender: to, round } = await raw.hears('statusRequest');
  for (const text of ['', 'null', '{"id":1}', '['.repeat(100_000)])
    raw.send({ type: 'statusResponse', to, round, text });
  const [clusterStatus, ...others] = new Set(await statuses);
  expect(others).toEqual([]);
  expect(clusterStatus?.peers.filter(({ status }) => !status)).toMatchObject([{ id: raw.id }]);
  raw.destroy();
});

test('whatever answers at the address of a peer ends nobody who dials or asks it', async () => {
  const server = createServer((_request, response) => response.write('['.repeat(2 ** 21))).listen(
    0,
    '127.0.0.1',
  );
  let dials = 0;
  new WebSocketServer({ server }).on('connection', (socket) => {
    dials++;
    socket.send('0{"sid":"a","upgrades":[],"pingInterval":9000,"pingTimeout":9000}');
    socket.on('message', () => socket.send('44{"message":{"toString":1}}'));
  });
  await once(server, 'listening');
  const cluster = new Cluster();
  try {
    const peer = await cluster.start('peer', { port: 0, peers: [(server.address() as AddressInfo).port] });
    await eventually('it dials again', () => dials > 1);
    expect(await peer.value('clusterStatus')).toMatchObject({
      peers: [{ status: null, lastError: expect.any(String) }, { name: 'peer' }],
    });
  } finally {
    await cluster.stop();
    server.close().closeAllConnections();
  }
});

test('who is linked to somebody and says nothing is counted, also where nobody has heard of it', async () => {
  const a = await open('a');
  const raw = await RawPeer.join((await open('b', [a])).url);
  await says(a, /is out of reach/);
  raw.destroy();
});

test('status --cluster rejects --bucket', async () => {
  expect(await cli(['--url', '1', 'status', '--cluster', '--bucket', 'orders'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('does not take --bucket'),
  });
});
