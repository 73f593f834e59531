import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import { createStorage } from 'unstorage';
import { rumeurDriver } from '../../../src/integrations/unstorage.ts';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();

/*
 * unstorage does not publish its driver test suite, so these tests repeat the checks of that suite. They also
 * check TTLs, and that a watch reports writes from other peers.
 */
let aheadMs = 0;
const peer = await fixture.openWith({}, { clock: () => Date.now() + aheadMs });
const client = await connect(peer.url);
afterAll(async () => {
  await client.close();
  await fixture.close();
});

describe.each([
  ['embedded', peer],
  ['remote', client],
])('over the %s database', (_name, db) => {
  const driver = rumeurDriver(db);
  const storage = createStorage({ driver });
  afterEach(() => {
    aheadMs = 0;
    return storage.clear();
  });

  test('values of every type round-trip', async () => {
    const values = { text: 'été', zero: 0, no: false, list: [1, { a: null }], date: new Date(0) };
    for (const [key, value] of Object.entries(values)) await storage.setItem(key, value);
    const read = await storage.getItems(Object.keys(values));
    expect(read.map(({ value }) => value)).toEqual(['été', 0, false, [1, { a: null }], new Date(0).toJSON()]);
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    await storage.setItemRaw('bytes', bytes);
    expect(await storage.getItemRaw('bytes')).toEqual(Buffer.from(bytes));
  });

  test('a missing or removed value is null', async () => {
    expect(await storage.getItem('a')).toBeNull();
    expect(await storage.hasItem('a')).toBe(false);
    await storage.setItem('a', 1);
    expect(await storage.getItem('a')).toBe(1);
    expect(await storage.hasItem('a')).toBe(true);
    await storage.removeItem('a');
    expect(await storage.getItem('a')).toBeNull();
    expect(await storage.hasItem('a')).toBe(false);
  });

  test('keys are listed by base and depth, and cleared by base', async () => {
    await storage.setItems(['a', 'a:b', 'a:b:c', 'ab', 'b:c'].map((key) => ({ key, value: key })));
    expect(await storage.getKeys()).toEqual(['a', 'a:b', 'a:b:c', 'ab', 'b:c']);
    expect(await storage.getKeys('a')).toEqual(['a:b', 'a:b:c']);
    expect(await storage.getKeys('', { maxDepth: 1 })).toEqual(['a', 'a:b', 'ab', 'b:c']);
    await driver.clear?.('a:', {});
    expect(await storage.getKeys()).toEqual(['a', 'ab', 'b:c']);
  });

  test('a value with a ttl expires', async () => {
    await storage.setItem('short', 1, { ttl: 60 });
    expect(await storage.hasItem('short')).toBe(true);
    aheadMs = 60_000;
    await eventually('the value has expired', async () => !(await storage.hasItem('short')));
  });

  test('the TTL "0" from an environment variable means no expiry', async () => {
    await storage.setItem('lasting', 1, { ttl: '0' });
    expect(await storage.getItem('lasting')).toBe(1);
  });

  test.each([1, 1100])(
    "a watch reports another peer's writes to a key of length %d until it is stopped",
    async (length) => {
      const written = 'k'.repeat(length);
      const events: unknown[] = [];
      const unwatch = await storage.watch((event, key) => events.push([event, key]));
      const otherPeer = await fixture.openWith({ peers: [peer.url] });
      try {
        const otherStorage = createStorage({ driver: rumeurDriver(otherPeer) });
        await otherPeer.set('of the application', 1);
        await otherStorage.setItem(written, 1);
        await eventually('the update is reported', () => events.length === 1);
        await otherStorage.removeItem(written);
        await eventually('the delete is reported', () => events.length === 2);
      } finally {
        await otherPeer.close();
      }
      await unwatch();
      await storage.setItem('c', 1);
      expect(events).toEqual([
        ['update', written],
        ['remove', written],
      ]);
    },
  );
});
