import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { openPair } from '../sessions/peer-pair.ts';
import { getStats, readUntilCached } from './cache-stats.ts';
import { connect as connectSocket, call } from '../../tools/socket-client.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const fixture = new PeerFixture({ gossip: FAST_GOSSIP });
afterEach(() => fixture.close());

test('a peer that is behind the feed marks its reply', async () => {
  const pair = fixture.track(await openPair());
  pair.network.partition();
  await pair.a.set('k', 'new');
  await using feed = pair.a.changes();
  const first = await feed.next();
  const options = { since: first.done ? undefined : first.value.cursor, purpose: 'cache' };
  const socket = fixture.track(await connectSocket(`http://127.0.0.1:${pair.b.port}`));
  expect(await call(socket, 'entry', 'k', options)).toMatchObject({ found: false, isBehind: true });
  await pair.sync();
  expect(await call(socket, 'entry', 'k', options)).not.toHaveProperty('isBehind');
});

test('a value from a peer that is behind the feed is not cached', async () => {
  const pair = fixture.track(await openPair());
  const { a, b } = pair;
  const options = { endpoints: [a.url, b.url], discover: false, balance: 'round-robin' } as const;
  const db = fixture.track(await connect({ ...options, cache: [{ prefix: 'k' }] }));
  await readUntilCached(db, 'k:signal', undefined);
  pair.network.partition();
  // Either peer may serve the feed, so each gets writes that the other lacks.
  const keys = ['k:a1', 'k:a2', 'k:b1', 'k:b2'];
  await a.setMany([
    ['k:a1', 1],
    ['k:a2', 1],
    ['k:signal', 1],
  ]);
  await b.setMany([
    ['k:b1', 1],
    ['k:b2', 1],
    ['k:signal', 1],
  ]);
  await eventually('the invalidations have passed', () => getStats(db).entries === 0);
  await Promise.allSettled(keys.map((key) => db.get(key)));
  await pair.sync();
  for (const key of keys) await readUntilCached(db, key, 1);
});

test.each([undefined, 2])(
  'a cache and a view notice that their holder is away (shards: %s)',
  async (shards) => {
    const front = await fixture.open('front');
    const holderConfig = { peers: [front.url], labels: { site: 'a' } };
    const holder = await fixture.open('holder', holderConfig);
    const bucket = 'pages';
    await holder.createBucket(bucket, { on: ['site=a'], ...(shards && { shards, replicas: 1 }) });
    await waitForHolders(front, bucket, ['holder']);
    const db = fixture.track(await connect(front.url, { cache: [{ bucket, prefix: '' }] }));
    const views = [db.view({ bucket }), front.view({ bucket })];
    await Promise.all(views.map(({ ready }) => ready));
    await readUntilCached(db, 'k', undefined);

    await holder.close();
    await eventually('the cache is off', () => !getStats(db).isActive);
    await eventually('the views are stale', () =>
      views.every((view) => view.getSnapshot().status === 'stale'),
    );

    const restarted = await fixture.open('holder', holderConfig);
    await eventually('the holder accepts a write', () => restarted.set('k', 1, { bucket }));
    await readUntilCached(db, 'k', 1);
    await eventually('the views have the write', () => views.every((view) => view.get('k') === 1));
  },
);

test('a cache and a view follow a burst on a slow link', async () => {
  const peer = await fixture.open('a');
  const proxy = fixture.track(await Proxy.to(peer.port));
  proxy.bytesPerSecond = 8000;
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`, { cache: [{ prefix: 'k' }] }));
  const view = db.view({ prefix: 'k' });
  await view.ready;
  await readUntilCached(db, 'k49', undefined);
  await Promise.all(Array.from({ length: 50 }, (_, i) => peer.set(`k${i}`, i)));
  await eventually('the view has the burst', () => view.getSnapshot().entries.length === 50);
  await readUntilCached(db, 'k49', 49);
});
