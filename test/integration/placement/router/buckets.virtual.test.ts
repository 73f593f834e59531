import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import { eventually } from '../../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

test('a created bucket is usable at once through the library, a snapshot, a client and HTTP', async () => {
  const a = await cluster.open('a');
  const created = await a.createBucket('orders');
  expect(created).toMatchObject({ name: 'orders', policy: 'lww', revision: 1, warnings: [] });
  const orders = a.bucket('orders');
  const { version } = await orders.set('k', 1);
  using snapshot = await a.snapshot();
  await orders.set('k', 2);
  expect(await snapshot.get('k', { bucket: 'orders' })).toBe(1);
  await using client = await connect(a.url);
  expect(await client.get('k', { bucket: `orders@${created.id}` })).toBe(2);
  expect(await client.buckets()).toMatchObject({ default: { keys: 0 }, orders: { keys: 1 } });
  await client.trace(version, { bucket: 'orders' });
  const keyResponse = await fetch(`${a.url}/key/k?bucket=orders`);
  expect(await keyResponse.json()).toMatchObject({ value: 2 });
  const bucketResponse = await fetch(`${a.url}/buckets/orders`);
  expect(await bucketResponse.json()).toMatchObject({ id: created.id });
  const feed = await fetch(`${a.url}/changes?bucket=orders&since=start`);
  for await (const chunk of feed.body ?? []) {
    expect(Buffer.from(chunk as Uint8Array).toString()).toContain('"key":"k"');
    break;
  }

  expect(await client.deleteBucket('orders')).toMatchObject({ id: created.id });
  await expect(orders.get('k')).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
  await client.createBucket('orders', { policy: 'counter' });
  expect((await client.bucket('orders').incr('k')).value).toBe(1);
});

test('a created leader bucket has a leader, and holds locks', async () => {
  const a = await cluster.open('a');
  await a.createBucket('locks', { policy: 'leader' });
  await a.bucket('locks').set('12', 'ada');
  expect(await a.locks.request('job', () => 'held')).toBe('held');
  await expect(a.recoverQuorum({ acceptDataLoss: true } as never)).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
  });
});

test('bad input gets a named error', async () => {
  const a = await cluster.open('a');
  const { id } = await a.createBucket('orders');
  const calls = [
    ['EXISTS', () => a.createBucket('orders')],
    ['EXISTS', () => a.createBucket('default')],
    ['ARGUMENT_INVALID', () => a.createBucket('rumeur-catalog')],
    ['ARGUMENT_INVALID', () => a.createBucket('a@b')],
    ['ARGUMENT_INVALID', () => a.createBucket('x', { policy: 'leader', shards: 2 })],
    ['ARGUMENT_INVALID', () => a.createBucket('x', { replicas: 2 })],
    ['ARGUMENT_INVALID', () => a.createBucket('x', { voters: 3 })],
    ['ARGUMENT_INVALID', () => a.updateBucket('orders', {})],
    ['INVALID_STATE', () => a.updateBucket('orders', { policy: 'set' } as never)],
    ['INVALID_STATE', () => a.updateBucket('orders', { shards: 2 } as never)],
    ['INVALID_STATE', () => a.deleteBucket('default')],
    ['BUCKET_UNKNOWN', () => a.deleteBucket('rumeur-catalog')],
    ['BUCKET_UNKNOWN', () => a.get('k', { bucket: 'rumeur-catalog@config' })],
    ['BUCKET_UNKNOWN', () => a.get('k', { bucket: `orders@${id}.0` })],
  ] as const;
  for (const [code, call] of calls) await expect(call()).rejects.toMatchObject({ code });
  expect(Object.keys(await a.buckets())).toEqual(['default', 'orders']);
});

test('two definitions of one name keep their data until one is deleted', async () => {
  const a = await cluster.open('a');
  const b = await cluster.open('b');
  const first = await a.createBucket('orders');
  const second = await b.createBucket('orders');
  const nameA = `orders@${first.id}`;
  const nameB = `orders@${second.id}`;
  await Promise.all([a.bucket('orders').set('k', 'a'), b.bucket('orders').set('k', 'b')]);
  await a.addPeer(b.url);
  await waitForHolders(a, nameB, ['a', 'b']);

  const conflict = { code: 'BUCKET_CONFLICT', hint: expect.stringContaining(nameB) };
  await expect(a.bucket('orders').get('k')).rejects.toMatchObject(conflict);
  await expect(a.deleteBucket('orders')).rejects.toMatchObject(conflict);
  expect(await a.showBucket(nameA)).toMatchObject({
    conflicts: [{ id: second.id }],
    warnings: [{ code: 'conflict' }],
  });
  expect(Object.keys(await a.buckets()).sort()).toEqual(['default', nameA, nameB].sort());
  expect(await a.bucket(nameA).get('k')).toBe('a');
  expect(await a.bucket(nameB).get('k')).toBe('b');

  await a.deleteBucket(nameA);
  expect(await a.bucket('orders').get('k')).toBe('b');
  expect(await a.verify({ bucket: 'orders' })).toMatchObject([{ bucket: 'orders' }]);
  await eventually('b has one definition', async () => 'orders' in (await b.buckets()));
});
