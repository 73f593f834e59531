import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { listBackups } from '../../../../src/backup/targets/locations.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../../tools/test-peer.ts';
import { listPartial, verifyAll, waitForFailure, waitForSuccess } from './helpers.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(120_000);
/** A peer that has failed waits for one lease before it retries. */
const SHORT_LEASE = { pingMs: 1000, pingTimeoutMs: 3000 };
let cluster: Cluster;
let to: string;
beforeEach(() => {
  cluster = new Cluster();
  to = join(cluster.folder, 'backups');
});
afterEach(() => cluster.stop());

/** A peer that is allowed to take a backup starts writing it after two seconds. */
const waitForTicks = (peer: TestPeer): Promise<unknown> =>
  eventually('the peer has checked the schedule', async () => (await peer.status()).uptimeMs > 3000, {
    everyMs: 200,
  });
const scrape = async ({ url }: TestPeer): Promise<string> => (await fetch(`${url}/metrics`)).text();

test('a restart and a new peer add no backup, and both peers report the same one', async () => {
  const backup = { to: 'backups', everyMs: 3_600_000 };
  const a = await cluster.start('a', { port: 0, backup });
  const lastSuccessAt = await waitForSuccess(a);
  await a.kill('SIGKILL');
  await a.start();
  const b = await cluster.start('b', { port: 0, peers: [a.url], backup });
  await waitForSuccess(b);
  await waitForTicks(b);
  for (const peer of [a, b]) {
    expect((await peer.status()).backup).toEqual({
      everyMs: 3_600_000,
      lastSuccessAt,
      ageMs: expect.any(Number),
      lastError: null,
    });
  }
  const asJson = await cli(['backup', 'list', to, '--json']);
  expect(JSON.parse(asJson.stdout)).toMatchObject([{ createdAt: lastSuccessAt }]);
  const asTable = await cli(['backup', 'list', to]);
  expect(asTable.stdout).toMatch(/^time +size +series +location\n.*\.backup\n$/);
});

test('a peer waits while another takes the backup, and takes over when that peer dies', async () => {
  // The backup of `a` never ends, because its S3 server does not respond.
  const server = createServer().listen(0, '127.0.0.1');
  try {
    await once(server, 'listening');
    const gossip = { pingMs: 1000, pingTimeoutMs: 6000 };
    const a = cluster.configure('a', { port: 0, gossip, backup: { to: 's3://backups' } });
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    a.env = { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' };
    await Promise.all([a.start(), once(server, 'request')]);
    await a.set('city', 'Lyon');
    const b = await cluster.start('b', { port: 0, gossip, peers: [a.url], backup: { to } });
    await cluster.converged();
    await waitForTicks(b);
    expect(await listBackups(to)).toEqual([]);
    await a.kill('SIGKILL');
    await waitForSuccess(b);
    expect(await verifyAll(to)).toEqual([1]);
  } finally {
    server.close().closeAllConnections();
  }
});

test('the log, the status and the metrics show a failure until a backup succeeds', async () => {
  writeFileSync(to, 'a file instead of the directory');
  const a = await cluster.start('a', { port: 0, gossip: SHORT_LEASE, backup: { to, everyMs: 1000 } });
  await waitForFailure(a, 'not a directory');
  await eventually('the failure is logged', () => /"level":50.*"event":"backup-failed"/.test(a.log));
  const peerStatus = await cli(['--url', a.url, 'status']);
  expect(peerStatus.stdout).toMatch(/none has succeeded yet.*\nbackup failed .* at a: .*not a directory/);
  const clusterStatus = await cli(['--url', a.url, 'status', '--cluster']);
  expect(clusterStatus.stdout).toMatch(/The last scheduled backup failed\n.*not a directory/);
  const metrics = await scrape(a);
  for (const line of ['age_seconds \\+Inf', 'failing 1', 'failures_total [1-9]']) {
    expect(metrics).toMatch(new RegExp(`^rumeur_backup_${line}`, 'm'));
  }
  rmSync(to);
  await waitForSuccess(a);
  expect((await a.status()).backup?.lastError).toBeNull();
  expect(await scrape(a)).toMatch(/^rumeur_backup_age_seconds \d/m);
});

test('a cluster that lost its data neither hides nor deletes the earlier backups', async () => {
  const a = await cluster.start('a', {
    port: 0,
    gossip: SHORT_LEASE,
    backup: { to, everyMs: 1000, keep: 1 },
  });
  await a.set('city', 'Lyon');
  await a.set('country', 'France');
  await waitForSuccess(a, Date.now());
  await a.kill('SIGTERM');
  const before = await listBackups(to);
  rmSync(a.dataDir, { recursive: true });
  await a.start();
  await waitForFailure(a, 'the cluster has no keys');
  expect(await listBackups(to)).toEqual(before);

  await a.set('visits', 1);
  const firstSuccessAt = await waitForSuccess(a);
  await waitForSuccess(a, firstSuccessAt);
  await a.kill('SIGTERM');
  const after = await listBackups(to);
  expect(after.slice(0, before.length)).toEqual(before);
  const keyCounts = await verifyAll(to);
  const firstNewIndex = before.length;
  expect(keyCounts[firstNewIndex - 1]).toBe(2);
  expect(keyCounts[firstNewIndex]).toBe(1);
});

test('kill -9 leaves only whole backups, and a later backup removes the partial file', async () => {
  const a = await cluster.start('a', { port: 0, backup: { to, everyMs: 1000, keep: 100 } });
  for (let i = 0; i < 10; i++) await a.set(`k${i}`, randomBytes(500_000).toString('base64'));
  await waitForSuccess(a, Date.now());
  const earlier = await listBackups(to);
  // Repeat until a kill interrupts a backup.
  do {
    if (!a.running) await a.start();
    await eventually('a backup is being written', () => listPartial(to).length, { everyMs: 2 });
    await a.kill('SIGKILL');
  } while (listPartial(to).length === 0);
  const partial = listPartial(to);
  expect(await listBackups(to)).toEqual(expect.arrayContaining(earlier));
  const keyCounts = await verifyAll(to);
  expect(keyCounts.at(-1)).toBe(10);

  const restartedAt = Date.now();
  await a.start();
  await waitForSuccess(a, restartedAt);
  expect(readdirSync(to)).not.toContain(partial[0]);
});

test('an evicted peer that keeps running takes no backup, and is not ready', async () => {
  const a = await cluster.start('a', { port: 0 });
  const b = await cluster.start('b', { port: 0, peers: [a.url], backup: { to, everyMs: 1000 } });
  await waitForSuccess(b);
  await a.value('removePeer', b.id, { evict: true });
  await eventually(
    'the last backup is long overdue',
    async () => Number((await b.status()).backup?.ageMs) > 8000,
    {
      everyMs: 200,
      withinMs: 30_000,
    },
  );
  expect((await fetch(`${b.url}/readyz`)).status).toBe(503);
  expect((await fetch(`${a.url}/readyz`)).status).toBe(200);
});
