import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { ClusterStatus, Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { publishStatus } from './publish-status.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const lastError = { code: 'TARGET_FAILED', message: 'refused the key secret', at: 1 } as const;
// A future time keeps the status from counting as stopped.
const FAILING = { name: 'orders', state: 'retrying', lastError, updatedAt: Date.now() + 600_000 } as const;

const fixture = new PeerFixture();
let peer: Peer;
beforeEach(async () => {
  peer = await fixture.openWith({ storage: 'memory' });
});
afterEach(() => fixture.close());

const runStatus = async (...options: string[]): Promise<string> =>
  (await cli(['--url', peer.url, 'status', ...options])).stdout;
const readCluster = async (): Promise<ClusterStatus> =>
  JSON.parse(await runStatus('--cluster', '--json')) as ClusterStatus;

test('the status shows a failing connector, through every interface', async () => {
  expect(await peer.status()).not.toHaveProperty('connectors');
  await publishStatus(peer, FAILING);
  expect(await runStatus()).toContain('Connector orders is retrying. TARGET_FAILED: refused the key secret');
  expect(JSON.parse(await runStatus('--json'))).toMatchObject({ connectors: [FAILING] });
  const response = await fetch(`${peer.url}/status`);
  expect(await response.json()).toMatchObject({ connectors: [FAILING] });
});

test('a token that may read only the cluster status sees the failure without its text', async () => {
  const peers = new PeerFixture(SECURE);
  try {
    const secure = await peers.open('a');
    await publishStatus(secure, FAILING);
    const { token } = await secure.createToken('monitor', { grants: ['read @cluster:*'] });
    const monitor = await connect(secure.url, { token });
    const { connectors } = await monitor.status().finally(() => monitor.close());
    expect(connectors).toMatchObject([{ state: 'retrying', lastError: { code: 'TARGET_FAILED' } }]);
    expect(JSON.stringify(connectors)).not.toContain('secret');
  } finally {
    await peers.close();
  }
});

test('internal writes neither appear among the recent writes nor displace them', async () => {
  await peer.set('city', 'Lyon', { idempotencyKey: 'first-order' });
  await peer.createBucket('seats', { policy: 'leader' });
  await eventually('a leader accepts a write', () => peer.set('a1', 'Ada', { bucket: 'seats' }));
  await publishStatus(peer, FAILING);
  for (let i = 0; i < 10; i++) await peer.set(`report/${i}`, i, { bucket: 'connectors' });
  const { writes } = await readCluster();
  expect(writes.map(({ key }) => key)).toEqual(['a1', 'city']);
});

test('the size of a shard counts only its current values', async () => {
  await peer.createBucket('events', { shards: 2, replicas: 1 });
  await eventually('the shard accepts a write', () =>
    peer.set('a', 'x'.repeat(50_000), { bucket: 'events' }),
  );
  await peer.set('a', 'y'.repeat(10_000), { bucket: 'events' });
  const status = await readCluster();
  const sizes = status.placement?.['events']?.shardSizes ?? [];
  expect(sizes.map(({ shard }) => shard)).toEqual([0, 1]);
  const used = sizes.find(({ keys }) => keys === 1);
  expect(used?.bytes).toBeGreaterThan(10_000);
  expect(used?.bytes).toBeLessThan(11_000);
});
