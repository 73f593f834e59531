import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;

const fixture = new PeerFixture();
let a: Peer;
let b: Peer;
/** The offset added to the clocks of both peers, in milliseconds. */
let elapsedMs: number;

const open = (name: string, peers: string[] = []): Promise<Peer> =>
  fixture.open(
    name,
    { peers, gossip: { durableWatermarkIntervalMs: 100 }, buckets: { hits: { policy: 'counter' } } },
    { clock: () => Date.now() + elapsedMs },
  );

async function isLinked(peer: Peer): Promise<boolean> {
  const links = await peer.getPeers();
  return links.some(({ state }) => state === 'connected');
}

const sync = (): Promise<unknown> =>
  eventually('the peers are in sync', async () => {
    const linked = await Promise.all([a, b].map(isLinked));
    if (linked.includes(false)) return false;
    for (const peer of [a, b]) {
      const { inSync } = await peer.checkSync();
      if (!inSync) return false;
    }
    return true;
  });

/**
 * Produces concurrent writes. Runs `first` while peer b is stopped, then `second` while peer a is stopped,
 * and finally restarts and syncs both peers. The writes of `second` have the later timestamps.
 */
async function runConcurrently(first: () => Promise<unknown>, second: () => Promise<unknown>): Promise<void> {
  await sync();
  await b.close();
  await first();
  await a.close();
  b = await open('b');
  await second();
  await b.close();
  a = await open('a');
  b = await open('b', [a.url]);
  await sync();
}

const readBoth = (key: string, bucket = 'default'): Promise<unknown[]> =>
  Promise.all([a, b].map((peer) => peer.get(key, { bucket })));

beforeEach(async () => {
  elapsedMs = 0;
  a = await open('a');
  b = await open('b', [a.url]);
});

afterEach(() => fixture.close());

describe('a patch', () => {
  test('brings back no value that another peer has deleted, replaced or invalidated before it', async () => {
    const keys = ['deleted', 'replaced', 'invalidated'];
    for (const key of keys) await a.set(key, { old: 1 }, { tags: [key] });
    await runConcurrently(
      async () => {
        await a.delete('deleted');
        await a.set('replaced', { new: 1 });
        await a.invalidate({ tag: 'invalidated' });
      },
      async () => {
        for (const key of keys) await b.patch(key, { patched: 1 });
      },
    );
    await eventually('only the replaced key is stored', async () => {
      const explained = await Promise.all([a, b].flatMap((peer) => keys.map((key) => peer.explain(key))));
      return explained.filter(({ writes }) => writes.length > 0).length === 2;
    });
    for (const peer of [a, b]) expect(await peer.getMany(keys)).toEqual([undefined, { new: 1 }, undefined]);
  });

  test('wins against earlier concurrent patches, and against a later renewal', async () => {
    for (const key of ['patched', 'renewed']) await a.set(key, {});
    await runConcurrently(
      async () => {
        for (const n of [1, 2, 3]) await a.patch('patched', { n });
        await a.patch('renewed', { n: 1 });
      },
      async () => {
        elapsedMs += 1;
        await b.patch('patched', { later: 1 });
        await b.touch('renewed', { ttlMs: HOUR_MS });
      },
    );
    expect(await readBoth('patched')).toEqual([{ later: 1 }, { later: 1 }]);
    expect(await readBoth('renewed')).toEqual([{ n: 1 }, { n: 1 }]);
  });

  test('changes writtenAt, which a renewal then keeps', async () => {
    await a.set('key', {});
    elapsedMs = HOUR_MS;
    const patchedAfter = Date.now() + HOUR_MS;
    await a.patch('key', { n: 1 });
    elapsedMs = 2 * HOUR_MS;
    await a.touch('key', { ttlMs: HOUR_MS });
    const { writtenAt = 0 } = (await a.entry('key')) ?? {};
    expect(writtenAt).toBeGreaterThanOrEqual(patchedAfter);
    expect(writtenAt).toBeLessThan(patchedAfter + HOUR_MS);
  });
});

describe('a renewal', () => {
  test('loses to a concurrent delete, set or invalidation, even after restarts', async () => {
    const keys = ['deleted', 'replaced', 'invalidated', 'persisted', 'renewed'];
    for (const key of keys) await a.set(key, 'old', { ttlMs: HOUR_MS, tags: [key] });
    await runConcurrently(
      async () => {
        await a.delete('deleted');
        await a.delete('persisted');
        await a.set('replaced', 'new');
        await a.invalidate({ tag: 'invalidated' });
      },
      async () => {
        for (const key of keys) {
          const options = key === 'persisted' ? {} : { ttlMs: 3 * HOUR_MS };
          await b.touch(key, options);
        }
      },
    );
    for (const peer of [a, b]) {
      expect(await peer.getMany(keys)).toEqual([undefined, 'new', undefined, undefined, 'old']);
      expect((await peer.entry('replaced'))?.expiresAt).toBeUndefined();
      expect((await peer.entry('renewed'))?.expiresAt).toBeGreaterThan(Date.now() + 2 * HOUR_MS);
      await eventually('two keys are counted', async () => (await peer.buckets())['default']?.keys === 2);
    }
    // The TTL renewals lost against the deletes. They must not bring the keys back after the tombstones are
    // garbage-collected.
    await eventually('the deleted keys are collected', async () => {
      const requests = [a, b].flatMap((peer) => keys.map((key) => peer.explain(key)));
      const explained = await Promise.all(requests);
      const stored = explained.filter(({ writes }) => writes.length > 0);
      // Two keys remain at each of the two peers.
      return stored.length === 4;
    });
    expect(await b.getMany(keys)).toEqual([undefined, 'new', undefined, undefined, 'old']);
  });

  test('that lost a conflict is hidden from the feed, and a conditional write replaces it along with the winner', async () => {
    await a.set('role', 'admin', { ttlMs: HOUR_MS });
    await runConcurrently(
      () => a.set('role', 'guest'),
      () => b.touch('role', { ttlMs: HOUR_MS }),
    );
    const entry = await b.entry('role');
    const version = entry?.version;
    for await (const change of b.watch({ since: 'start' })) {
      expect(change).toMatchObject({ value: 'guest', version });
      break;
    }
    await b.set('role', 'owner', { ifVersion: version });
    expect((await b.explain('role')).writes).toHaveLength(1);
  });
});

describe('an invalidation', () => {
  test('does not delete a concurrent set, even one with an earlier timestamp', async () => {
    await a.set('page', 'stale', { tags: ['user:7'] });
    await runConcurrently(
      () => a.set('page', 'fresh'),
      async () => expect(await b.invalidate({ tag: 'user:7' })).toBe(1),
    );
    expect(await readBoth('page')).toEqual(['fresh', 'fresh']);
  });
});

describe('expired values', () => {
  test('are removed by clear, but are not included in its count', async () => {
    await a.set('otp:1', 1, { ttlMs: 1 });
    await eventually('the value has expired', async () => !(await a.has('otp:1')));
    expect(await a.clear({ prefix: 'otp:' })).toBe(0);
    await eventually('nothing is stored', async () => (await a.explain('otp:1')).writes.length === 0);
  });
});

describe('a counter with a TTL', () => {
  const hit = async (peer: Peer): Promise<number> =>
    (await peer.incr('ada', 1, { bucket: 'hits', ttlMs: HOUR_MS })).value;
  const readExpiry = async (peer: Peer): Promise<number | undefined> =>
    (await peer.entry('ada', { bucket: 'hits' }))?.expiresAt;

  test('keeps the expiry time of its first increment on every peer, and restarts from zero after expiring', async () => {
    expect(await hit(a)).toBe(1);
    const expiresAt = await readExpiry(a);
    expect(expiresAt).toBeGreaterThan(Date.now());
    await sync();
    expect(await hit(b)).toBe(2);
    expect(await hit(b)).toBe(3);
    await sync();
    expect(await readExpiry(a)).toEqual(expiresAt);
    expect(await readExpiry(b)).toEqual(expiresAt);
    expect((await a.buckets())['hits']?.keys).toBe(1);

    elapsedMs = HOUR_MS + 1000;
    expect(await readBoth('ada', 'hits')).toEqual([undefined, undefined]);
    expect(await hit(b)).toBe(1);
    await sync();
    expect(await readBoth('ada', 'hits')).toEqual([1, 1]);
  });

  test('sums the increments when two peers create it concurrently', async () => {
    await runConcurrently(
      () => hit(a),
      () => hit(b),
    );
    expect(await readBoth('ada', 'hits')).toEqual([2, 2]);
    expect((await a.delete('ada', { bucket: 'hits' })).found).toBe(true);
    await sync();
    expect(await readBoth('ada', 'hits')).toEqual([undefined, undefined]);
  });
});
