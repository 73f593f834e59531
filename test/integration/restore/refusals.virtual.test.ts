import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { KeySorter } from '../../../cli/bulk-load/key-sorter.ts';
import { RestoreJob } from '../../../cli/restore/restore-job.ts';
import type { RestorePlan } from '../../../cli/restore/restore-plan.ts';
import { readHeader } from '../../../src/backup/format/read-backup.ts';
import { openSource } from '../../../src/backup/targets/locations.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { compareUtf8 } from '../../../src/model/base/compare-utf8.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { createKeys, readVectors, restore, runRestore, saveBackup } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const peers = new PeerFixture(SECURE);
const buckets = { once: { policy: 'fww' } } as const;
let file = '';
let opened = 0;
const open = (config: Partial<ConfigInput> = {}): Promise<Peer> =>
  peers.open(`p${opened++}`, { buckets, security: { mode: 'off' }, ...config });

beforeAll(async () => {
  const origin = await open();
  for (const prefix of ['a', 'b', 'c']) await origin.setMany(createKeys(prefix, 1000).map((key) => [key, 1]));
  await origin.set('large', 'x'.repeat(2000), { bucket: 'once' });
  file = await saveBackup(origin, peers.folder);
});
afterAll(() => peers.close());

async function expectRefusal(peer: Peer, args: readonly string[], error: RegExp): Promise<void> {
  const before = await readVectors(peer);
  const { code, stderr } = await runRestore(peer, ...args);
  expect(stderr).toMatch(error);
  expect(code).toBeGreaterThan(0);
  expect(await readVectors(peer)).toEqual(before);
}

function flipLastBit(bytes: Buffer): Buffer {
  const flipped = bytes.readUInt8(bytes.length - 1) ^ 1;
  return Buffer.concat([bytes.subarray(0, -1), Buffer.of(flipped)]);
}

function raiseFormatVersion(bytes: Buffer): Buffer {
  const versionOffset = 8;
  const futureVersion = Buffer.of(9, 9, 9, 9);
  const copy = Buffer.from(bytes);
  copy.set(futureVersion, versionOffset);
  return copy;
}

test.each<[string, (bytes: Buffer) => Buffer]>([
  ['truncated', (bytes) => bytes.subarray(0, -1)],
  ['corrupt', flipLastBit],
  ['newer format', raiseFormatVersion],
])('writes nothing from a backup with the defect "%s"', async (defect, damage) => {
  const path = join(peers.folder, 'damaged');
  writeFileSync(path, damage(readFileSync(file)));
  const emptyPeer = await open();
  await expectRefusal(emptyPeer, [path], new RegExp(`${defect}.*BACKUP_INVALID`));
});

test.each<[string, Partial<ConfigInput>, RegExp]>([
  ['lacks a bucket', { buckets: {} }, /once.*BUCKET_UNKNOWN/],
  ['has another policy', { buckets: { once: {} } }, /"fww" in the backup, but "lww"/],
  ['has a lower limit', { limits: { valueBytes: 1000 } }, /"large" in 'once'.*TOO_LARGE/],
])('writes nothing if the cluster %s, unless other keys are selected', async (_, config, error) => {
  const peer = await open(config);
  await expectRefusal(peer, [file], error);
  expect(await restore(peer, file, '--bucket', 'default')).toMatchObject({ created: 3000 });
});

test('needs a flag for a backup of another cluster', async () => {
  const peer = await open({ cluster: 'staging' });
  await expectRefusal(peer, [file], /CLUSTER_MISMATCH/);
  expect(await restore(peer, file, '--allow-other-cluster')).toMatchObject({ created: 3001 });
  expect(await peer.get('large', { bucket: 'once' })).toHaveLength(2000);
});

test('needs a flag at a peer that cannot reach the others', async () => {
  const peer = await open({ peers: await findFreePorts(1) });
  await expectRefusal(peer, [file, '--timeout', '3000'], /CATCHING_UP/);
  expect(await restore(peer, file, '--allow-unsynced')).toMatchObject({ created: 3001 });
});

test('rejects an unknown mode, an empty prefix and a bucket that the backup lacks', async () => {
  const peer = await open({ buckets: { ...buckets, added: {} } });
  await expectRefusal(peer, [file, '--mode', 'all'], /missing or replace/);
  await expectRefusal(peer, [file, '--mode', 'replace', '--prefix', ''], /must not be empty/);
  await expectRefusal(peer, [file, '--mode', 'replace', '--bucket', 'added'], /has no bucket 'added'/);
});

test('a token must cover all selected keys', async () => {
  const peer = await open({ security: { mode: 'required' } });
  const { token } = await peer.createToken('narrow', { grants: ['read,write default:a*'] });
  const { fingerprint = '' } = await peer.status();
  const args = [file, '--token-file', peers.write('token', token), '--fingerprint', fingerprint];
  await expectRefusal(peer, [...args, '--bucket', 'default'], /FORBIDDEN/);
  await expectRefusal(peer, [...args, '--prefix', 'a'], /FORBIDDEN/);
  expect(await restore(peer, ...args, '--bucket', 'default', '--prefix', 'a')).toMatchObject({
    created: 1000,
  });
});

test('writes nothing if the file is replaced after it was verified', async () => {
  const emptyPeer = await open();
  const source = await openSource(await saveBackup(emptyPeer, peers.folder));
  const header = await readHeader(source.read());
  const job = new RestoreJob({ source, header, buckets: [] } as unknown as RestorePlan);
  await job.verify();
  writeFileSync(source.location, readFileSync(file));
  await expect(job.write()).rejects.toThrow('was replaced by another backup');
});

test('the key sorter merges the runs in its temporary file', () => {
  const keys = ['😀', '\uffff', 'a\n', ...createKeys('é', 5000).reverse()];
  const sorter = new KeySorter(80_000);
  for (const key of keys) sorter.add(key);
  expect([...sorter.sorted()]).toEqual(keys.toSorted(compareUtf8));
  sorter.close();
});

test('skips and reports the keys that concurrent writes have pushed beyond a limit', async () => {
  const config = {
    buckets: { likes: { policy: 'counter' }, drafts: { policy: 'siblings' } },
    limits: { siblings: 2 },
  } as const;
  const origin = await open(config);
  const writers = [origin, await open(config), await open(config)];
  for (const [i, writer] of writers.entries()) {
    await writer.incr('huge', Number.MAX_SAFE_INTEGER, { bucket: 'likes' });
    await writer.incr('normal', 1, { bucket: 'likes' });
    await writer.set('contested', i, { bucket: 'drafts' });
  }
  for (const writer of writers.slice(1)) await origin.addPeer(writer.url);
  await eventually('the origin has all writes', async () => {
    const { values } = await origin.bucket('drafts').siblings('contested');
    return values.length === 3 && (await origin.get('normal', { bucket: 'likes' })) === 3;
  });
  const backup = await saveBackup(origin, peers.folder);
  const target = await open(config);
  await target.incr('huge', 5, { bucket: 'likes' });

  const { code, stdout } = await runRestore(target, backup, '--mode', 'replace');

  expect(code).toBe(4);
  expect(stdout).toContain('likes: 1 skipped (counter, record or siblings beyond the limit): huge');
  expect(stdout).toContain('drafts: 1 skipped (counter, record or siblings beyond the limit): contested');
  expect(await target.getMany(['normal', 'huge'], { bucket: 'likes' })).toEqual([3, 5]);
});
