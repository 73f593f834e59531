/** Tests the procedures and the limits in docs/guides/replace-peer.md. */
import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, jest, test } from '@jest/globals';
import { type ConfigInput, openShared, type Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { replaceWithCopy } from '../../tools/replace-with-copy.ts';
import { cli } from '../../tools/test-peer.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const fixture = new PeerFixture(SECURE);
afterEach(() => fixture.close());

const SEATS = { bucket: 'seats' };
const REFUSAL = { code: 'CONFIG_INVALID', details: { reason: 'copied' } };
const ports = new Map<string, number>();

const getPath = (name: string): string => join(fixture.folder, name);

const reopen = (name: string, config: Partial<ConfigInput> = {}): Promise<Peer> =>
  fixture.open(name, { port: ports.get(name) ?? 0, ...config });

/** Leaves the directories of two voters. They have joined by invitation, so their configs have no seeds. */
async function prepare(): Promise<{ a: Peer; b: Peer }> {
  const [portA = 0, portB = 0] = await findFreePorts(2);
  ports.set('a', portA).set('b', portB);
  const a = await reopen('a');
  const b = await fixture.openInvited('b', a, { port: portB });
  await a.createBucket('seats', { policy: 'leader', voters: 2 });
  await eventuallyPasses('both peers vote', async () =>
    expect((await b.voters(SEATS)).voters).toHaveLength(2),
  );
  await a.set('seat', 'Ada', { ...SEATS, acks: 2 });
  await eventuallyPasses('both have the commit', async () => expect(await b.get('seat', SEATS)).toBe('Ada'));
  await fixture.closePeers();
  return { a, b };
}

function listChangeTimes(directory: string): string[] {
  const names = ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })];
  return names.map((name) => `${name} ${statSync(join(directory, name)).ctimeMs}`);
}

test('every way to open a copy refuses it, shows the commands, and changes nothing', async () => {
  await prepare();
  const dataDir = getPath('b');
  replaceWithCopy(dataDir);
  const before = listChangeTimes(dataDir);
  await expect(reopen('b')).rejects.toMatchObject(REFUSAL);
  await expect(reopen('b', { security: { mode: 'off' } })).rejects.toMatchObject(REFUSAL);
  await expect(openShared({ ...SECURE, port: 0, dataDir })).rejects.toMatchObject(REFUSAL);
  const config = fixture.write('b.json', JSON.stringify({ ...SECURE, port: ports.get('b'), dataDir }));
  for (const args of [['start'], ['start', '--if-copied', 'staging'], ['compact']]) {
    const { stderr } = await cli([config, ...args]);
    expect(stderr).toContain(`${config} start --if-copied moved`);
    expect(stderr).toContain(`${config} start --if-copied restored`);
    expect(stderr).toContain('--restore-from');
  }
  expect(listChangeTimes(dataDir)).toEqual(before);
});

test('moved peers keep their ids, votes and addresses, and need the answer only once', async () => {
  const former = await prepare();
  for (const name of ['a', 'b']) replaceWithCopy(getPath(name));
  for (const ifCopied of ['moved', undefined, 'restored'] as const) {
    const a = await reopen('a', { ifCopied });
    const b = await reopen('b', { ifCopied });
    expect(a.id).toBe(former.a.id);
    expect(b.id).toBe(former.b.id);
    await eventuallyPasses('the voters commit', () => b.set('seat', 'Bob', SEATS));
    await fixture.closePeers();
  }
});

test('a voter that has only moved replaces no other id', async () => {
  const [port = 0] = await findFreePorts(1);
  const a = await fixture.open('a');
  await fixture.openInvited('b', a);
  const c = await fixture.openInvited('c', a, { port });
  await a.createBucket('seats', { policy: 'leader', voters: 3 });
  const waitForVoters = () =>
    eventuallyPasses('all peers vote', async () =>
      expect((await a.voters(SEATS)).voters.map(({ state }) => state)).toEqual(['up', 'up', 'up']),
    );
  await waitForVoters();
  await c.setVoters(['a', 'b', 'c'], SEATS);
  await c.close();
  replaceWithCopy(getPath('c'));
  const moved = await fixture.open('c', { port, ifCopied: 'moved' });
  await waitUntilLinked(a, moved);
  await waitForVoters();
  expect((await a.voters(SEATS)).voters.filter(({ replaces }) => replaces)).toEqual([]);
});

test('a restored cluster links again under new ids, and recovers its quorum', async () => {
  const former = await prepare();
  for (const name of ['a', 'b']) replaceWithCopy(getPath(name));
  const a = await reopen('a', { ifCopied: 'restored' });
  const b = await reopen('b', { ifCopied: 'restored' });
  expect(b.id).not.toBe(former.b.id);
  await waitUntilLinked(a, b);
  await expect(b.set('seat', 'Bob', { ...SEATS, timeoutMs: 1000 })).rejects.toThrow();
  await eventuallyPasses('the recovery succeeds', () => a.recoverQuorum({ ...SEATS, acceptDataLoss: true }));
  await eventuallyPasses('the bucket has a leader', () => b.set('other', 'Bob', SEATS));
  expect(await b.get('seat', SEATS)).toBe('Ada');
  await eventuallyPasses('both peers vote again', () => a.setVoters(['a', 'b'], SEATS));
});

test('a restore that leaves unchanged files in place, as rsync does, is detected', async () => {
  await prepare();
  // A copy that was taken after a crash has no close marker.
  cpSync(getPath('b'), getPath('backup'), { recursive: true, filter: (path) => !path.endsWith('.closed') });
  await reopen('b');
  await fixture.closePeers();
  const kept = readdirSync(getPath('backup'));
  for (const name of readdirSync(getPath('b'))) {
    if (!kept.includes(name)) rmSync(join(getPath('b'), name), { recursive: true });
  }
  cpSync(getPath('backup'), getPath('b'), { recursive: true, force: false });
  await expect(reopen('b')).rejects.toMatchObject(REFUSAL);
});

test('a snapshot of the last run is detected if it overwrites the files in place', async () => {
  await prepare();
  const dataDir = getPath('b');
  await reopen('b');
  const names = readdirSync(dataDir).filter((name) => /^(\d+\.log$|inode)/.test(name));
  const snapshot = new Map(names.map((name) => [name, readFileSync(join(dataDir, name))]));
  await fixture.closePeers();
  for (const name of readdirSync(dataDir)) {
    if (name.endsWith('.closed')) rmSync(join(dataDir, name));
  }
  for (const [name, content] of snapshot) writeFileSync(join(dataDir, name), content);
  await expect(reopen('b')).rejects.toMatchObject(REFUSAL);
});

test('a restore of only the segments is detected, whichever inode numbers it gets', async () => {
  await prepare();
  const dataDir = getPath('b');
  for (let round = 0; round < 5; round++) {
    const backup = getPath(`backup${round}`);
    cpSync(dataDir, backup, { recursive: true });
    // ext4 gives a new file the inode number that it has just freed.
    for (const name of readdirSync(dataDir)
      .filter((file) => /^\d/.test(file))
      .reverse()) {
      rmSync(join(dataDir, name));
      if (name.endsWith('.log')) cpSync(join(backup, name), join(dataDir, name));
    }
    await expect(reopen('b')).rejects.toMatchObject(REFUSAL);
    await reopen('b', { ifCopied: 'moved' });
    await fixture.closePeers();
  }
});

test('new owners, modes, times and paths do not make a copy', async () => {
  const former = await prepare();
  const dataDir = getPath('elsewhere');
  renameSync(getPath('b'), dataDir);
  execFileSync('chown', ['-R', String(statSync(dataDir).uid), dataDir]);
  execFileSync('chmod', ['-R', 'go-r', dataDir]);
  execFileSync('touch', readdirSync(dataDir), { cwd: dataDir });
  expect((await reopen('b', { dataDir })).id).toBe(former.b.id);
});

test('a peer that has never met another needs no answer, and keeps its vote', async () => {
  const buckets = { locks: { policy: 'leader', voters: 1 } } as const;
  const original = await fixture.open('lone', { buckets });
  await original.locks.request('job', () => 1);
  await original.close();
  replaceWithCopy(getPath('lone'));
  const copy = await fixture.open('lone', { buckets });
  expect(copy.id).toBe(original.id);
  expect(await copy.locks.request('job', () => 2)).toBe(2);
});

test.each<[string, Partial<ConfigInput>]>([
  ['peers', { peers: ['127.0.0.1:1'] }],
  ['voters', { buckets: { locks: { policy: 'leader', voters: ['127.0.0.1:1'] } } }],
])('the copy of a lone peer is refused if the config names %s', async (_name, config) => {
  await (await fixture.open('laptop')).close();
  const dataDir = getPath('laptop');
  replaceWithCopy(dataDir);
  const settings = { ...SECURE, port: 0, dataDir, ...config };
  await expect(fixture.open('laptop', config)).rejects.toMatchObject(REFUSAL);
  await expect(openShared(settings)).rejects.toMatchObject(REFUSAL);
  // A compaction would make the directory an original.
  const { stderr } = await cli([fixture.write('laptop.json', JSON.stringify(settings)), 'compact']);
  expect(stderr).toContain('--if-copied moved');
  expect(stderr).toContain('inode numbers');
});
