import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Peer, RumeurError, type Json, type PeerChange } from '../../../src/index.ts';
import { KvService } from '../../../src/services/kv/kv-service.ts';
import { Replica } from '../../../src/replica/replica.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const MIB = 2 ** 20;
/** With its two quotes, a string of this length reaches the size limit of a value. */
const MAX_STRING_LENGTH = MIB - 2;

/** Tests the library API the way an application that embeds a peer would use it. */
describe('Peer', () => {
  const embedded = new PeerFixture({ log: { level: 'fatal' } });
  afterEach(() => embedded.close());

  test('sets, gets and deletes values, and keeps them across a restart', async () => {
    const peer = await embedded.open('one');
    const value: Json = { list: [1, 'two', null, { deep: true }], __proto__: 3 };
    const { version, timestamp } = await peer.set('city', value);
    // A version is a writer id and a sequence number.
    expect(version).toMatch(/^[\w-]{21}\.1$/);
    expect(timestamp).toMatch(/^[0-9a-f]{16}$/);
    expect(await peer.get('city')).toEqual(value);
    expect(await peer.get('nothing')).toBeUndefined();
    expect(await peer.delete('nothing')).toEqual({
      found: false,
      version: expect.any(String),
      timestamp: expect.any(String),
    });
    await peer.set('gone', 1);
    expect(await peer.delete('gone')).toMatchObject({ found: true });
    await peer.close();

    const again = await embedded.open('one');
    expect(again.id).toBe(peer.id);
    expect(await again.get('city')).toEqual(value);
    expect(await again.get('gone')).toBeUndefined();
    const writerId = version.slice(0, 21);
    const fifthWrite = await again.set('next', 1);
    expect(fifthWrite.version).toMatch(new RegExp(`^${writerId}\\.5$`));
  });

  test('iterates over any number of keys and entries in byte order', async () => {
    const peer = await embedded.open('one', { storage: 'memory' });
    const keys = Array.from({ length: 2500 }, (_, i) => `k${String(i).padStart(4, '0')}`);
    const rows = [...keys].reverse().map((key, i) => [key, i] as const);
    for (let i = 0; i < rows.length; i += 1000) await peer.setMany(rows.slice(i, i + 1000));
    await peer.setMany([
      ['\u{1f600}', 'astral'],
      ['\uffee', 'below it in bytes, above it in UTF-16'],
    ]);
    const seen: string[] = [];
    for await (const key of peer.keys()) seen.push(key);
    expect(seen).toEqual([...keys, '\uffee', '\u{1f600}']);
    const some: Json[] = [];
    for await (const { value } of peer.entries({ prefix: 'k000', after: 'k0007' })) some.push(value);
    // The values count down from 2,499, and these are the values of `k0008` and `k0009`.
    expect(some).toEqual([2491, 2490]);
  });

  test('limits a page of large values by its size in bytes, long before the limit of 1,000 rows', async () => {
    const peer = await embedded.open('one', { storage: 'memory' });
    const value = 'x'.repeat(MIB / 4);
    for (let i = 0; i < 20; i++) await peer.set(`k${i}`, value);
    await peer.set('l', 'y'.repeat(MAX_STRING_LENGTH));
    const scan = jest.spyOn(KvService.prototype, 'scan');
    const seen: string[] = [];
    for await (const { key } of peer.entries()) seen.push(key);
    const pages = await Promise.all(
      scan.mock.results.map(async ({ value }) => value as ReturnType<KvService['scan']>),
    );
    scan.mockRestore();
    expect(seen).toHaveLength(21);
    // Four of the 20 smaller values would exceed 1 MiB. The largest value gets a page of its own.
    expect(pages.map(({ rows }) => rows.length)).toEqual([3, 3, 3, 3, 3, 3, 2, 1]);
  });

  test('setMany is atomic', async () => {
    const peer = await embedded.open('one');
    const rows: [string, Json][] = [
      ['a', 1],
      ['a', 2],
      ['', 3],
    ];
    await expect(peer.setMany(rows)).rejects.toMatchObject({ code: 'KEY_INVALID' });
    expect(await peer.get('a')).toBeUndefined();
    const written = await peer.setMany(rows.slice(0, 2));
    const sequenceNumbers = written.map(({ version }) => version.split('.')[1]);
    expect(sequenceNumbers).toEqual(['1', '2']);
    expect(await peer.get('a')).toBe(2);
  });

  test('watch reports local and remote changes until the loop exits', async () => {
    const one = await embedded.open('one');
    const two = await embedded.open('two', { peers: [one.url] });
    const changes: PeerChange[] = [];
    const watching = (async () => {
      for await (const change of two.watch({ prefix: 'c' })) {
        changes.push(change);
        if (change.deleted) break;
      }
    })();
    await one.set('city', 'Lyon');
    await one.set('other', 1);
    // On a new link, a pushed write can arrive before the initial sync delivers an earlier write.
    await eventually('both writes are replicated', async () =>
      (await two.getMany(['city', 'other'])).every(Boolean),
    );
    await two.set('colour', null);
    await two.delete('city');
    await watching;
    expect(changes.map(({ key, value, deleted }) => ({ key, value, deleted }))).toEqual([
      { key: 'city', value: 'Lyon' },
      { key: 'colour', value: null },
      { key: 'city', deleted: true },
    ]);
  });

  test('an unread watch ends with WATCH_OVERFLOW instead of buffering without limit', async () => {
    const peer = await embedded.open('one', { storage: 'memory' });
    const changes = peer.watch();
    for (let i = 0; i < 70; i++) await peer.set('k', 'x'.repeat(MAX_STRING_LENGTH));
    await expect(drain(changes)).rejects.toMatchObject({ code: 'WATCH_OVERFLOW' });
    expect(await changes.next()).toEqual({ done: true, value: undefined });
  });

  test('rejects invalid input asynchronously, with an error code', async () => {
    const peer = await embedded.open('one');
    await expect(peer.set('k', Number.NaN)).rejects.toMatchObject({ code: 'VALUE_INVALID' });
    await expect(peer.set(7 as unknown as string, 1)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    await expect(peer.get('k', { bucket: 'no such' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
    for (const wrong of [{ buckt: 'x' }, 'x', { bucket: 'default', prefix: '' }]) {
      await expect(peer.set('k', 1, wrong as object)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
      await expect(peer.get('k', wrong as object)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
    await expect(peer.watch('zz' as unknown as object).next()).rejects.toThrow(
      /got a string instead of an options object/,
    );
    await expect(peer.keys({ prefx: 'a' } as object).next()).rejects.toThrow(/unknown option "prefx"/);
    await expect(peer.setMany({ m: 1 } as never)).rejects.toThrow(/list of \[key, value\] pairs/);
    await expect(peer.setMany([['a']] as never)).rejects.toThrow(/pair 0/);
    await expect(peer.addPeer(peer.url)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
    await expect(peer.removePeer('localhost:9')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    // eslint-disable-next-line no-restricted-properties -- opening is the subject
    await expect(Peer.open({ port: -1 })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
    // eslint-disable-next-line no-restricted-properties -- opening is the subject
    await expect(Peer.open(join(embedded.folder, 'none.json'))).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
    });
  });

  test.each<[what: string, act: (peer: Peer) => unknown, code: string]>([
    ['after, too long', (peer) => Array.fromAsync(peer.entries({ after: 'x'.repeat(9000) })), 'KEY_INVALID'],
    ['after, a number', (peer) => Array.fromAsync(peer.keys({ after: 5 as never })), 'ARGUMENT_INVALID'],
    ['prefix of a watch, a number', (peer) => peer.watch({ prefix: 5 as never }).next(), 'ARGUMENT_INVALID'],
    ['addPeer, null', (peer) => peer.addPeer(null as never), 'ARGUMENT_INVALID'],
    ['removePeer, a fraction', (peer) => peer.removePeer(30.01 as never), 'ARGUMENT_INVALID'],
    ['setMany, null', (peer) => peer.setMany(null as never), 'ARGUMENT_INVALID'],
    ['options of get, null', (peer) => peer.get('k', null as never), 'ARGUMENT_INVALID'],
    ['options of delete, null', (peer) => peer.delete('k', null as never), 'ARGUMENT_INVALID'],
    ['options of setMany, null', (peer) => peer.setMany([['k', 1]], null as never), 'ARGUMENT_INVALID'],
    ['options of entries, null', (peer) => Array.fromAsync(peer.entries(null as never)), 'ARGUMENT_INVALID'],
    ['options of watch, null', (peer) => peer.watch(null as never).next(), 'ARGUMENT_INVALID'],
  ])('throws a RumeurError for an invalid argument: %s', async (_what, act, code) => {
    const peer = await embedded.open('one', { storage: 'memory' });
    const thrown = await Promise.resolve()
      .then(() => act(peer))
      .catch((error: unknown) => error);
    expect(thrown).toBeInstanceOf(RumeurError);
    expect(thrown).toMatchObject({ code });
  });

  test('a port or data directory in use fails with IN_USE and leaves nothing behind', async () => {
    const peer = await embedded.open('one');
    await expect(embedded.open('two', { port: peer.port })).rejects.toMatchObject({ code: 'IN_USE' });
    const logFiles = readdirSync(join(embedded.folder, 'two')).filter((name) => name.endsWith('.log'));
    expect(logFiles).toEqual([]);
    await expect(embedded.open('three', { dataDir: join(embedded.folder, 'one') })).rejects.toMatchObject({
      code: 'IN_USE',
    });
    await embedded.open('two');
  });

  test('reports that a peer is already open in this process', async () => {
    const peer = await embedded.open('one');
    const twice = {
      code: 'IN_USE',
      message: expect.stringContaining('this peer is already open in this process'),
    };
    await expect(embedded.open('one')).rejects.toMatchObject(twice);
    await peer.close();
    await embedded.open('one');
  });

  test('close ends watches, keeps acknowledged writes, and can be called twice', async () => {
    const peer = await embedded.open('one');
    const changes = peer.watch();
    const writes = Array.from({ length: 500 }, (_, i) => peer.set(`k${i}`, i).then(() => i));
    const [outcomes] = await Promise.all([Promise.allSettled(writes), peer.close(), peer.close()]);
    await drain(changes);
    await expect(peer.get('k')).rejects.toMatchObject({ code: 'CLOSED' });
    await expect(peer.watch().next()).rejects.toThrow(/closed/);
    const again = await embedded.open('one');
    for (const outcome of outcomes) {
      if (outcome.status === 'fulfilled') expect(await again.get(`k${outcome.value}`)).toBe(outcome.value);
    }
  });

  test('a peer reports that it is out of sync when it loses its last link', async () => {
    const one = await embedded.open('one');
    expect((await one.status()).inSync).toBe(true);
    const two = await embedded.open('two', { peers: [one.url] });
    await eventually(
      'the peers are in sync',
      async () => (await one.status()).inSync && (await two.status()).inSync,
    );
    await one.close();
    await eventually('the peer is out of sync', async () => !(await two.status()).inSync);
  });

  test('after an internal error, a peer stays readable, reports that it is unlinked and out of sync, and recovers', async () => {
    const one = await embedded.open('one');
    const two = await embedded.open('two', { peers: [one.url], log: { level: 'silent' } });
    await embedded.open('three', { peers: [two.url] });
    await two.set('k', 1);
    const states = async (): Promise<string[]> => (await two.getPeers()).map(({ state }) => state);
    await eventually(
      'all are in sync',
      async () => (await two.status()).inSync && (await states()).length === 2,
    );
    await eventually('both are linked', async () => (await states()).every((state) => state === 'connected'));
    const repairReplica = breakReplica(two.id);
    await expect(two.set('k', 2)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(await two.status()).toMatchObject({
      readOnly: true,
      failure: { code: 'INTERNAL', message: 'broken' },
      disk: { state: 'ok' },
      inSync: false,
      buckets: { default: { inSync: false } },
    });
    expect((await states()).filter((state) => state === 'connected')).toEqual([]);
    const peersWithTraffic = (await two.status()).peers.filter(({ traffic }) => traffic !== undefined);
    expect(peersWithTraffic).toEqual([]);
    await eventually('the peer is readable', async () => {
      const value = await two.get('k').catch(() => undefined);
      return value === 1;
    });
    repairReplica();
    await eventually('the peer is writable', async () => !(await two.status()).readOnly);
    await two.set('k', 3);
    await eventually('the write is replicated', async () => (await one.get('k')) === 3);
  });

  test('a leader whose replica has failed reports that there is no leader, in its status and the cluster status', async () => {
    const [port = 0] = await findFreePorts(1);
    const buckets = { default: { policy: 'leader', voters: [port] } } as const;
    const peer = await embedded.open('one', { port, buckets, log: { level: 'silent' } });
    await eventually('the peer is the leader', () => peer.set('k', 1));
    const repairReplica = breakReplica(peer.id);
    await expect(peer.set('k', 2)).rejects.toMatchObject({ code: 'INTERNAL' });
    const failed = {
      leadership: { role: 'follower', leader: null, failureTolerance: -1 },
      writeError: { code: 'INTERNAL' },
    };
    const { buckets: status } = await peer.status();
    const clusterStatus = peer.clusterStatus();
    expect(status['default']).toMatchObject(failed);
    const [ownRow] = (await clusterStatus).peers;
    expect(ownRow?.status?.buckets['default']).toMatchObject(failed);
    repairReplica();
  });

  test('a standalone in-memory peer also recovers from an internal error', async () => {
    const peer = await embedded.open('one', { storage: 'memory', log: { level: 'silent' } });
    await peer.set('k', 1);
    const repairReplica = breakReplica(peer.id);
    await expect(peer.set('k', 2)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(await peer.status()).toMatchObject({ readOnly: true, inSync: false, peers: [] });
    repairReplica();
    await eventually('the peer is writable', async () => !(await peer.status()).readOnly);
    expect(await peer.get('k')).toBe(1);
  });

  test('buckets have separate key spaces, which stay separate after replication', async () => {
    const buckets = { notes: { policy: 'lww' as const } };
    const one = await embedded.open('one', { buckets });
    const two = await embedded.open('two', { buckets, peers: [one.url] });
    await one.set('k', 'in default');
    await one.set('k', 'in notes', { bucket: 'notes' });
    await eventually('both have arrived', async () => {
      if ((await two.get('k')) !== 'in default') return false;
      return (await two.get('k', { bucket: 'notes' })) === 'in notes';
    });
  });
});

/** Reads and discards the items until the iterator ends. */
async function drain(items: AsyncIterator<unknown>): Promise<void> {
  let result = await items.next();
  while (!result.done) result = await items.next();
}

/**
 * Makes the peer's replica throw on every event that it handles.
 * @returns a function that repairs the replica
 */
function breakReplica(peer: string): () => void {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- called with an explicit `this` below
  const { handle } = Replica.prototype;
  const spy = jest.spyOn(Replica.prototype, 'handle').mockImplementation(function (this: Replica, ...args) {
    if (this.peerId === peer) throw new Error('broken');
    return handle.apply(this, args);
  });
  return () => spy.mockRestore();
}
