/** Ephemeral keys follow a real connection. */
import { expect, test } from '@jest/globals';
import { EPHEMERAL, waitForValue, withFixture } from './fixture.ts';

test(
  'a reconnect recreates no key that was deleted or overwritten',
  withFixture(async (fixture) => {
    const peer = await fixture.openPeer();
    const { db, proxy } = await fixture.connect(peer);
    const keys = ['own delete', 'own batch', 'deleted', 'invalidated', 'deleted later', 'set later', 'kept'];
    for (const key of keys) await db.set(key, 1, { ...EPHEMERAL, tags: [key] });
    await db.delete('own delete');
    await db.batch([{ key: 'own batch', value: 2 }]);
    await expect(db.delete('kept', { ifVersion: null })).rejects.toThrow('precondition');
    await peer.delete('deleted');
    await peer.invalidate({ tag: 'invalidated' });
    for (let round = 0; round < 2; round++) {
      proxy.partition();
      await waitForValue(peer, 'kept', undefined);
      await peer.delete('deleted later');
      await peer.set('set later', 2);
      proxy.heal();
      // The client recreates its keys in order, so `kept` returns last.
      await waitForValue(peer, 'kept', 1);
      const remaining: Partial<Record<string, number>> = { 'own batch': 2, 'set later': 2, kept: 1 };
      expect(await peer.getMany(keys)).toEqual(keys.map((key) => remaining[key]));
    }
  }),
);
