/** Keyv 6 adds its namespace to each key. keyv-5.test.ts covers Keyv 5, which leaves that to the store. */
import { afterAll, expect, test } from '@jest/globals';
import Keyv from 'keyv';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.js';
import { eventually } from '../../tools/eventually.js';
import { PeerFixture } from '../../tools/peer-fixture.js';

const fixture = new PeerFixture();
const peer = await fixture.openWith({ storage: 'memory' });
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

test('two namespaces can share a store, and each lists and clears only its own keys', async () => {
  const store = new RumeurKeyvStore(peer);
  const pages = new Keyv({ store, namespace: 'pages' });
  const carts = new Keyv({ store, namespace: 'carts' });
  await pages.set('home', 1);
  await carts.set('ada', 2);
  expect(await Array.fromAsync(pages.iterator())).toEqual([['home', 1]]);
  await pages.clear();
  expect(await pages.has('home')).toBe(false);
  expect(await carts.get('ada')).toBe(2);
});
