import { afterEach, describe, expect, test } from '@jest/globals';
import type { Peer, PeerChange } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LONG_MS = 3_600_000;

describe('a value with a TTL', () => {
  const fixture = new PeerFixture({ log: { level: 'fatal' } });
  afterEach(() => fixture.close());

  async function startPair(): Promise<[Peer, Peer]> {
    const one = await fixture.open('one');
    const two = await fixture.open('two', { peers: [one.url] });
    await eventually('the peers are linked', async () =>
      (await two.status()).peers.some(({ state }) => state === 'connected'),
    );
    return [one, two];
  }

  const waitForExpiry = (peer: Peer, key: string): Promise<unknown> =>
    eventually('the value has expired', async () => !(await peer.has(key)), { everyMs: 10 });

  test('expires on time on every peer, notifies watchers once, and leaves the peers in sync', async () => {
    const [one, two] = await startPair();
    const changesSeen: PeerChange[] = [];
    const watch = two.watch();
    void (async () => {
      for await (const change of watch) changesSeen.push(change);
    })();
    await one.set('stays', 1);
    const writtenAt = Date.now();
    await one.set('session', { user: 'Ada' }, { ttlMs: 3000 });
    await eventually('the other peer has the value', () => two.has('session'));
    expect(await two.entry('session')).toMatchObject({
      value: { user: 'Ada' },
      expiresAt: expect.any(Number),
    });
    await eventually('the key is counted', async () => (await two.buckets())['default']?.keys === 2);
    expect((await two.status()).buckets['default']).toMatchObject({ keys: 2, tombstones: 0 });
    await Promise.all([waitForExpiry(one, 'session'), waitForExpiry(two, 'session')]);
    expect(Date.now() - writtenAt).toBeGreaterThanOrEqual(2995);
    // The watcher sees the two writes and the expiry.
    await eventually('the watcher is notified', () => changesSeen.length === 3);
    const ofSession = changesSeen.filter(({ key }) => key === 'session');
    expect(ofSession.map(({ deleted }) => deleted)).toEqual([undefined, true]);
    const keys: string[] = [];
    for await (const key of two.keys()) keys.push(key);
    expect(keys).toEqual(['stays']);
    // Each peer updates its count when its own timer fires.
    await eventually('the writer counts one key', async () => (await one.buckets())['default']?.keys === 1);
    const [statusOfOne, statusOfTwo] = await Promise.all([one.status(), two.status()]);
    const bucket = statusOfOne.buckets['default'];
    expect(bucket?.hash).toEqual(statusOfTwo.buckets['default']?.hash);
    expect(bucket?.keys).toBe(1);
    const comparisons = await one.verify();
    expect(comparisons.map(({ result }) => result)).toEqual(['equal']);
    expect(await one.delete('session')).toMatchObject({ found: false });
  });

  test('is counted as a key by the first status call', async () => {
    const peer = await fixture.open('one');
    await peer.set('session', 1, { ttlMs: LONG_MS });
    expect((await peer.status()).buckets['default']).toMatchObject({ keys: 1, tombstones: 0 });
  });

  test('stops expiring when overwritten or touched without a TTL, and can be renewed or deleted early', async () => {
    let now = Date.now();
    const peer = await fixture.open('one', { storage: 'memory' }, { clock: () => now });
    for (const key of ['plain', 'renewed', 'kept', 'deleted', 'gone']) {
      await peer.set(key, key, { ttlMs: 250 });
    }
    await peer.set('plain', 'for ever');
    expect(await peer.touch('renewed', { ttlMs: LONG_MS })).toMatchObject({ found: true });
    await peer.touch('kept');
    expect(await peer.delete('deleted')).toMatchObject({ found: true });
    expect(await peer.get('deleted')).toBeUndefined();
    now += 250;
    await waitForExpiry(peer, 'gone');
    expect(await peer.getMany(['plain', 'renewed', 'kept', 'gone'])).toEqual([
      'for ever',
      'renewed',
      'kept',
      undefined,
    ]);
    expect(await peer.entry('kept')).not.toHaveProperty('expiresAt');
    expect(await peer.touch('gone', { ttlMs: 100 })).toEqual({ found: false });
    await peer.set('gone', 'again', { ifVersion: null });
    await peer.batch([{ key: 'batch', value: 1, ttlMs: 50 }]);
    now += 50;
    await waitForExpiry(peer, 'batch');
  });

  test('survives a restart and still expires afterwards', async () => {
    let now = Date.now();
    const options = { clock: () => now };
    const peer = await fixture.open('one', {}, options);
    await peer.set('long', 1, { ttlMs: LONG_MS });
    await peer.set('short', 2, { ttlMs: 500 });
    await peer.close();
    const again = await fixture.open('one', {}, options);
    const changes = again.watch();
    expect(await again.getMany(['long', 'short'])).toEqual([1, 2]);
    // The peer scans the store for values with a TTL in the background, and emits an expiry only for those.
    await eventually('the scan is complete', async () => (await again.buckets())['default']?.keys === 2);
    now += 500;
    expect((await changes.next()).value).toMatchObject({ key: 'short', deleted: true });
    expect(await again.getMany(['long', 'short'])).toEqual([1, undefined]);
  });

  test('is hidden but not deleted when a clock jumps ahead, and only on the peer with that clock', async () => {
    let ahead = 0;
    const [one] = await startPair();
    await one.set('k', 'v', { ttlMs: LONG_MS / 2 });
    const wrong = await fixture.open('wrong', {}, { clock: () => Date.now() + ahead });
    await wrong.set('own', 'v', { ttlMs: LONG_MS / 2 });
    ahead = LONG_MS;
    expect(await wrong.get('own')).toBeUndefined();
    expect(await one.get('k')).toBe('v');
    ahead = 0;
    expect(await wrong.get('own')).toBe('v');
  });

  test('does not expire early on a peer with a slightly wrong clock, because neighbours correct the time', async () => {
    const [one, two] = await startPair();
    const ahead = await fixture.open(
      'ahead',
      { peers: [one.url, two.url] },
      { clock: () => Date.now() + 50_000 },
    );
    await eventually('the peer is linked to both others', async () => {
      const status = await ahead.status();
      const linked = status.peers.filter(({ state }) => state === 'connected');
      return linked.length === 2;
    });
    await one.set('k', 'v', { ttlMs: 30_000 });
    await eventually('the value is replicated', () => ahead.has('k'));
    await ahead.set('own', 'v', { ttlMs: 300 });
    await ahead.set('later', 'v');
    await eventually('the writes are replicated', () => one.has('later'));
    await waitForExpiry(one, 'own');
  });

  test('is rejected in a siblings bucket, and when the TTL is invalid', async () => {
    const peer = await fixture.open('one', { storage: 'memory', buckets: { carts: { policy: 'siblings' } } });
    await expect(peer.set('k', 1, { bucket: 'carts', ttlMs: 10 })).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
    for (const ttlMs of [0, -1, 1.5, '1s', 1e15]) {
      await expect(peer.set('k', 1, { ttlMs: ttlMs as number })).rejects.toMatchObject({
        code: 'ARGUMENT_INVALID',
      });
    }
    await peer.set('k', 1, { bucket: 'carts' });
    await expect(peer.touch('k', { bucket: 'carts' })).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
  });
});
