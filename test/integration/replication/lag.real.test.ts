/** The peer under test is embedded in this process, which blocks while a command writes at another peer. */
import { execFileSync } from 'node:child_process';
import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput } from '../../../src/config/config.ts';
import type { Peer } from '../../../src/node/peer.ts';
import { listSpeedProblems } from '../../../src/reporting/health/speed-checks.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { CLI, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';

// A test starts up to five processes.
jest.setTimeout(120_000);

const fixture = new PeerFixture({ cluster: TEST_CLUSTER });
afterEach(() => fixture.close());

const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function openPair(config: Partial<ConfigInput> = {}): Promise<{ db: Peer; other: TestPeer }> {
  const cluster = new Cluster();
  fixture.track({ close: () => cluster.stop() });
  const other = await cluster.start('other', { port: 0, ...config });
  const db = await fixture.open('app', { ...config, peers: [other.url] });
  await db.whenSynced();
  await db.set('cart', 'old', { acks: 'visible' });
  return { db, other };
}

/** Blocks this process until the other peer has confirmed a visible write, which takes at least a second. */
function missWrite({ url }: TestPeer, value = 'new'): void {
  execFileSync(NODE, [CLI, '--url', url, 'set', 'cart', value, '--acks', 'visible']);
}

test('each kind of read sees a write that was confirmed during a block', async () => {
  const { db, other } = await openPair();
  const reads: (() => Promise<unknown>)[] = [
    () => db.get('cart'),
    async () => (await db.getMany(['cart']))[0],
    async () => {
      for await (const { value } of db.entries({ prefix: 'cart' })) return value;
      return undefined;
    },
    async () => (await db.snapshot()).get('cart'),
  ];
  for (const [i, read] of reads.entries()) {
    missWrite(other, `new${i}`);
    expect(await read()).toBe(`new${i}`);
  }
});

test('the calls of a key keep their order, and other calls do not wait', async () => {
  const { db, other } = await openPair();
  missWrite(other);
  const outdated = db.get('cart', { consistency: 'stale' });
  const calls = [
    db.get('cart'),
    db.set('cart', 'last'),
    db.get('cart', { consistency: 'stale' }),
    db.get('cart'),
  ];
  expect(await outdated).toBe('old');
  expect(await Promise.all(calls)).toEqual(['new', expect.anything(), 'last', 'last']);
});

test('a client reads a write that was confirmed while its peer was stopped', async () => {
  const { db, other } = await openPair();
  const client = fixture.track(await connect(other.url));
  await client.get('cart');
  process.kill(other.pid as number, 'SIGSTOP');
  await db.set('cart', 'new', { acks: 'visible' });
  const read = client.get('cart');
  await new Promise(setImmediate);
  process.kill(other.pid as number, 'SIGCONT');
  expect(await read).toBe('new');
});

test('a read waits for new links after a stall that has closed them', async () => {
  const { db, other } = await openPair({ gossip: { pingMs: 500, pingTimeoutMs: 2_000 } });
  block(3_500);
  missWrite(other);
  expect(await db.get('cart')).toBe('new');
});

test('a visible write waits for new links after a stall that has closed them', async () => {
  const { db, other } = await openPair({ gossip: { pingMs: 500, pingTimeoutMs: 2_000 } });
  await other.get('cart');
  const inFlight = db.set('before', 1, { acks: 'visible' }).then(() => other.get('before'));
  block(4_500);
  await db.set('after', 1, { acks: 'visible' });
  expect(await other.get('after')).toBe(1);
  expect(await inFlight).toBe(1);
});

test('a read also waits for a neighbour that has to dial this peer', async () => {
  const gossip = { pingMs: 500, pingTimeoutMs: 2_000, discovery: false };
  const db = await fixture.open('app', { gossip });
  const cluster = new Cluster();
  fixture.track({ close: () => cluster.stop() });
  const other = await cluster.start('other', {
    port: 0,
    temporary: true,
    storage: 'memory',
    peers: [db.url],
    gossip,
  });
  await other.connected(1);
  block(3_500);
  missWrite(other);
  expect(await db.get('cart')).toBe('new');
});

test('clear deletes a key that was confirmed during a block', async () => {
  const { db, other } = await openPair();
  await db.delete('cart', { acks: 'visible' });
  missWrite(other);
  expect(await db.clear({ prefix: 'cart' })).toBe(1);
});

test.each(['SIGSTOP', 'SIGKILL'] as const)(
  'after %s of its only neighbour, a peer handles what it has received, and answers',
  async (signal) => {
    const { db, other } = await openPair();
    missWrite(other);
    process.kill(other.pid as number, signal);
    const read = db.get('cart');
    await db.set('other', 1);
    expect(await read).toBe('new');
    await other.kill();
  },
);

test('a view is stale from a stall until it has the missed write', async () => {
  const { db, other } = await openPair();
  const view = db.view({ prefix: 'cart' });
  await view.ready;
  const describe = (): string => `${view.getSnapshot().status} ${view.get('cart') as string}`;
  const states = new Set<string>();
  view.subscribe(() => states.add(describe()));
  missWrite(other);
  states.add(describe());
  await eventually('the view is live again', () => states.has('live new'));
  expect(states).toContain('stale old');
  expect(states).not.toContain('live old');
});

test('the status counts the reads that wait, and the health checks name the peer', async () => {
  const { db, other } = await openPair();
  const before = (await db.status()).counters['laggedReads'] ?? NaN;
  missWrite(other);
  await Promise.all([db.get('cart'), db.get('other')]);
  expect((await db.status()).counters['laggedReads']).toBe(before + 2);
  const problems = listSpeedProblems(await db.clusterStatus());
  expect(problems).toContainEqual(expect.objectContaining({ code: 'PEER_STALLED', peer: 'app' }));
});

test('once the writer awaits the peer again, reads no longer wait', async () => {
  const { db, other } = await openPair();
  missWrite(other);
  await eventually('a hundred reads do not wait', async () => {
    const before = (await db.status()).counters['laggedReads'];
    for (let i = 0; i < 100; i++) await db.get('cart');
    return (await db.status()).counters['laggedReads'] === before;
  });
});
