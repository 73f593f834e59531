import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { runHealthChecks } from '../../../src/reporting/health/health-checks.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { configurePair, getFinding, startAll, waitForCodes } from '../doctor/helpers.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
const peers = new PeerFixture(SECURE);
const clients: Database[] = [];

beforeEach(() => {
  cluster = new Cluster();
});
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await cluster.stop();
  await peers.close();
});

test('status, the metrics, the console and doctor warn from 70% of a capacity, until it has room', async () => {
  // The only link fills the table `links`, which is no reason for a warning.
  const [one, two] = await configurePair(cluster, {}, { limits: { clients: 10, links: 1 } });
  await startAll([one, two]);
  const db = await connect(two.url);
  clients.push(db);
  while (clients.length < 6) clients.push(await connect(two.url));
  expect(await db.status()).not.toHaveProperty('limitWarnings');

  clients.push(await connect(two.url));
  const message = '70% of the limit on connected clients is in use (clients: 7 of 10)';
  const hint = expect.stringContaining('limits.clients');
  expect((await db.status()).limitWarnings).toEqual([{ table: 'clients', usage: 0.7, message, hint }]);
  const metrics = await (await fetch(`${two.url}/metrics`)).text();
  expect(metrics).toContain('rumeur_table_usage_ratio{table="clients",kind="capacity"} 0.7\n');
  expect(metrics).not.toContain('rumeur_table_usage_ratio{table="links"');
  const report = await waitForCodes(one, 'LIMIT_NEAR');
  expect(getFinding(report, 'LIMIT_NEAR')).toMatchObject({ message: `two: ${message}`, fix: hint });
  const findings = runHealthChecks(await db.clusterStatus());
  expect(findings).toContainEqual(expect.objectContaining({ sentence: message, hint }));
  expect((await cli([two.config, 'status'])).stdout).toContain('of the limit on connected clients');

  await clients.pop()?.close();
  await waitForCodes(one);
}, 60_000);

test('a single caller causes a warning before it has used up its fair share', async () => {
  const peer = await peers.open('a', { storage: 'memory', limits: { idempotencyBytes: 65_536 } });
  // The loop fails with `RATE_LIMITED` unless the warning comes first.
  for (let i = 0; !(await peer.status()).limitWarnings; i++) {
    await peer.set('key', i, { idempotencyKey: `request-${i}` });
  }
  const { limitWarnings } = await peer.status();
  expect(limitWarnings).toMatchObject([{ table: 'idempotency_bytes', usage: expect.closeTo(0.7, 1) }]);
}, 30_000);

test('the quota of a token is a capacity', async () => {
  const peer = await peers.open('a', { limits: { token: { connections: 4 } } });
  const { token } = await peer.createToken('shop', { grants: ['read *:*'] });
  while (clients.length < 3) clients.push(await connect(peer.url, { token }));
  expect((await peer.status()).limitWarnings).toMatchObject([{ table: 'token_connections', usage: 0.75 }]);
}, 30_000);

test('each shard counts towards the limit on run-time buckets', async () => {
  const peer = await peers.open('a', { storage: 'memory' });
  for (const name of ['one', 'two', 'three']) await peer.createBucket(name, { shards: 180, replicas: 1 });
  expect((await peer.status()).limitWarnings).toMatchObject([{ table: 'runtime_buckets', usage: 540 / 768 }]);
  const creating = peer.createBucket('four', { shards: 256 });
  await expect(creating).rejects.toMatchObject({ code: 'LIMIT_REACHED', retryable: false });
}, 60_000);

test('a permanent refusal is not retryable, and its remedy ends it', async () => {
  const peer = await peers.open('a', { storage: 'memory' });
  for (let i = 0; i < 64; i++) await peer.retainChanges(`consumer-${i}`);
  expect((await peer.status()).limitWarnings).toMatchObject([{ table: 'durable_consumers', usage: 1 }]);
  await expect(peer.retainChanges('more')).rejects.toMatchObject({ code: 'LIMIT_REACHED', retryable: false });

  await peer.retainChanges('consumer-0', { ttlMs: 0 });
  expect((await peer.status()).limitWarnings).toMatchObject([{ usage: 63 / 64 }]);
  await peer.retainChanges('more');
}, 30_000);
