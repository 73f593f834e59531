/** test/system/stacks/keyv.long.test.ts runs the official test suite. */
import { afterAll, expect, jest, test } from '@jest/globals';
import Keyv from 'keyv-5';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
const peer = await fixture.openWith({ storage: 'memory' });
afterAll(() => fixture.close());
const cache = new Keyv({ store: new RumeurKeyvStore(peer) });

test('stores a value in the bucket', async () => {
  await cache.set('city', { name: 'Lyon' });
  expect(await cache.get('city')).toEqual({ name: 'Lyon' });
  expect(await peer.has('keyv:keyv::keyv:city')).toBe(true);
});

test('an expired value is also removed from the bucket', async () => {
  const ttlMs = 20;
  await cache.set('short', 1, ttlMs);
  await eventually('the value has expired', async () => !(await peer.has('keyv:keyv::keyv:short')));
});

test('the TTL "0" from an environment variable means no expiry', async () => {
  await cache.set('lasting', 1, '0' as never);
  expect(await cache.get('lasting')).toBe(1);
});

test('keys of any length and content stay distinct, and the iterator lists them', async () => {
  const pages = new Keyv({ store: new RumeurKeyvStore(peer), namespace: 'pages', useKeyPrefix: false });
  const keys = ['x'.repeat(1100), 'x'.repeat(1101), '😀'.repeat(300), 'a\ud800', 'a\ud801', ''];
  for (const key of keys) await pages.set(key, key);
  // A visitor who computes the stored form of a key must not reach its value.
  const [hashed = ''] = await peer.keys({ prefix: 'keyv:pages::x' }).toArray();
  expect(await pages.get(hashed.slice('keyv:pages::'.length))).toBeUndefined();
  expect(await pages.getMany(keys)).toEqual(keys);
  const listed = new Map<string, string>();
  for await (const [key, value] of pages.iterator?.(undefined) as AsyncIterable<[string, string]>) {
    listed.set(key, value);
  }
  expect(listed).toEqual(new Map(keys.map((key) => [key, key])));
  await pages.clear();
  expect(await pages.hasMany(keys)).not.toContain(true);
});

test('one Keyv may change its namespace, but a store that two namespaces share refuses to clear', async () => {
  const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  const store = new RumeurKeyvStore(peer);
  new Keyv({ store }).namespace = 'pages';
  await new Keyv({ store, namespace: 'pages' }).set('home', 1);
  await store.clear();
  expect(emitWarning).not.toHaveBeenCalled();

  const carts = new Keyv({ store, namespace: 'carts' });
  await carts.set('ada', 1);
  await expect(store.clear()).rejects.toThrow('two Keyv namespaces share');
  expect(await carts.get('ada')).toBe(1);
  expect(emitWarning).toHaveBeenCalledTimes(1);
  emitWarning.mockRestore();
});
