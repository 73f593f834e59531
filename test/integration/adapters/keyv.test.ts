/** test/system/stacks/keyv.long.test.ts runs the official test suite. */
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

test('an expired value is also removed from the bucket', async () => {
  const ttlMs = 20;
  await cache.set('short', 1, ttlMs);
  await eventually('the value has expired', async () => !(await peer.has('keyv:short')));
});

test('the TTL "0" from an environment variable means no expiry', async () => {
  await cache.set('lasting', 1, '0' as never);
  expect(await cache.get('lasting')).toBe(1);
});
