import { describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { LocalEngine } from '../../../../src/runtime/local-engine.ts';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { eventuallyPasses } from '../../../tools/eventually.ts';
import { JwtPeers, signer } from './jwt-peers.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const AT_CAP = { code: 'LIMIT_REACHED' };
const track = closeAfterEach();

const toKey = (name: string | number): string => `users/ann/${name}`;
const put = (name: string | number, value: unknown = 1) => ({ key: toKey(name), value });
const remove = (name: string | number) => ({ key: toKey(name), deleted: true as const });
const connectAnn = async ({ url }: Peer) => track(await connect(url, { token: signer.sign('ann') }));

async function countKeys(peer: Peer): Promise<number> {
  const keys = [];
  for await (const key of peer.keys({ prefix: toKey('') })) keys.push(key);
  return keys.length;
}

/** The backend writes `stored` keys, which are numbered from 0. */
async function openFull(policy: 'leader' | 'lww', storedKeys: number, stored = storedKeys) {
  const peers = track(new JwtPeers());
  const buckets = { default: policy === 'leader' ? { policy, voters: 1 } : { policy } };
  const subject = { storedKeys, storedBytes: 4096 + 30 * stored, operationsPerSecond: 100_000 };
  const peer = await peers.open('a', { buckets, limits: { subject } });
  await eventuallyPasses('the bucket accepts writes', () => peer.set('probe', 1));
  const versions: string[] = [];
  for (let first = 0; first < stored; first += 1000) {
    const length = Math.min(1000, stored - first);
    const written = await peer.setMany(Array.from({ length }, (_, i) => [toKey(first + i), 1] as const));
    versions.push(...written.map(({ version }) => version));
  }
  const removeExact = (index: number) => ({ ...remove(index), ifVersion: versions[index] as string });
  return { peer, ann: await connectAnn(peer), removeExact };
}

describe.each(['leader', 'lww'] as const)('a user at the cap of a %s bucket', (policy) => {
  test('can use the keys and bytes that a batch frees', async () => {
    const { ann, removeExact } = await openFull(policy, 3);
    await ann.batch([removeExact(0), put('a')]);
    await ann.batch([put('b'), remove(1)]);
    await ann.set(toKey('a'), 'x'.repeat(4000));
    await expect(ann.set(toKey('b'), 'x'.repeat(4000))).rejects.toMatchObject(AT_CAP);
    await ann.batch([put('a'), put('b', 'x'.repeat(4000))]);
  });

  test('can grow an object only into the room that is left', async () => {
    const { ann } = await openFull(policy, 3);
    const text = 'x'.repeat(1500);
    await ann.set(toKey(0), {});
    const outcomes = await Promise.allSettled(
      ['a', 'b', 'c', 'd'].map((name) => ann.patch(toKey(0), { [name]: text })),
    );
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected', 'rejected']);
    await expect(ann.patch(toKey(0), { c: text })).rejects.toMatchObject(AT_CAP);
    await ann.patch(toKey(0), { c: text }, { remove: ['a'] });
    await expect(ann.patch('users/bob/0', { a: 1 })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });

  test('gains no room from a delete that frees nothing', async () => {
    const { ann, peer, removeExact } = await openFull(policy, 3);
    await expect(ann.batch([remove('absent'), put('a')])).rejects.toMatchObject(AT_CAP);
    await expect(ann.batch([removeExact(0), remove(0), put('a'), put('b')])).rejects.toMatchObject(AT_CAP);
    await expect(ann.batch([removeExact(0), put(0), put('a')])).rejects.toMatchObject(AT_CAP);
    await ann.delete(toKey(0), { idempotencyKey: 'once' });
    await ann.set(toKey(0), 1);
    await ann.delete(toKey(0), { idempotencyKey: 'once' });
    await expect(ann.set(toKey('a'), 1)).rejects.toMatchObject(AT_CAP);
    expect(await countKeys(peer)).toBe(3);
  });

  test('cannot spend one delete in several calls', async () => {
    const { ann, peer, removeExact } = await openFull(policy, 3);
    const outcomes = await Promise.allSettled([
      ann.batch([removeExact(0), put('a')]),
      ann.batch([removeExact(0), put('b')]),
      ann.batch([remove(0), put('c')]),
      ann.set(toKey('b'), 1),
      ann.set(toKey(0), 1),
    ]);
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    expect(await countKeys(peer)).toBe(3);
  });

  test('gets the room of any delete, also after the budget for counts is spent', async () => {
    const { ann, peer } = await openFull(policy, 10_000);
    for (let i = 0; i < 30; i++) await Promise.all([ann.delete(toKey(i)), ann.set(toKey(`new${i}`), 1)]);
    await peer.delete(toKey(100));
    await ann.set(toKey('expiring'), 1, { ttlMs: 1 });
    await eventuallyPasses('the key has expired', async () => {
      expect(await peer.get(toKey('expiring'))).toBeUndefined();
    });
    await ann.set(toKey('last'), 1);
    const refused = Array.from({ length: 20 }, (_, i) => ann.set(toKey(`excess${i}`), 1));
    await Promise.all(refused.map((write) => expect(write).rejects.toMatchObject(AT_CAP)));
  }, 60_000);
});

describe('in a leader bucket', () => {
  test('a write waits for the count of its room only until its timeout', async () => {
    const { peer } = await openFull('leader', 3);
    using _hung = jest.spyOn(LocalEngine.prototype, 'propose').mockReturnValue(new Promise(() => undefined));
    const headers = { authorization: `Bearer ${signer.sign('ann')}` };
    async function measureRefusal(name: string, timeoutMs: number): Promise<number> {
      const startedAt = performance.now();
      const url = `${peer.url}/key/${encodeURIComponent(toKey(name))}?timeoutMs=${timeoutMs}`;
      const response = await fetch(url, { method: 'PUT', body: '1', headers });
      expect(await response.json()).toMatchObject({ code: 'OVERLOADED' });
      return performance.now() - startedAt;
    }
    const [first, second] = await Promise.all([measureRefusal('a', 900), measureRefusal('b', 200)]);
    expect(first).toBeLessThan(1200);
    expect(second).toBeLessThan(500);
  });

  test('a user far above the byte cap can delete, but cannot spend the freed bytes', async () => {
    const { ann, peer } = await openFull('leader', 3, 0);
    const large = 'x'.repeat(10_000);
    const { version } = await peer.set(toKey('large'), large);
    const free = { ...remove('large'), ifVersion: version };
    await expect(ann.batch([free, put('moved', large)])).rejects.toMatchObject(AT_CAP);
    await ann.batch([free]);
  });

  test.each([10, 11_000])(
    'a user with %i keys and a cap of 3 can free keys',
    async (stored) => {
      const { ann, removeExact } = await openFull('leader', 3, stored);
      await ann.batch([removeExact(0), removeExact(1), { ...put('a'), ifVersion: null }]);
      await expect(ann.batch([removeExact(2), put('b'), put('c')])).rejects.toMatchObject(AT_CAP);
    },
    60_000,
  );

  test('an outdated version fails as a precondition, and not as the cap', async () => {
    const { ann, peer, removeExact } = await openFull('leader', 3);
    await peer.batch([remove(0), put('other')]);
    await expect(ann.batch([removeExact(0), put('a')])).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
  });

  test('a follower accepts a batch with a version that it may not have yet', async () => {
    const peers = track(new JwtPeers());
    const config = { limits: { subject: { storedKeys: 1 } } };
    const peer = await peers.open('a', config);
    await peer.createBucket('led', { policy: 'leader', voters: 1 });
    const backend = peer.bucket('led');
    await eventuallyPasses('the bucket has a leader', () => backend.set('probe', 1));
    const follower = await peers.openInvited('b', peer, config);
    await eventuallyPasses('the follower forwards writes', () => follower.set('probe', 2, { bucket: 'led' }));
    const ann = (await connectAnn(follower)).bucket('led');
    for (let i = 0; i < 20; i++) {
      const { version } = await backend.set(toKey('a'), i);
      await ann.batch([{ ...remove('a'), ifVersion: version }, put('b')]);
      await expect(ann.set(toKey('a'), 1)).rejects.toMatchObject(AT_CAP);
      await backend.delete(toKey('b'));
      await ann.set(toKey('a'), 1);
    }
  }, 60_000);
});

test('a full set in a leader bucket has room after a pending removal', async () => {
  const { ann } = await openFull('leader', 3, 0);
  await ann.sadd(toKey('s'), ['a', 'b', 'c']);
  await Promise.all([ann.srem(toKey('s'), 'a'), ann.sadd(toKey('s'), 'd')]);
  await expect(ann.sadd(toKey('s'), 'e')).rejects.toMatchObject(AT_CAP);
});
