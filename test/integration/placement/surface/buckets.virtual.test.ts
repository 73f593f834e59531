import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import type { BucketDetails } from '../../../../src/index.ts';
import { configurePair, runDoctor, startAll } from '../../doctor/helpers.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../../tools/test-peer.ts';
import { run } from './run-cli.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

/** Creates the bucket `orders` with one key, and returns its qualified name. */
async function createOrders(peer: TestPeer, key: string): Promise<string> {
  const { id } = JSON.parse(await run(peer, 'bucket', 'create', 'orders', '--json')) as BucketDetails;
  await run(peer, 'set', key, '1', '--bucket', 'orders');
  return `orders@${id}`;
}

test('a conflict is reported everywhere, and its remedy keeps the data of both sides', async () => {
  const [one, two] = await configurePair(cluster, { peers: [] }, { peers: [] });
  await startAll([one, two]);
  const [kept, other] = await Promise.all([createOrders(one, 'a'), createOrders(two, 'b')]);
  expect(Object.keys((await one.status()).buckets)).toEqual(['default', 'orders']);
  expect(await run(one, 'explain', 'a', '--bucket', kept)).toContain('(bucket orders, policy lww)');
  expect(await run(one, 'status', '--bucket', kept)).toMatch(/^orders +lww +1 /m);

  await run(one, 'addPeer', two.url);
  await eventually('both definitions are in sync', async () => {
    const { buckets, inSync } = await one.status();
    return inSync && buckets[other]?.keys === 1;
  });
  expect(await run(one, 'status')).toMatch(/^reads and writes fail, BUCKET_CONFLICT: .*bucket delete/m);
  expect(await run(one, 'status', '--cluster')).toContain("Bucket 'orders' has 2 definitions");
  expect(await run(one, 'bucket', 'show', kept)).toContain(`conflicts with ${other}`);
  expect((await runDoctor([one.config])).codes).toContain('BUCKET_CONFLICT');
  const response = await fetch(`${one.url}/metrics`);
  const metrics = await response.text();
  expect(metrics).toContain('rumeur_bucket_warnings{code="conflict"} 2');
  expect(metrics).toContain(`rumeur_writable{bucket="${kept}"} 0`);
  const file = join(cluster.folder, 'other.ndjson');
  expect((await one.cli('export', file, '--bucket', 'orders')).stderr).toContain('BUCKET_CONFLICT');

  await run(one, 'export', file, '--bucket', other);
  await run(one, 'import', file, '--bucket', kept);
  const plan = await one.cli('bucket', 'delete', other);
  expect(plan).toMatchObject({ code: 4, stdout: expect.stringContaining('Nothing was done') });
  const misuse = await one.cli('bucket', 'delete', kept, '--on', 'shop=lyon', '--accept-data-loss');
  expect(misuse).toMatchObject({ code: 2, stderr: expect.stringContaining('--on does not apply') });
  await run(one, 'bucket', 'delete', other, '--accept-data-loss');
  await run(one, 'import', file, '--bucket', kept);
  expect(await run(one, 'keys', '--bucket', 'orders')).toBe('a\nb\n');
  expect(await run(one, 'trace', 'a', '--bucket', 'orders', '--json')).toContain('"bucket":"orders"');
  expect((await one.status()).bucketWarnings).toBeUndefined();
  await one.kill('SIGTERM');
  expect(await run(one, 'verify', '--store', '--bucket', 'orders')).toContain(kept);
}, 120_000);
