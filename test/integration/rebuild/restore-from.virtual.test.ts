import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatStatus } from '../../../cli/commands/status.ts';
import { addPrivateKey } from '../../../src/backup/format/key-sections.ts';
import { readBackup } from '../../../src/backup/format/read-backup.ts';
import { openDestination } from '../../../src/backup/targets/locations.ts';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { getCellKey } from '../../../src/model/cell.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import { formatClusterFingerprint } from '../../../src/protocol/membership-proof.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
let backups: string;
beforeEach(() => {
  backups = join(peers.folder, 'backups');
  mkdirSync(backups);
});
afterEach(() => peers.close());

const BUCKETS = { notes: { policy: 'siblings' }, visits: { policy: 'counter' } } as const;

const open = (name: string, config: Partial<ConfigInput> = {}, restoreFrom?: string, clock = Date.now) =>
  peers.open(
    name,
    { security: { mode: 'off' }, storage: 'disk', buckets: BUCKETS, ...config },
    { restoreFrom, clock },
  );

const backUp = async (peer: Peer): Promise<string> => {
  const destination = await openDestination(backups);
  return destination.write(peer.backup());
};

async function openOld(config: Partial<ConfigInput> = {}): Promise<Peer> {
  const old = await open('old', config);
  await old.set('city', 'Lyon');
  return old;
}

async function readCursor(peer: Peer, bucket: string, since = 'start'): Promise<string> {
  for await (const item of peer.changes({ bucket, since })) {
    if (item.upToDate) return item.cursor;
  }
  throw new Error('the feed has ended');
}

test.each(['disk', 'memory'] as const)(
  'a peer on %s that has loaded a backup is ready only once its seed has accepted it',
  async (storage) => {
    const old = await openOld();
    const file = await backUp(old);
    let offsetMs = 0;
    const config = { storage, peers: [old.url] };
    const start = () => open('rebuilt', config, file, () => Date.now() + offsetMs);
    await (await start()).close();
    const rebuilt = await start();
    await eventually('the seed refuses it', async () => (await rebuilt.status()).refusedPeers);
    // The bounded wait for other peers is over.
    offsetMs = 11_000;
    expect((await rebuilt.status()).notReady?.waitingFor).toHaveLength(1);
    await old.close();
    const empty = await open('empty', { port: old.port, peers: [rebuilt.url] });
    await Promise.all([rebuilt.whenReady(), empty.whenReady()]);
    expect(await empty.get('city')).toBe('Lyon');
  },
);

test('restores exact entries, and neither ephemeral keys nor expired values', async () => {
  const old = await openOld();
  const other = await open('other');
  for (const peer of [old, other]) {
    await peer.set('todo', peer.name, { bucket: 'notes' });
    await peer.incr('home', 2, { bucket: 'visits' });
  }
  await old.addPeer(other.url);
  await waitUntilLinked(old, other);
  await old.set('online', true, { ephemeral: true });
  await old.set('short', 1, { ttlMs: 3_600_000 });
  await old.set('long', 1, { ttlMs: 86_400_000, tags: ['t'] });
  const file = await backUp(old);
  const later = (): number => Date.now() + 7_200_000;
  const [a, b] = await Promise.all([open('a', {}, file, later), open('b', {}, file, later)]);
  await a.addPeer(b.url);
  await waitUntilLinked(a, b);
  expect(await b.keys().toArray()).toEqual(['city', 'long']);
  const backup = await readBackup(b.backup());
  for await (const { cells } of backup.chunks) {
    expect(cells.map(getCellKey)).not.toContain('online');
  }
  expect(await b.entry('long')).toEqual(await old.entry('long'));
  expect(await b.get('home', { bucket: 'visits' })).toBe(4);
  const { values } = await b.siblings('todo', { bucket: 'notes' });
  expect(values.map(({ value }) => value).toSorted()).toEqual(['old', 'other']);
});

test('old cursors and session tokens fail by name, and new ones work at a peer that joins', async () => {
  const old = await openOld();
  const cursor = await readCursor(old, 'default');
  const token = old.sessionToken();
  const rebuilt = await open('a', {}, await backUp(old));
  const added = await open('b', { peers: [rebuilt.url] });
  await added.set('early', 1);
  await waitUntilLinked(rebuilt, added);
  for (const peer of [rebuilt, added]) {
    await expect(readCursor(peer, 'default', cursor)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
    await expect(peer.session(token).get('city')).rejects.toMatchObject({ code: 'SESSION_INVALID' });
  }
  const newCursor = await readCursor(rebuilt, 'default');
  await readCursor(added, 'default', newCursor);
  expect(await added.session(rebuilt.sessionToken()).get('city')).toBe('Lyon');
});

test('a running client follows the rebuild, and continues without its lost write', async () => {
  const [port = 0] = await findFreePorts(1);
  const old = await openOld({ port });
  const file = await backUp(old);
  await using db = await connect(old.url, { timeoutMs: 2_000, onWarning: () => undefined });
  await eventually('the write is acknowledged', () => db.set('city', 'Nice'));
  await old.close();
  await open('a', { port }, file);
  expect(await eventually('the client works again', () => db.get('city'))).toBe('Lyon');
});

test('a cursor of a leader bucket expires, even if it is newer than the backup', async () => {
  const [port] = await findFreePorts(1);
  const config = {
    port: port as number,
    buckets: { default: { policy: 'leader', voters: [`127.0.0.1:${port}`] } },
  } as const;
  const old = await open('old', config);
  await eventually('the write commits', () => old.set('seat', 1));
  const before = await readCursor(old, 'default');
  const file = await backUp(old);
  await old.setMany([
    ['a', 1],
    ['b', 2],
  ]);
  const after = await readCursor(old, 'default');
  await old.close();
  const rebuilt = await open('a', config, file);
  await eventually('the write commits', () => rebuilt.set('new', 1));
  for (const cursor of [before, after]) {
    await expect(readCursor(rebuilt, 'default', cursor)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
  }
  expect(await rebuilt.keys().toArray()).toEqual(['new', 'seat']);
});

const openNamed = (name: string, config: Partial<ConfigInput>, restoreFrom: string, generation: string) =>
  peers.open(
    name,
    { security: { mode: 'off' }, storage: 'disk', buckets: BUCKETS, ...config },
    { restoreFrom, generation },
  );

test('a named generation refuses the peers, tokens and cursors of an earlier rebuild', async () => {
  const file = await backUp(await openOld());
  const survivor = await open('first', {}, file);
  const cursor = await readCursor(survivor, 'default');
  await survivor.set('city', 'Paris');
  const second = await openNamed('second', { peers: [survivor.url] }, file, 'two');
  await eventually('the survivor is refused', async () => (await second.status()).refusedPeers);
  expect(await second.get('city')).toBe('Lyon');
  // A peer whose only seed refuses it is not ready, so its sessions and feeds would wait.
  await second.removePeer(survivor.url);
  await second.whenReady();
  await expect(second.session(survivor.sessionToken()).get('city')).rejects.toMatchObject({
    code: 'SESSION_INVALID',
  });
  await expect(readCursor(second, 'default', cursor)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
  const joiner = await openNamed('joiner', { peers: [second.url] }, backups, 'two');
  await second.set('city', 'Nice');
  await eventually('the same name joins', async () => (await joiner.get('city')) === 'Nice');
  await expect(openNamed('bad', {}, file, 'a/b')).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('a named generation refuses a cursor of a leader bucket from an earlier rebuild', async () => {
  const config = { buckets: { default: { policy: 'leader', voters: 1 } } } as const;
  const old = await open('old', config);
  await eventually('the write commits', () => old.set('seat', 1));
  const file = await backUp(old);
  const first = await open('first', config, file);
  await eventually('the write commits', () => first.set('lost', 1));
  const cursor = await readCursor(first, 'default');
  const second = await openNamed('second', config, file, 'two');
  await eventually('the write commits', () => second.set('new', 1));
  await expect(readCursor(second, 'default', cursor)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
});

test('both sides report a survivor, and the status says what to do', async () => {
  const old = await openOld();
  const file = await backUp(old);
  await old.set('city', 'Paris');
  const rebuilt = await open('new', { peers: [old.url] }, file);
  for (const [peer, other] of [
    [old, rebuilt],
    [rebuilt, old],
  ] as const) {
    await eventually('the refusal is reported', async () => (await peer.status()).refusedPeers);
    const failure = {
      cause: 'GENERATION_MISMATCH',
      message: expect.stringMatching(/ empty its data directory$/),
    };
    // The state changes during each redial.
    await eventually('the peer is shown as refused', async () => {
      expect(await peer.getPeers()).toMatchObject([{ id: other.id, state: 'down', failure }]);
      return true;
    });
    expect(formatStatus(await peer.status())).toMatch(/GENERATION_MISMATCH: .*new was rebuilt from backup/);
  }
  expect((await cli(['--url', rebuilt.url, 'doctor', '--json'])).stdout).toContain('GENERATION_MISMATCH');
  expect(await rebuilt.get('city')).toBe('Lyon');
});

test('a peer that loses its volume joins the running cluster, although the directory has a newer backup', async () => {
  await backUp(await openOld());
  const a = await open('a', {}, backups);
  await a.set('city', 'Paris');
  await backUp(a);
  await a.delete('city');
  const b = await open('b', { peers: [a.url] }, backups);
  expect(await b.get('city')).toBeUndefined();
  await waitUntilLinked(a, b);
  await b.close();
  const restarted = await open('b', {}, backups);
  expect((await restarted.status()).restoredBackup).toBe((await a.status()).restoredBackup);
});

test('refuses a backup that does not fit, and writes no log', async () => {
  const old = await openOld();
  const file = await backUp(old);
  const truncated = join(peers.folder, 'truncated');
  writeFileSync(truncated, readFileSync(file).subarray(0, -1));
  const cases = [
    ['BACKUP_INVALID', () => open('a', {}, truncated)],
    ['CLUSTER_MISMATCH', () => open('a', { cluster: 'other' }, file)],
    ['BUCKET_UNKNOWN', () => open('a', { buckets: { notes: BUCKETS.notes } }, file)],
    ['CONFIG_INVALID', () => open('a', { buckets: { ...BUCKETS, notes: { policy: 'set' } } }, file)],
    ['CLOCK_DRIFT', () => open('a', {}, file, () => Date.now() - 3_600_000)],
  ] as const;
  for (const [code, start] of cases) await expect(start()).rejects.toMatchObject({ code });
  const logFiles = readdirSync(join(peers.folder, 'a')).filter((name) => name.endsWith('.log'));
  expect(logFiles).toEqual([]);
  const rebuilt = await open('a', {}, file);
  await rebuilt.close();
  const newer = await backUp(old);
  await old.close();
  for (const name of ['old', 'a']) {
    await expect(open(name, {}, newer)).rejects.toMatchObject({ code: 'INVALID_STATE' });
  }
});

test('restores into memory', async () => {
  const file = await backUp(await openOld());
  const rebuilt = await open('a', { storage: 'memory' }, file);
  expect(await rebuilt.get('city')).toBe('Lyon');
});

test.each(['nothing', 'records', 'a private key'])(
  'a secure cluster forms again from a backup with %s',
  async (content) => {
    const secure = {
      security: { mode: 'required' },
      cluster: { secretFile: peers.write('secret', 'x7Kq'.repeat(16)) },
    } as const;
    const old = await openOld(secure);
    const other = await open('other', { ...secure, peers: [old.url] });
    const { token } = await other.createToken('web', { grants: ['read default:*'] });
    await waitUntilLinked(old, other);
    const keys = new TrustStore(
      new KeyPair(peers.read(other, 'key')),
      peers.read(other, 'trustStore').split('\n'),
    );
    const tls = trustFingerprint(formatClusterFingerprint(keys));
    const bytes = old.backup({ withKeys: content !== 'nothing' });
    const key = { pem: peers.read(old, 'key'), fingerprint: (await old.status()).fingerprint as string };
    const destination = await openDestination(backups);
    const backup = content === 'a private key' ? addPrivateKey(bytes, key) : bytes;
    const file = await destination.write(backup);
    await Promise.all([old.close(), other.close()]);
    const [a, b] = await Promise.all([open('a', secure, file), open('b', secure, file)]);
    const c = await open('c', { ...secure, peers: [a.url, b.url] }, file);
    await waitUntilLinked(a, b, c);
    for (const peer of [a, b, c]) {
      expect(await peer.get('city')).toBe('Lyon');
      const expectedTokens = content === 'nothing' ? [] : ['web'];
      expect((await peer.tokens()).map(({ name }) => name)).toEqual(expectedTokens);
      const read = connect(`127.0.0.1:${peer.port}`, { token, tls }).then((db) =>
        db.get('city').finally(() => db.close()),
      );
      if (content === 'a private key') expect(await read).toBe('Lyon');
      else await expect(read).rejects.toMatchObject({ code: 'PEER_REFUSED' });
    }
  },
);
