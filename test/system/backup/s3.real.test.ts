import { afterAll, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { inspect } from 'node:util';
import { listBackups, openDestination, openSource } from '../../../src/backup/targets/locations.ts';
import { createS3Client } from '../../../src/backup/targets/s3-client.ts';
import { PART_BYTES, S3Target } from '../../../src/backup/targets/s3-target.ts';
import { streamBytes } from '../../tools/backup.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Seaweed } from '../../tools/seaweed.ts';
import { waitForSuccess } from '../../integration/backup/schedule/helpers.ts';
import { setAwsVariables } from '../../integration/backup/targets/aws-variables.ts';

jest.setTimeout(120_000);
const server = new Seaweed();
beforeAll(() => server.start());
beforeEach(() => setAwsVariables(server.variables()));
afterAll(() => server.stop());

test.each([PART_BYTES, 2 * PART_BYTES + 7])('stores %d bytes in parts and reads them back', async (size) => {
  const data = randomBytes(size);
  const target = await S3Target.open(`s3://backups/parts-${size}`);
  await target.write('a', Readable.from([data.subarray(0, 1000), data.subarray(1000)]));
  const stored = await buffer(target.read('a'));
  expect(stored.equals(data)).toBe(true);
  expect(await target.list()).toEqual([{ name: 'a', size, storedAt: expect.any(Number) }]);
});

async function readBackup(location: string): Promise<string> {
  const source = await openSource(location);
  return text(source.read());
}

test('a prefix with special characters means its newest backup', async () => {
  const prefix = 's3://backups/a b+c&é';
  const destination = await openDestination(prefix, 'shöp');
  const location = await destination.write(streamBytes('one'));
  const nested = await openDestination(`${prefix}/nested/own.backup`);
  await nested.write(streamBytes('two'));
  expect(await listBackups(prefix)).toMatchObject([{ location, cluster: 'shöp', size: 3 }]);
  expect(await readBackup(prefix)).toBe('one');
  expect(await readBackup(location)).toBe('one');
  expect(await readBackup(`${prefix}/nested/own.backup`)).toBe('two');
});

test('uploads while the source still produces, and aborts the upload if the source fails', async () => {
  const target = await S3Target.open('s3://backups/failed');
  async function* fail(): AsyncGenerator<Uint8Array> {
    yield Buffer.alloc(PART_BYTES + 1);
    expect(await target.listPartial()).toMatchObject([{ name: 'a' }]);
    throw new Error('the peer stopped');
  }
  await expect(target.write('a', fail())).rejects.toThrow('the peer stopped');
  expect(await target.list()).toEqual([]);
  expect(await target.listPartial()).toEqual([]);
});

test('removes an upload that a killed process left', async () => {
  const client = await createS3Client();
  await client.createMultipartUpload({ Bucket: 'backups', Key: 'killed/a' });
  const target = await S3Target.open('s3://backups/killed');
  const partial = await target.listPartial();
  expect(partial).toMatchObject([{ name: 'a' }]);
  await partial[0]?.remove();
  expect(await target.listPartial()).toEqual([]);
});

test('fails if the object is replaced during a read', async () => {
  const target = await S3Target.open('s3://backups/replaced');
  await target.write('a', Readable.from([randomBytes(PART_BYTES + 1)]));
  const reader = target.read('a');
  await reader.next();
  await target.write('a', Readable.from([randomBytes(PART_BYTES + 1)]));
  await expect(reader.next()).rejects.toThrow('PreconditionFailed');
});

test('lists more objects than one page holds', async () => {
  const client = await createS3Client();
  // 143 rounds of 7 make 1,001 objects, one more than a page.
  for (let i = 0; i < 143; i++) {
    await Promise.all(
      Array.from({ length: 7 }, (_, j) =>
        client.putObject({ Bucket: 'backups', Key: `many/${i}-${j}`, Body: 'x' }),
      ),
    );
  }
  const target = await S3Target.open('s3://backups/many');
  const files = await target.list();
  expect(new Set(files.map(({ name }) => name)).size).toBe(1001);
});

test('a peer stores and prunes scheduled backups, which the commands list and verify', async () => {
  const cluster = new Cluster();
  const to = 's3://backups/scheduled';
  const env = server.variables();
  try {
    const peer = cluster.configure('a', { port: 0 });
    peer.env = { ...env, RUMEUR_BACKUP_TO: to, RUMEUR_BACKUP_EVERY_MS: '1000', RUMEUR_BACKUP_KEEP: '1' };
    await peer.start();
    await peer.set('city', 'Lyon');
    const first = await waitForSuccess(peer, Date.now());
    await eventually('the first backup is deleted', async () => {
      const backups = await listBackups(to);
      return backups.length > 0 && backups.every(({ createdAt }) => createdAt > first);
    });
    await peer.kill('SIGTERM');
    expect(peer.log).not.toMatch(/s3cr3t|"backup-(cleanup-)?failed"/);
    expect((await cli(['backup', 'list', to], { env })).stdout).toContain(`${to}/`);
    expect(await cli(['backup', 'verify', to], { env })).toMatchObject({ code: 0 });
  } finally {
    await cluster.stop();
  }
});

test('the S3 commands of the guide work', async () => {
  const guide = readFileSync('docs/guides/backup.md', 'utf8');
  const commands = [...guide.matchAll(/^node cli\.js (.*s3:\/\/my-bucket.*)$/gm)];
  const cluster = new Cluster();
  try {
    const [port = 0] = await findFreePorts(1);
    const peer = cluster.configure('config1', { port });
    await peer.start();
    expect(commands).not.toEqual([]);
    for (const [, command = ''] of commands) {
      const args = command.replace('my-bucket', 'backups').replace('config1', peer.config).split(' ');
      const { code, stdout, stderr } = await cli(args, { env: server.variables() });
      expect(code).toBe(0);
      expect(stdout + stderr).toContain('s3://backups/shop/');
    }
  } finally {
    await cluster.stop();
  }
});

test.each([
  ['UNAUTHENTICATED', 'backups', { AWS_ACCESS_KEY_ID: '' }],
  ['UNAUTHENTICATED', 'backups', { AWS_ACCESS_KEY_ID: 'unknown-key' }],
  ['UNAUTHENTICATED', 'backups', { AWS_SECRET_ACCESS_KEY: 'wrong-s3cr3t' }],
  ['FORBIDDEN', 'backups', { AWS_ACCESS_KEY_ID: 'reader-key', AWS_SECRET_ACCESS_KEY: 'reader-s3cr3t' }],
  ['BUCKET_UNKNOWN', 'missing', {}],
])('reports %s for the bucket %s and %j, without a credential', async (code, bucket, changed) => {
  Object.assign(process.env, changed);
  const useTarget = async () => {
    const target = await S3Target.open(`s3://${bucket}/x`);
    await target.list();
    await target.write('a', streamBytes('data'));
  };
  const error = await useTarget().catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code, hint: expect.any(String) });
  expect(inspect(error)).not.toMatch(/s3cr3t|-key/);
});

test('a peer rebuilds its cluster from the newest backup under a prefix', async () => {
  const cluster = new Cluster();
  const prefix = 's3://backups/rebuild';
  try {
    const old = await cluster.start('old', { port: 0 });
    await old.set('city', 'Lyon');
    await cli(['--url', old.url, 'backup', 'create', prefix], { env: server.variables() });
    const rebuilt = cluster.configure('new', { port: 0 });
    rebuilt.env = { RUMEUR_RESTORE_FROM: prefix };
    await rebuilt.start();
    expect(await rebuilt.get('city')).toBe('Lyon');
  } finally {
    await cluster.stop();
  }
});
