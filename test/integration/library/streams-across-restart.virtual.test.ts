import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { Replica } from '../../../src/replica/replica.ts';
import { TtlTracker } from '../../../src/services/kv/ttl-tracker.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

afterEach(() => void jest.restoreAllMocks());

/** Makes each turn of the peer's replica throw, until the returned function is called. */
async function crashReplica(peer: Peer): Promise<() => void> {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- called with an explicit `this` below
  const { handle } = Replica.prototype;
  const spy = jest.spyOn(Replica.prototype, 'handle').mockImplementation(function (this: Replica, ...args) {
    if (this.peerId === peer.id) throw new TypeError('a mistake');
    return handle.apply(this, args);
  });
  await expect(peer.publish('unused', 1)).rejects.toMatchObject({ code: 'INTERNAL' });
  return () => spy.mockRestore();
}

const waitUntilWritable = (peer: Peer) =>
  eventually('the peer is writable', async () => !(await peer.status()).readOnly);

async function restartReplica(peer: Peer): Promise<void> {
  const repair = await crashReplica(peer);
  repair();
  await waitUntilWritable(peer);
}

/** Returns a list that receives the values of a stream, and the code of its error. */
function collect(stream: AsyncIterable<object>): unknown[] {
  const values: unknown[] = [];
  const read = async (): Promise<void> => {
    for await (const item of stream) {
      if ('value' in item) values.push(item.value);
    }
  };
  read().catch((error: unknown) => values.push((error as { code: string }).code));
  return values;
}

const waitForLength = (values: unknown[], length: number) =>
  eventually(`the stream has ${length} items`, () => values.length >= length);

type Open = (peer: Peer, fixture: PeerFixture) => Promise<Database>;

describe.each<[string, Open]>([
  ['an embedded peer', (peer) => Promise.resolve(peer)],
  ['a client', async (peer, fixture) => fixture.track(await connect(peer.url))],
])('across a restart of the replica, %s', (_name, open) => {
  test('keeps its view, feed and watch, and repeats no change', async () => {
    await using fixture = new PeerFixture();
    const peer = await fixture.open('one');
    const db = await open(peer, fixture);
    const view = db.view({ prefix: 'flag:' });
    const feed = collect(db.changes({ prefix: 'flag:', since: 'start' }));
    const watch = collect(db.watch({ prefix: 'flag:' }));
    await db.set('flag:sale', 'on');
    await Promise.all([view.ready, waitForLength(feed, 1), waitForLength(watch, 1)]);
    await restartReplica(peer);
    await peer.set('flag:beta', 'off');
    await Promise.all([waitForLength(feed, 2), waitForLength(watch, 2)]);
    expect(feed).toEqual(['on', 'off']);
    expect(watch).toEqual(['on', 'off']);
    await eventually('the view has the change', () => view.get('flag:beta') === 'off');
  });

  test('gets the change that the bug kept from its watch', async () => {
    await using fixture = new PeerFixture();
    const peer = await fixture.open('one');
    const db = await open(peer, fixture);
    const watch = collect(db.watch());
    await db.set('first', 1);
    await waitForLength(watch, 1);
    jest.spyOn(TtlTracker.prototype, 'onExpiringChanges').mockImplementationOnce(() => {
      throw new TypeError('a mistake');
    });
    await expect(peer.set('second', 2, { ttlMs: 600_000 })).rejects.toMatchObject({ code: 'INTERNAL' });
    await waitForLength(watch, 2);
    expect(watch).toEqual([1, 2]);
  });

  test('reads while the store is reopened', async () => {
    await using fixture = new PeerFixture();
    const peer = await fixture.open('one');
    const db = await open(peer, fixture);
    await db.set('city', 'Lyon');
    const repair = await crashReplica(peer);
    repair();
    const [value, keys] = await Promise.all([db.get('city'), Array.fromAsync(db.keys())]);
    expect(value).toBe('Lyon');
    expect(keys).toEqual(['city']);
  });

  test('keeps its subscription, and learns of the messages that it has missed', async () => {
    await using fixture = new PeerFixture();
    const publisher = await fixture.open('publisher');
    const peer = await fixture.open('one', { peers: [publisher.url] });
    await peer.whenSynced();
    const db = await open(peer, fixture);
    const statuses: string[] = [];
    const messages = db.subscribe('news', { onStatus: (status) => statuses.push(status) });
    await db.publish('news', 'own');
    await messages.next();
    const repair = await crashReplica(peer);
    await publisher.publish('news', 'missed');
    repair();
    await waitUntilWritable(peer);
    await peer.whenSynced();
    await publisher.publish('news', 'later');
    expect((await messages.next()).value).toMatchObject({ message: 'later' });
    expect(statuses).toContain('gap');
  });
});

test('a write during the restart fails with a retryable error', async () => {
  await using fixture = new PeerFixture();
  const peer = await fixture.open('one');
  await crashReplica(peer);
  await expect(peer.set('city', 'Lyon')).rejects.toMatchObject({ code: 'DISK_FAILED', retryable: true });
});

test('a client-side cache serves reads again after the restart', async () => {
  await using fixture = new PeerFixture();
  const peer = await fixture.open('one');
  const onWarning = jest.fn();
  const db = fixture.track(await connect(peer.url, { cache: [{ prefix: '' }], onWarning }));
  await restartReplica(peer);
  await peer.set('city', 'Lyon');
  await eventually('the cache has served a read', async () => {
    await db.get('city');
    return (db.cacheStats()[0]?.hits ?? 0) > 0;
  });
  expect(onWarning).not.toHaveBeenCalled();
});

test('a client moves its streams from a peer whose replica keeps failing', async () => {
  await using fixture = new PeerFixture();
  const sick = await fixture.open('sick', { labels: { zone: 'near' } });
  const healthy = await fixture.open('healthy', { peers: [sick.url] });
  await healthy.whenSynced();
  const db = fixture.track(await connect({ endpoints: [sick.url, healthy.url], zone: 'near' }));
  await eventually('both endpoints are healthy', async () =>
    (await db.endpoints()).every(({ state }) => state === 'healthy'),
  );
  const watch = collect(db.watch());
  const feed = collect(db.changes({ since: 'start' }));
  await db.set('first', 1, { acks: 2 });
  await Promise.all([waitForLength(watch, 1), waitForLength(feed, 1)]);
  await crashReplica(sick);
  await healthy.set('second', 2);
  await Promise.all([waitForLength(watch, 2), waitForLength(feed, 2)]);
  expect(watch).toEqual([1, 2]);
  expect(feed).toEqual([1, 2]);
});

test.each(['holder', 'gateway'] as const)(
  'forwarded streams survive a restart of the %s',
  async (failing) => {
    await using fixture = new PeerFixture();
    const holder = await fixture.open('holder', { labels: { role: 'data' } });
    const gateway = await fixture.open('gateway', { peers: [holder.url] });
    await gateway.whenSynced();
    await holder.createBucket('orders', { on: ['role=data'] });
    const orders = gateway.bucket('orders');
    await eventually('the gateway reaches the bucket', () => orders.set('early', 0));
    const watch = collect(orders.watch({ prefix: 'order:' }));
    const feed = collect(orders.changes({ prefix: 'order:', since: 'start' }));
    await orders.get('early');
    await orders.set('order:1', 1);
    await Promise.all([waitForLength(watch, 1), waitForLength(feed, 1)]);
    await restartReplica({ holder, gateway }[failing]);
    await holder.bucket('orders').set('order:2', 2);
    await Promise.all([waitForLength(watch, 2), waitForLength(feed, 2)]);
    expect(watch).toEqual([1, 2]);
    expect(feed).toEqual([1, 2]);
  },
);
