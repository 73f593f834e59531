/** Calls that write in several steps, or without naming their keys, keep their place among unawaited calls. */
import { afterEach, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { call, callForValue, connect as connectSocket } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

type Call = readonly [event: string, ...args: unknown[]];

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const LEADER = { policy: 'leader', voters: 1 } as const;
const BUCKETS = [{ policy: 'lww' } as const, LEADER];

describe('a plain Socket.IO client', () => {
  const connectTo = async (peer: Peer): Promise<Socket> =>
    fixture.track(await connectSocket(peer.url, { transports: ['websocket'] }));

  /** The peer runs in this process, so it reads all the calls at once. */
  const sendAll = (socket: Socket, calls: readonly Call[]): Promise<unknown[]> =>
    Promise.all(calls.map(([event, ...args]) => callForValue(socket, event, ...args)));

  const WRITES: [name: string, call: Call, value: string | null][] = [
    ['restore', ['restore', [{ key: 'key', value: '"restored"' }], { replace: true }], 'restored'],
    ['prune', ['prune', [], { all: true }], null],
    ['clear', ['clear', { prefix: 'k' }], null],
    ['invalidate', ['invalidate', { prefix: 'k' }], null],
  ];

  describe.each(BUCKETS)('in a bucket with the policy $policy', (bucket) => {
    test.each(WRITES)('runs %s between the calls around it', async (_name, write, value) => {
      const peer = await fixture.open('one', { buckets: { default: bucket } });
      await peer.set('key', 'initial');
      const socket = await connectTo(peer);
      const replies = await sendAll(socket, [
        ['set', 'key', 'earlier'],
        write,
        ['get', 'key'],
        ['set', 'key', 'later'],
      ]);
      expect(replies[2]).toBe(value);
      expect(await peer.get('key')).toBe('later');
    });
  });

  test('writes to the bucket that its earlier calls have replaced', async () => {
    const peer = await fixture.open('one');
    await peer.createBucket('orders');
    await sendAll(await connectTo(peer), [
      ['set', 'old', 1, { bucket: 'orders' }],
      ['deleteBucket', 'orders'],
      ['createBucket', 'orders'],
      ['updateBucket', 'orders', { everywhere: true }],
      ['set', 'new', 2, { bucket: 'orders' }],
    ]);
    expect(await peer.bucket('orders').getMany(['old', 'new'])).toEqual([undefined, 2]);
  });

  /** Returns a client whose `txn` of the key `key` waits for the write of an unlinked peer. */
  async function startWaitingTransaction() {
    const peer = await fixture.open('one');
    await peer.createBucket('accounts', LEADER);
    const other = await fixture.open('other');
    const written = await call(await connectTo(other), 'set', 'far', 1, { session: 'new' });
    const { session } = written as { session?: string };
    const socket = await connectTo(peer);
    const options = { bucket: 'accounts', session, timeoutMs: 20_000 };
    const transaction = call(socket, 'txn', [{ key: 'key', value: 'earlier' }], options);
    return { peer, other, socket, transaction };
  }

  test('runs a set after a txn that waits for its session, and other keys meanwhile', async () => {
    const { peer, other, socket, transaction } = await startWaitingTransaction();
    await callForValue(socket, 'set', 'unrelated', 1, { bucket: 'accounts' });
    const later = callForValue(socket, 'set', 'key', 'later', { bucket: 'accounts' });
    await callForValue(socket, 'whoami');
    await other.addPeer(peer.url);
    expect(await transaction).toMatchObject({ value: { ok: true } });
    await later;
    expect(await peer.bucket('accounts').get('key')).toBe('later');
  });
});

const DATABASES: Record<string, (peer: Peer) => Promise<Database>> = {
  'an embedded peer': (peer) => Promise.resolve(peer),
  'a remote client': async (peer) => fixture.track(await connect(peer.url)),
};

describe.each(Object.entries(DATABASES))('%s', (_name, open) => {
  test('writes to the bucket that its earlier calls have replaced', async () => {
    const db = await open(await fixture.open('one'));
    await db.createBucket('orders');
    const orders = db.bucket('orders');
    await Promise.all([
      orders.set('old', 1),
      orders.set('old', 2),
      orders.clear({ prefix: 'none' }),
      db.deleteBucket('orders'),
      db.createBucket('orders'),
      orders.set('new', 3),
    ]);
    expect(await orders.getMany(['old', 'new'])).toEqual([undefined, 3]);
  });

  describe.each(BUCKETS)('in a bucket with the policy $policy', (bucket) => {
    test.each([{ prefix: 'k' }, { pattern: 'k*' }, { tag: 'news' }])(
      'invalidates by %j the earlier writes, and no later one',
      async (filter) => {
        const db = await open(await fixture.open('one', { buckets: { default: bucket } }));
        const tags = ['news'];
        await Promise.all([
          db.set('k1', 1, { tags }),
          db.set('k1', 2, { tags }),
          db.invalidate(filter),
          db.set('k2', 3, { tags }),
          db.batch([{ key: 'k3', value: 4, tags }]),
        ]);
        expect(await db.getMany(['k1', 'k2', 'k3'])).toEqual([undefined, 3, 4]);
      },
    );
  });
});

test('a client overlaps the changes of different members of a set, and orders all others', async () => {
  const peer = await fixture.open('one', { buckets: { default: { policy: 'set' } } });
  const proxy = fixture.track(await Proxy.to(peer.port));
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`));
  proxy.hold('back');
  const results = Promise.all([
    db.sadd('cart', 'tea'),
    db.sadd('cart', ['milk', 'sugar']),
    db.srem('cart', 'tea'),
    db.smembers('cart').toArray(),
    db.sadd('cart', 'honey'),
  ]);
  await eventuallyPasses('the first two calls arrive before a reply', async () => {
    expect(await peer.get('cart')).toEqual(['milk', 'sugar', 'tea']);
  });
  proxy.heal();
  expect(await results).toEqual([1, 2, 1, ['milk', 'sugar'], 1]);
});
