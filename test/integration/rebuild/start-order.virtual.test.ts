import { afterEach, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { saveBackup } from '../restore/fixture.ts';

useVirtualTime();

const fixture = new PeerFixture({ gossip: { discovery: false, dialBackoffMs: [100, 500] } });
afterEach(() => fixture.close());

const NAMES = ['a', 'b', 'c'];
/** The delay between two starts. It is long enough for a handover. */
const START_DELAY_MS = 1_500;

type Cluster = Record<string, Peer>;

interface Start {
  readonly order?: string;
  readonly restoreFrom?: string;
  readonly getBuckets?: (name: string) => ConfigInput['buckets'];
}

/** Starts three empty peers, one after the other. Each lists all three, and has its name as its rack. */
async function startCluster({ order = 'abc', restoreFrom, getBuckets }: Start = {}): Promise<Cluster> {
  const ports = await findFreePorts(NAMES.length);
  const peers = ports.map((port) => `http://127.0.0.1:${port}`);
  const cluster: Cluster = {};
  for (const name of order) {
    const port = ports[NAMES.indexOf(name)];
    const buckets = { default: { policy: 'lww' }, ...getBuckets?.(name) } as const;
    const config = { port, peers, buckets, labels: { rack: name }, dataDir: fixture.createFolder() };
    cluster[name] = await fixture.open(name, config, { restoreFrom });
    await sleep(START_DELAY_MS);
  }
  return cluster;
}

const toSelectors = (racks: string): string[] => Array.from(racks, (rack) => `rack=${rack}`);

/** Writes a key to each bucket once its holders serve it, takes a backup, and stops the cluster. */
async function backUpAndStop({ c }: Cluster, holders: Record<string, string>): Promise<string> {
  for (const [bucket, racks] of Object.entries(holders)) {
    await waitForHolders(c, bucket, racks.length);
    await c.bucket(bucket).set('old', 1);
  }
  const file = await saveBackup(c, fixture.folder);
  await fixture.closePeers();
  return file;
}

async function expectToWork({ c }: Cluster, holders: Record<string, string>): Promise<void> {
  for (const [bucket, racks] of Object.entries(holders)) {
    await eventually(`${bucket} has a leader`, () => c.bucket(bucket).set('new', 1));
    await waitForHolders(c, bucket, racks.length);
    expect(await c.bucket(bucket).get('old', { consistency: 'linearizable' })).toBe(1);
  }
}

test.each(['abc', 'acb', 'bac', 'bca', 'cab', 'cba'])(
  'placed leader buckets elect a leader if the rebuilt peers start in the order %s',
  async (order) => {
    const holders = { single: 'c', pair: 'bc' };
    const lost = await startCluster();
    for (const [bucket, racks] of Object.entries(holders)) {
      await lost.c.createBucket(bucket, { policy: 'leader', on: toSelectors(racks) });
    }
    const restoreFrom = await backUpAndStop(lost, holders);
    await expectToWork(await startCluster({ order, restoreFrom }), holders);
  },
  120_000,
);

test.each([
  [1, 'abc'],
  [1, 'cba'],
  [3, 'abc'],
  [3, 'cba'],
])(
  'a bucket with %i voters that only one holder declares elects a leader (order %s)',
  async (voters, order) => {
    const buckets = { orders: { policy: 'leader', voters, on: toSelectors('abc') } } as const;
    const { c } = await startCluster({ order, getBuckets: (name) => (name === 'c' ? buckets : {}) });
    await waitForHolders(c, 'orders', NAMES.length);
    await eventually('the bucket has a leader', () => c.bucket('orders').set('key', 1));
    expect(await c.bucket('orders').get('key')).toBe(1);
  },
  120_000,
);

test('a bucket that is placed before its first election elects a leader among all holders', async () => {
  const buckets = { orders: { policy: 'leader', voters: 3 } } as const;
  const { c } = await startCluster({ getBuckets: (name) => (name === 'c' ? buckets : {}) });
  await c.updateBucket('orders', { on: toSelectors('abc') });
  await eventually('the bucket has a leader', () => c.bucket('orders').set('key', 1));
  expect(await c.bucket('orders').get('key')).toBe(1);
}, 120_000);

test.each([
  ['every config declares it', 'abc'],
  ['some configs declare it', 'bc'],
  ['no config declares it', ''],
])(
  'a config bucket that was placed later elects a leader after a rebuild, if %s',
  async (_name, declaring) => {
    const buckets = { orders: { policy: 'leader', voters: 3 } } as const;
    const holders = { orders: 'ac' };
    const lost = await startCluster({ getBuckets: () => buckets });
    await lost.c.updateBucket('orders', { on: toSelectors(holders.orders) });
    const restoreFrom = await backUpAndStop(lost, holders);
    const getBuckets = (name: string) => (declaring.includes(name) ? buckets : {});
    await expectToWork(await startCluster({ restoreFrom, getBuckets }), holders);
  },
  120_000,
);
