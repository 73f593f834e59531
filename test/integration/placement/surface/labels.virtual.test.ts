import { afterEach, expect, test } from '@jest/globals';
import { formatStatus } from '../../../../cli/commands/status.ts';
import { countHolders, listOwnBuckets } from '../../../../src/reporting/health/bucket-checks.ts';
import { checkHealthIgnoringLoad } from '../../../tools/health-findings.ts';
import type { ConfigInput, Peer } from '../../../../src/index.ts';
import { TEST_CLUSTER } from '../../../tools/cluster-name.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitFor } from './run-cli.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

function open(name: string, config: Partial<ConfigInput>): Promise<Peer> {
  const dataDir = fixture.createFolder();
  return fixture.openWith({ name, dataDir, cluster: TEST_CLUSTER, ...config });
}

const waitForWarnings = (peer: Peer, ...expected: string[]): Promise<unknown> =>
  waitFor(`the warnings [${expected.join()}]`, async () => {
    const { bucketWarnings = [] } = await peer.status();
    expect(bucketWarnings.map(({ bucket, code }) => `${bucket} ${code}`).sort()).toEqual(expected);
  });

test('peers that hold different buckets are in sync, and each reports all placed buckets', async () => {
  const hq = await open('hq', { labels: { role: 'hq' }, buckets: { 'orders-nice': {} } });
  const lyon = await open('lyon', { peers: [hq.url], labels: { shop: 'lyon' } });
  const nice = await open('nice', { peers: [hq.url], buckets: { 'orders-nice': {} } });
  await hq.createBucket('orders-lyon', { on: ['shop=lyon', 'role=hq'] });
  await hq.bucket('orders-lyon').set('o1', 'paid');
  await nice.bucket('orders-nice').set('o2', 'paid');
  await waitFor('all peers are in sync', async () => {
    for (const peer of [hq, lyon, nice]) expect((await peer.status()).inSync).toBe(true);
    const cluster = await nice.clusterStatus();
    expect(checkHealthIgnoringLoad(cluster).map(({ state }) => state)).toEqual(['sync']);
    expect(listOwnBuckets(cluster).get('orders-lyon')?.keys).toBe(1);
    expect(countHolders(cluster, 'orders-lyon')).toBe(2);
  });
  expect(formatStatus(await nice.status())).toMatch(/^orders-lyon .*held by other peers$/m);
  expect((await lyon.status()).labels).toEqual({ shop: 'lyon' });

  await Promise.all([hq.close(), lyon.close()]);
  await waitForWarnings(nice, 'orders-lyon unavailable');
  const metrics = await fetch(`${nice.url}/metrics`);
  expect(await metrics.text()).toContain('writable{bucket="orders-lyon"} 0');
}, 90_000);

test('holders that only a non-holder connects are not in sync, and say why', async () => {
  const gossip = { discovery: false };
  const hq = await open('hq', { gossip, labels: { role: 'hq' } });
  const south = await open('south', { gossip, peers: [hq.url], labels: { office: 'south' } });
  const lyon = await open('lyon', { gossip, peers: [south.url], labels: { shop: 'lyon' } });
  await hq.createBucket('orders', { on: ['shop=lyon', 'role=hq', 'shop=loyn'] });
  await waitForWarnings(hq, 'orders isolated', 'orders no-matching-peer');
  expect((await hq.status()).buckets['orders']?.inSync).toBe(false);

  await hq.createBucket('payroll', { on: ['role=hq'] });
  await waitFor('only the neighbour of hq forwards', async () => {
    expect((await south.status()).placement?.['payroll']?.access).toBe('forwarded');
    expect((await lyon.status()).placement?.['payroll']?.access).toBe('none');
  });

  await hq.updateBucket('orders', { on: ['shop=lyon', 'role=hq', 'office=south'] });
  await waitForWarnings(hq);
  await waitFor('lyon is in sync', async () =>
    expect((await lyon.status()).buckets['orders']?.inSync).toBe(true),
  );
}, 90_000);

test('the reports show the zone of each peer, also while the zone is down', async () => {
  const paris = await open('paris', { labels: { zone: 'eu' } });
  const ohio = await open('ohio', { peers: [paris.url], labels: { zone: 'us' } });
  await waitFor('the zone is known', async () =>
    expect(formatStatus(await paris.status())).toMatch(/ ohio +us /),
  );
  await ohio.close();
  await waitFor('the zone is reported', async () => {
    const [headline] = checkHealthIgnoringLoad(await paris.clusterStatus());
    expect(headline.detail).toContain('No peer responds in zone us.');
  });
}, 90_000);

test('a config bucket that matches no peer, or differs from its definition, gets a warning', async () => {
  const buckets = { typo: { on: ['role=qh'] }, orders: { on: ['role=hq'] } };
  const hq = await open('hq', { labels: { role: 'hq' }, buckets });
  await waitForWarnings(hq, 'typo no-matching-peer', 'typo unavailable');
  await hq.updateBucket('orders', { everywhere: true });
  await waitForWarnings(hq, 'orders config-differs', 'typo no-matching-peer', 'typo unavailable');
}, 90_000);
