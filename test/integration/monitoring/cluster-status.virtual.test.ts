import { afterAll, afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { WebSocketServer } from 'ws';
import { checkHealthIgnoringLoad } from '../../tools/health-findings.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { SmallDisk } from '../../tools/small-disk.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

/** Opens a peer with discovery disabled, and connects it to the peers in `to`. */
async function open(
  name: string,
  to: Peer[] = [],
  config: Partial<ConfigInput> = {},
  clock = Date.now,
): Promise<Peer> {
  const peer = await fixture.openWith(
    {
      cluster: TEST_CLUSTER,
      name,
      storage: 'memory',
      log: { level: 'fatal' },
      gossip: { discovery: false },
      peers: to.map(({ url }) => url),
      ...config,
    },
    { clock },
  );
  await eventually('the peer is linked', async () => {
    for (const seed of to) {
      const neighbours = await seed.getPeers();
      if (!neighbours.some(({ id }) => id === peer.id)) return false;
    }
    const links = await peer.getPeers();
    return links.every(({ state }) => state === 'connected');
  });
  return peer;
}

const expectHeadline = (peer: Peer, sentence: RegExp): Promise<boolean> =>
  eventually('the headline matches', async () => {
    const [headline] = checkHealthIgnoringLoad(await peer.clusterStatus());
    expect(headline.sentence).toMatch(sentence);
    return true;
  });

test('the peer at one end of a chain reports on all peers, and traces an earlier write across the chain', async () => {
  const a = await open('a');
  const b = await open('b', [a]);
  const c = await open('c', [b]);
  const { version } = await c.set('city', 'Lyon');
  await eventually('the write has arrived', () => a.get('city'));
  expect(await a.trace(version)).toMatchObject({
    key: 'city',
    by: c.id,
    arrivals: [
      { peer: c.id, via: 'written', hops: 0, ms: 0 },
      { peer: b.id, from: c.id, hops: 1 },
      { peer: a.id, from: b.id, hops: 2 },
    ],
  });
  await expectHeadline(a, /^All 3 peers hold the same data$/);
  await eventually(
    'the command prints the same',
    async () => {
      const status = await cli(['--url', a.url, 'status', '--cluster']);
      // The headline comes first. The row of b lists its neighbours, a and c.
      expect(status.stdout).toMatch(/^All 3 peers hold the same data\n[^]*\nb +\S+ +in sync +a c\n/);
      return true;
    },
    { everyMs: 1_000, withinMs: 40_000 },
  );
  const trace = await cli(['--url', a.url, 'trace', 'city']);
  // The row of a shows that the write came from b, after two hops.
  expect(trace.stdout).toMatch(/\na +\d+ ms +\w+ +b +2\n/);
  const latency = await eventually(
    'the convergence latency is measured',
    async () => (await a.recentMetrics()).convergenceLatency,
  );
  expect(latency).toMatchObject({
    count: 1,
  });
  await expect(a.trace('city')).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
}, 90_000);

test('reports a wrong clock, a mismatched policy and a stopped peer', async () => {
  const a = await open('a');
  const b = await open('b', [a]);
  await open('c', [a], {}, () => Date.now() + 300_000);
  await expectHeadline(b, /^The clock of c is 5 min ahead$/);
  const d = await open('d', [a], {
    storage: 'disk',
    dataDir: fixture.createFolder(),
    buckets: { default: { policy: 'fww' } },
  });
  await expectHeadline(b, /^d has a different policy for the bucket default$/);
  await a.addPeer(d.url);
  await eventually('the address is stored', async () =>
    (await a.getPeers()).some(({ id, discoveredVia }) => id === d.id && discoveredVia === 'added'),
  );
  await d.close();
  await expectHeadline(a, /^d is down, for/);
  await expectHeadline(b, /^d is unreachable, for/);
  const { stdout } = await cli(['--url', a.url, 'status', '--cluster']);
  expect(stdout).toMatch(/--url\s+\S+\s+addPeer/);
});

const disk = SmallDisk.canMount() ? SmallDisk.mount(8) : undefined;
afterAll(() => disk?.unmount());

const testWithDisk = disk ? test : test.skip;
testWithDisk('reports a peer whose disk is full, even though that peer has closed its links', async () => {
  const a = await open('a');
  const b = await open('b', [a], { storage: 'disk', dataDir: `${disk?.path}/b` });
  // A peer remembers a disconnected neighbour only if it has received that neighbour's member record.
  await eventually('b is a member', async () => {
    const { placement } = await a.showBucket('default');
    const holders = placement.flatMap((shard) => shard.holders);
    return holders.some(({ name }) => name === 'b');
  });
  disk?.fill(0);
  await expect(b.set('large', 'x'.repeat(500_000))).rejects.toMatchObject({ code: 'DISK_FULL' });
  await expectHeadline(a, /^The disk of b is full$/);
});

test('1,000 concurrent callers share one status request, and an invalid response is treated as no response', async () => {
  const a = await open('a');
  const raw = await RawPeer.join(a.url);
  await eventually('the peer is linked', async () => (await a.getPeers()).length === 1);
  const statuses = Promise.all(Array.from({ length: 1_000 }, () => a.clusterStatus()));
  const { sender: to, round } = await raw.waitFor('statusRequest');
  for (const text of ['', 'null', '{"id":1}', '['.repeat(100_000)]) {
    raw.send({ type: 'statusResponse', to, round, text });
  }
  const distinctResults = new Set(await statuses);
  expect(distinctResults.size).toBe(1);
  const [clusterStatus] = distinctResults;
  expect(clusterStatus?.peers.filter(({ status }) => !status)).toMatchObject([{ id: raw.id }]);
  raw.destroy();
});

test('a peer survives malformed responses from an address that it dials or probes', async () => {
  const oversizedBody = '['.repeat(2 ** 21);
  const server = createServer((_request, response) => response.write(oversizedBody));
  server.listen(0, '127.0.0.1');
  let dials = 0;
  new WebSocketServer({ server }).on('connection', (socket) => {
    dials++;
    // Complete the Engine.IO handshake, then send a Socket.IO connect error whose message is not a string.
    socket.send('0{"sid":"a","upgrades":[],"pingInterval":9000,"pingTimeout":9000}');
    socket.on('message', () => socket.send('44{"message":{"toString":1}}'));
  });
  await once(server, 'listening');
  const cluster = new Cluster();
  try {
    const peer = await cluster.start('peer', { port: 0, peers: [(server.address() as AddressInfo).port] });
    await eventually('the peer has dialled again', () => dials > 1);
    expect(await peer.value('clusterStatus')).toMatchObject({
      peers: [{ status: null, lastError: expect.any(String) }, { name: 'peer' }],
    });
  } finally {
    await cluster.stop();
    server.close().closeAllConnections();
  }
});

test('reports an unresponsive peer that is two hops away', async () => {
  const a = await open('a');
  const b = await open('b', [a]);
  const raw = await RawPeer.join(b.url);
  await expectHeadline(a, /is unreachable/);
  raw.destroy();
});

test('status --cluster rejects --bucket', async () => {
  expect(await cli(['--url', '1', 'status', '--cluster', '--bucket', 'orders'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('does not take --bucket'),
  });
});
