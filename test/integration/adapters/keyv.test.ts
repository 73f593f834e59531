/** keyv-5.test.ts covers Keyv 5. */
import { afterAll, expect, test } from '@jest/globals';
import Keyv from 'keyv';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
const buckets = { fww: { policy: 'fww' }, siblings: { policy: 'siblings' }, old: { policy: 'lww' } } as const;
const peer = await fixture.openWith({ storage: 'memory', buckets });
afterAll(() => fixture.close());
const cache = new Keyv({ store: new RumeurKeyvStore(peer) });

test('stores a value in the bucket', async () => {
  await cache.set('city', { name: 'Lyon' });
  expect(await cache.get('city')).toEqual({ name: 'Lyon' });
  expect(await peer.has('keyv:city')).toBe(true);
});

test('a value with a TTL expires in the bucket', async () => {
  await cache.set('lasting', 1, 60_000);
  await cache.set('short', 1, 20);
  await eventually('the value has expired', async () => !(await peer.has('keyv:short')));
  expect((await peer.entry('keyv:lasting'))?.expiresAt).toBeLessThan(Date.now() + 120_000);
});

const open = (namespace: string | undefined, bucket = 'default'): Keyv =>
  new Keyv({ store: new RumeurKeyvStore(peer, { bucket }), ...(namespace && { namespace }) });

test('each namespace lists and clears only its own keys', async () => {
  const pages = open('pages');
  const carts = open('carts');
  await pages.set('home', 1);
  await carts.set('ada', 2);
  expect(await Array.fromAsync(pages.iterator())).toEqual([['home', 1]]);
  expect(await peer.has('keyv:pages::home')).toBe(true);
  await pages.clear();
  expect(await pages.has('home')).toBe(false);
  expect(await carts.get('ada')).toBe(2);
});

test('a Keyv without a namespace lists and clears its keys with "::", and no others', async () => {
  const users = open('users');
  await users.set('ada', 1);
  await cache.clear();
  const keys = ['::ffff:203.0.113.7', 'Users::find(7)', `long::${'x'.repeat(2000)}`];
  await cache.setMany(keys.map((key) => ({ key, value: 1 })));
  expect(await peer.has('keyv:Users::find(7)')).toBe(true);
  expect(await Array.fromAsync(cache.iterator())).toEqual(keys.map((key) => [key, 1]));
  await cache.clear();
  expect(await cache.hasMany(keys)).not.toContain(true);
  expect(await users.deleteMany(['ada', 'bob'])).toEqual([true, false]);
});

const AMBIGUOUS_KEYS = ['2001:db8::1', `long::${'x'.repeat(2000)}`];

test.each(['fww', 'siblings'])('it also lists them in a bucket without tags: %s', async (bucket) => {
  const plain = open(undefined, bucket);
  const users = open('users', bucket);
  await users.set('ada', 1);
  for (const key of AMBIGUOUS_KEYS) await plain.set(key, 2);
  expect(await Array.fromAsync(plain.iterator())).toEqual(AMBIGUOUS_KEYS.map((key) => [key, 2]));
  expect(await Array.fromAsync(users.iterator())).toEqual([['ada', 1]]);
});

test('clear and delete leave nothing of them in a bucket without tags', async () => {
  const plain = open(undefined, 'siblings');
  const listStored = (): Promise<string[]> => peer.keys({ bucket: 'siblings' }).toArray();
  await open('users', 'siblings').set('ada', 1);
  for (const key of AMBIGUOUS_KEYS) await plain.set(key, 2);
  await plain.clear();
  expect(await listStored()).toEqual(['keyv:users::ada']);
  await plain.set('Users::find(7)', 3);
  await plain.delete('Users::find(7)');
  expect(await listStored()).toEqual(['keyv:users::ada']);
});

test('an unmarked key belongs to a namespace only if its start can be one', async () => {
  const bucket = peer.bucket('old');
  for (const key of ['::1', '::ffff:203.0.113.7', ':::ada', 'users::ada']) {
    await bucket.set(`keyv:${key}`, '{"value":1}');
  }
  const plain = open(undefined, 'old');
  expect(await Array.fromAsync(plain.iterator())).toEqual([
    ['::1', 1],
    ['::ffff:203.0.113.7', 1],
  ]);
  await plain.clear();
  expect(await bucket.keys().toArray()).toEqual(['keyv::::ada', 'keyv:users::ada']);
  expect(await open(':', 'old').get('ada')).toBe(1);
});

test('a store serves only one namespace', async () => {
  const store = new RumeurKeyvStore(peer);
  await new Keyv({ store, namespace: 'one' }).set('a', 1);
  expect(await new Keyv({ store, namespace: 'one' }).get('a')).toBe(1);
  expect(() => new Keyv({ store, namespace: 'two' })).toThrow('two Keyv namespaces share');
  await expect(new Keyv({ store }).clear()).rejects.toThrow('two Keyv namespaces share');
});
