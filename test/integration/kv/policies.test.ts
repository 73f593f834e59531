import { afterEach, describe, expect, test } from '@jest/globals';
import type { Peer, ConfigInput, PeerChange } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const BUCKETS = {
  orders: { policy: 'fww' },
  carts: { policy: 'siblings' },
  visits: { policy: 'counter' },
  tags: { policy: 'set' },
} as const;

/**
 * In-process peers with one bucket per policy. The peers accept writes while disconnected, and connect
 * afterwards.
 */
describe('peers that write concurrently', () => {
  const embedded = new PeerFixture({ log: { level: 'fatal' } });
  afterEach(() => embedded.close());

  /**
   * Starts a peer whose clock offset depends on its name: 0 ms for "a", 50 ms ahead for "b", 100 ms ahead for
   * "c", and so on. The offsets make the order of writes from different peers predictable.
   */
  function start(name: string, config: Partial<ConfigInput> = {}, now = Date.now): Promise<Peer> {
    const gossip = { durableWatermarkIntervalMs: 50, antiEntropyMs: [50, 200] } as const;
    const ahead = 50 * (name.charCodeAt(0) - 'a'.charCodeAt(0));
    const clock = (): number => now() + ahead;
    return embedded.open(name, { buckets: BUCKETS, gossip, ...config }, { clock });
  }

  async function synced(...peers: Peer[]): Promise<void> {
    await eventually('all peers are in sync', async () => {
      await Promise.all(peers.map((peer) => peer.checkSync()));
      const statuses = await Promise.all(peers.map((peer) => peer.status()));
      if (!statuses.every(({ inSync }) => inSync)) return false;
      const states = statuses.map(({ buckets }) => {
        const hashes = Object.values(buckets).map(({ hash }) => hash);
        return hashes.join();
      });
      return new Set(states).size === 1;
    });
  }

  test('converge according to each policy', async () => {
    const a = await start('a');
    const b = await start('b');
    const carts = { bucket: 'carts' };
    const visits = { bucket: 'visits' };
    const tags = { bucket: 'tags' };
    const orders = { bucket: 'orders' };
    await a.set('order', 'from a', orders);
    await b.set('order', 'from b', orders);
    await a.set('cart', ['milk'], carts);
    await b.set('cart', ['bread'], carts);
    await a.incr('page', 3, visits);
    await b.incr('page', -1, visits);
    await a.sadd('article', ['x', 'y'], tags);
    await b.sadd('article', ['y', 'z'], tags);
    await b.srem('article', 'y', tags);
    await b.addPeer(a.url);
    await synced(a, b);
    for (const peer of [a, b]) {
      expect(await peer.get('order', orders)).toBe('from a');
      const siblings = await peer.siblings('cart', carts);
      expect(siblings.values.map(({ value }) => value)).toEqual([['milk'], ['bread']]);
      expect(await peer.get('cart', carts)).toEqual(['bread']);
      expect(await peer.get('page', visits)).toBe(2);
      expect(await Array.fromAsync(peer.smembers('article', tags))).toEqual(['x', 'y', 'z']);
    }
    const { context } = await b.siblings<string[]>('cart', carts);
    await b.set('cart', ['milk', 'bread'], { ...carts, context });
    await a.srem('article', ['x', 'y'], tags);
    await synced(a, b);
    for (const peer of [a, b]) {
      expect((await peer.siblings('cart', carts)).values).toMatchObject([{ value: ['milk', 'bread'] }]);
      expect(await peer.get('article', tags)).toEqual(['z']);
    }
  });

  test('a write waits for the versions in its context, and is rejected if they do not arrive', async () => {
    const a = await start('a');
    const b = await start('b');
    await a.set('cart', 'milk', { bucket: 'carts' });
    const { context } = await a.siblings('cart', { bucket: 'carts' });
    const options = { bucket: 'carts', context };
    await expect(b.delete('cart', options)).rejects.toMatchObject({ code: 'CATCHING_UP', retryable: true });
    await Promise.all([b.set('cart', 'bread', options), b.addPeer(a.url)]);
    expect((await b.siblings('cart', { bucket: 'carts' })).values).toMatchObject([{ value: 'bread' }]);
  });

  test('a watch reports each change once, in the format of the policy', async () => {
    const a = await start('a');
    const b = await start('b');
    await b.addPeer(a.url);
    await synced(a, b);
    const sums = b.watch({ bucket: 'visits' });
    const setMembers = b.watch({ bucket: 'tags' });
    // Wait for each change before making the next write. Otherwise peer b could receive several writes
    // together and report them as one change.
    const next = async (changes: AsyncIterator<PeerChange>): Promise<PeerChange | undefined> => {
      const result = await changes.next();
      return result.done === true ? undefined : result.value;
    };
    await a.incr('page', 2, { bucket: 'visits' });
    expect(await next(sums)).toMatchObject({ value: 2 });
    await a.incr('page', 3, { bucket: 'visits' });
    expect(await next(sums)).toMatchObject({ value: 5 });
    await a.sadd('article', 'x', { bucket: 'tags' });
    expect(await next(setMembers)).toMatchObject({ key: 'article', member: 'x', added: true });
    await a.srem('article', 'x', { bucket: 'tags' });
    expect(await next(setMembers)).toMatchObject({ key: 'article', member: 'x', added: false });
  });

  test('explain names the peer that wrote a value and the peer that delivered it', async () => {
    const a = await start('a');
    const firstRun = await start('b');
    await a.set('city', 'Lyon');
    await firstRun.set('city', 'Paris');
    // Without the restart, a lazy push of the recent write could arrive before the delta.
    await firstRun.close();
    const b = await start('b');
    await b.addPeer(a.url);
    await synced(a, b);
    await eventually('a knows the writer id of b', async () => {
      const { writes } = await a.explain('city');
      return writes[0]?.peer?.name === 'b';
    });
    const { writes, replaced } = await a.explain<string>('city');
    const [row] = await Array.fromAsync(a.entries({ prefix: 'city' }));
    const { version, timestamp } = row ?? { version: '', timestamp: '' };
    expect(writes).toEqual([
      {
        value: 'Paris',
        version,
        timestamp,
        time: expect.any(Number),
        writerId: version.split('.')[0],
        peer: { id: b.id, name: 'b' },
        received: { at: expect.any(Number), via: 'delta', peer: { id: b.id, name: 'b' } },
      },
    ]);
    expect(replaced).toMatchObject([
      { preview: '"Lyon"', peer: { id: a.id, name: 'a' }, received: { via: 'written' } },
    ]);
    await b.set('city', 'Nice');
    await eventually('a has the write', async () => (await a.get('city')) === 'Nice');
    expect((await a.explain('city')).writes[0]?.received).toMatchObject({ via: 'push', peer: { id: b.id } });
  });

  test('explain shows a replaced write from before the restart', async () => {
    const former = await start('a');
    await former.set('city', 'Lyon');
    await former.close();
    const a = await start('a');
    await a.set('city', 'Paris');
    expect((await a.explain('city')).replaced).toMatchObject([
      { preview: '"Lyon"', peer: { id: a.id, name: 'a' }, received: null, replacedAt: expect.any(Number) },
    ]);
  });

  test('status on both peers reports the replication lag per bucket, and when the lag began', async () => {
    const before = Date.now();
    const aheadMs = { a: 0, b: 0 };
    const a = await start('a', {}, () => Date.now() + aheadMs.a);
    const b = await start('b', {}, () => Date.now() + aheadMs.b);
    await b.addPeer(a.url);
    await synced(a, b);
    // Peer b's clock is ahead by more than the drift that peer a tolerates. Peer a therefore defers b's write
    // until the test advances a's clock too.
    aheadMs.b = 600_000;
    await b.incr('page', 1, { bucket: 'visits' });
    const since = expect.any(Number);
    const lags = await eventually('both peers know that a is behind', async () => {
      const here = (await a.status()).peers[0];
      const there = (await b.status()).peers[0];
      if (here?.behind !== 1) return undefined;
      if (there?.ahead !== 1) return undefined;
      return { atA: here.buckets, atB: there.buckets };
    });
    expect(lags?.atA).toEqual({ visits: { behind: 1, ahead: 0, since } });
    expect(lags?.atB).toEqual({ visits: { behind: 0, ahead: 1, since } });
    expect(lags?.atA['visits']?.since).toBeGreaterThanOrEqual(before);
    expect(lags?.atB['visits']?.since).toBeGreaterThanOrEqual(before);
    aheadMs.a = aheadMs.b;
    await synced(a, b);
    expect((await a.status()).peers[0]?.buckets).toEqual({});
    expect((await b.status()).peers[0]?.buckets).toEqual({});
  });

  test('status reports the lag of an offline member, based on its last announcement', async () => {
    const a = await start('a');
    const b = await start('b');
    await b.addPeer(a.url);
    // Let the peers sync first. A peer that has not heard of any other member would garbage-collect
    // tombstones immediately.
    await synced(a, b);
    await a.set('k', 1, { acks: 2 });
    await a.delete('k');
    // The tombstone is garbage-collected only after peer b has announced that it has both writes.
    await eventually(
      'b has announced both',
      async () => (await a.status()).buckets['default']?.tombstones === 0,
    );
    await synced(a, b);
    await b.close();
    // Wait until peer a notices the disconnect. Until then, it would count the writes it sends as delivered.
    await eventually('a has noticed that b left', async () => (await a.getPeers())[0]?.direction === null);
    await a.setMany([
      ['k', 2],
      ['l', 3],
    ]);
    await eventually('b lacks two writes', async () => (await a.status()).peers[0]?.ahead === 2);
    const [offline] = (await a.status()).peers;
    expect(offline?.state).not.toBe('connected');
    expect(offline?.buckets).toEqual({ default: { behind: 0, ahead: 2, since: expect.any(Number) } });
    await a.removePeer(b.id, { evict: true });
    expect((await a.status()).peers).toEqual([]);
  });

  test('lists the remaining members of a set with many tombstones', async () => {
    const a = await start('a', { gossip: { durableWatermarkIntervalMs: 60_000 } });
    const bucket = 'tags';
    const many = Array.from({ length: 5000 }, (_, i) => `m${i}`);
    for (let i = 0; i < many.length; i += 1000) {
      await a.sadd('large', many.slice(i, i + 1000), { bucket });
      await a.srem('large', many.slice(i, i + 1000), { bucket });
    }
    await a.sadd('large', 'z', { bucket });
    expect((await a.status()).buckets[bucket]).toMatchObject({ keys: 1, tombstones: 5000 });
    expect(await Array.fromAsync(a.smembers('large', { bucket }))).toEqual(['z']);
    expect(await Array.fromAsync(a.keys({ bucket }))).toEqual(['large']);
    expect(await Array.fromAsync(a.entries({ bucket }))).toMatchObject([{ key: 'large', value: ['z'] }]);
    expect(await a.get('large', { bucket })).toEqual(['z']);
    expect(await a.delete('large', { bucket })).toMatchObject({ found: true });
    expect(await Array.fromAsync(a.keys({ bucket }))).toEqual([]);
  });

  test('a bucket with mismatched policies is not replicated, and status reports it', async () => {
    const a = await start('a');
    const b = await start('b', { buckets: { ...BUCKETS, visits: { policy: 'lww' } } });
    await b.addPeer(a.url);
    await a.set('k', 1);
    await a.incr('page', 1, { bucket: 'visits' });
    await eventually('the matching bucket is replicated', async () => (await b.get('k')) === 1);
    await Promise.all([a.checkSync(), b.checkSync()]);
    const reasons = [
      [a, 'its policy is lww on the remote peer and counter on this peer'],
      [b, 'its policy is counter on the remote peer and lww on this peer'],
    ] as const;
    for (const [peer, reason] of reasons) {
      const { peers, buckets, inSync } = await peer.status();
      expect(peers).toMatchObject([{ refused: { visits: reason }, behind: 0, ahead: 0 }]);
      expect(buckets['default']).toMatchObject({ inSync: true });
      expect(buckets['visits']?.inSync).toBe(false);
      expect(inSync).toBe(false);
    }
    expect(await b.get('page', { bucket: 'visits' })).toBeUndefined();
  });

  test('status names the peer that blocks tombstone garbage collection, until that peer is evicted', async () => {
    const a = await start('a');
    const b = await start('b');
    await b.addPeer(a.url);
    // The second ack requires the member record of peer b.
    await a.set('k', 1, { acks: 2 });
    await synced(a, b);
    const gone = { id: b.id, url: b.url };
    await eventually(
      'b is a member',
      async () => (await a.status()).buckets['default']?.gcBlockedBy.length === 0,
    );
    await b.close();
    await a.delete('k');
    const held = await eventually('b blocks tombstone collection', async () => {
      const { buckets } = await a.status();
      return buckets['default']?.gcBlockedBy.find(({ peer }) => peer === gone.id);
    });
    expect(held).toEqual({ peer: gone.id, name: 'b', since: expect.any(Number) });
    expect((await a.status()).buckets['default']).toMatchObject({ tombstones: 1, keys: 0 });
    await a.removePeer(gone.url, { evict: true });
    await eventually(
      'the tombstone is gone',
      async () => (await a.status()).buckets['default']?.tombstones === 0,
    );
    expect((await a.status()).buckets['default']).toMatchObject({
      gcBlockedBy: [],
      gcWatermark: expect.any(Object),
    });
    await expect(a.removePeer('no-such-peer-00000000', { evict: true })).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  test('getMany lets the event loop run while it reads many sets', async () => {
    const tags = (await start('a')).bucket('tags');
    const setMembers = Array.from({ length: 50 }, (_, i) => `member-${i}`.padEnd(100, '.'));
    await tags.sadd('k', setMembers);
    let hasYielded = false;
    const reading = tags.getMany(Array<string>(100).fill('k'));
    setImmediate(() => (hasYielded = true));
    expect(await reading).toHaveLength(100);
    expect(hasYielded).toBe(true);
  });

  test('accepts values typed with interfaces and classes', async () => {
    interface City {
      readonly name: string;
      readonly people?: number;
      readonly districts: readonly string[];
    }
    const a = await start('a', { storage: 'memory' });
    const city: City = { name: 'Lyon', districts: ['Croix-Rousse'] };
    await a.set('city', city);
    expect((await a.get<City>('city'))?.districts).toEqual(['Croix-Rousse']);
    class Visit {
      readonly at = new Date(0);
      readonly where: City | undefined = undefined;
      isLate(): boolean {
        return this.at.getTime() > 0;
      }
    }
    await a.set('visit', new Visit());
    await a.setMany([
      ['visits', [new Visit()]],
      ['city', city],
      ['number', 1],
    ]);
    expect(await a.get('visits')).toEqual([{ at: '1970-01-01T00:00:00.000Z' }]);
    const refused = { code: 'VALUE_INVALID' };
    // JSON would serialize a Map as {}.
    await expect(a.set('city', new Map() as never)).rejects.toMatchObject(refused);
    // @ts-expect-error JSON would serialize undefined as null
    await expect(a.set('city', [undefined])).rejects.toMatchObject(refused);
    // @ts-expect-error setMany checks its values in the same way
    await expect(a.setMany([['city', { people: 1n }]])).rejects.toMatchObject(refused);
  });
});
