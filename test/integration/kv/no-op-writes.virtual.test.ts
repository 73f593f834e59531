import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { getOutcomeCode, http } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const BUCKETS = ['default', 'visits', 'tags', 'carts', 'seats'];
const fixture = new PeerFixture();
let peers: [Peer, Peer, Peer];

beforeAll(async () => {
  const ports = await findFreePorts(3);
  const buckets = {
    visits: { policy: 'counter' },
    tags: { policy: 'set' },
    carts: { policy: 'siblings' },
    seats: { policy: 'leader', forward: true, voters: ports.slice(0, 1) },
  } as const;
  const common = { peers: ports, buckets } as const;
  const opening = ports.map((port, i) => fixture.open(`p${i}`, { ...common, port }));
  peers = (await Promise.all(opening)) as typeof peers;
  await eventually('the quorum is three peers', async () => {
    await Promise.all(peers.map((peer) => peer.set('k', 1, { bucket: 'seats', acks: 3 })));
    return true;
  });
});
afterAll(() => fixture.close());

describe('explain', () => {
  const explain = async (key: string, bucket: string): Promise<string> =>
    JSON.stringify(await peers[0].explain(key, { bucket }));
  const waitForExpiry = (key: string, bucket: string): Promise<boolean> =>
    eventually('the value expires', async () => (await peers[0].get(key, { bucket })) === undefined);

  test.each(['default', 'seats'])(
    'hides an expired value in %s, even after the key is set again',
    async (bucket) => {
      await peers[0].set('otp', 'SECRET-1', { bucket });
      await peers[0].set('otp', 'SECRET-2', { bucket, ttlMs: 30 });
      await waitForExpiry('otp', bucket);
      expect(await explain('otp', bucket)).not.toContain('SECRET');
      expect((await peers[0].explain('otp', { bucket })).writes).toMatchObject([{ deleted: true, ttlMs: 0 }]);
      await peers[0].set('otp', 'public', { bucket });
      expect(await explain('otp', bucket)).not.toContain('SECRET');
    },
  );

  test.each(['default', 'seats'])(
    'hides a value in %s that was removed by touch or invalidate',
    async (bucket) => {
      for (const key of ['touched', 'tagged']) {
        for (const value of ['SECRET-1', 'SECRET-2']) await peers[0].set(key, value, { bucket, tags: [key] });
      }
      await peers[0].touch('touched', { bucket, ttlMs: 30 });
      await peers[0].invalidate({ bucket, tag: 'tagged' });
      for (const key of ['touched', 'tagged']) {
        await waitForExpiry(key, bucket);
        expect(await explain(key, bucket)).not.toContain('SECRET');
        await peers[0].set(key, 'public', { bucket });
        expect(await explain(key, bucket)).not.toContain('SECRET');
      }
    },
  );

  test.each(['default', 'carts', 'seats'])('erases the previews of a deleted key in %s', async (bucket) => {
    for (const value of ['SECRET-1', 'SECRET-2']) await peers[0].set('card', value, { bucket });
    expect(await explain('card', bucket)).toContain('SECRET-1');
    await peers[0].delete('card', { bucket });
    expect(await explain('card', bucket)).not.toContain('SECRET');
    await peers[0].set('card', 'public', { bucket });
    expect(await explain('card', bucket)).not.toContain('SECRET');
  });
});

describe('a write that changes nothing', () => {
  test.each(BUCKETS)('returns the peers that confirmed it in %s', async (bucket) => {
    const deleted = await peers[1].delete('unknown', { bucket, acks: 'all' });
    const tombstone =
      bucket === 'default' ? { version: expect.any(String), timestamp: expect.any(String) } : {};
    expect(deleted).toEqual({
      found: false,
      ...tombstone,
      ackedBy: [expect.anything(), expect.anything(), expect.anything()],
    });
  });

  test.each<[string, string, (peer: Peer) => Promise<unknown>]>([
    ['clear', 'default', (peer) => peer.clear({ prefix: 'pending' })],
    ['invalidate', 'default', (peer) => peer.invalidate({ prefix: 'pending' })],
    ['deleting a set', 'tags', (peer) => peer.delete('pending', { bucket: 'tags' })],
  ])('%s resolves only after an earlier delete of the same key is durable', async (_name, bucket, repeat) => {
    const [peer] = peers;
    if (bucket === 'tags') await peer.sadd('pending', 'a', { bucket });
    else await peer.set('pending', 1);
    const order: string[] = [];
    // The large value keeps the disk busy.
    const large = peer.set('large', 'x'.repeat(500_000));
    const first = bucket === 'tags' ? peer.srem('pending', 'a', { bucket }) : peer.delete('pending');
    await Promise.all([
      large,
      first.then(() => order.push('first')),
      repeat(peer).then(() => order.push('no-op')),
    ]);
    expect(order).toEqual(['first', 'no-op']);
  });

  test('rejects the acks option, instead of ignoring it, in operations that cannot wait for a quorum', async () => {
    const requests = [
      { method: 'POST', path: '/key/k/touch?acks=all' },
      { method: 'POST', path: '/invalidate?tag=t&acks=all' },
      { method: 'DELETE', path: '/keys?prefix=x&acks=all' },
      { method: 'POST', path: '/key/k/members?bucket=tags&acks=all', body: ['a'] },
      { method: 'POST', path: '/key/k/members/remove?bucket=tags&acks=all', body: ['a'] },
    ];
    for (const { method, path, body } of requests) {
      const [status] = await http(method, peers[0].url + path, body);
      expect(status).toBe(400);
    }
  });

  test('waits for the quorum like any other write', async () => {
    const [, peer, away] = peers;
    await peer.incr('gone', 1, { bucket: 'visits' });
    await peer.sadd('gone', ['a', 'b'], { bucket: 'tags' });
    for (const bucket of ['default', 'carts', 'seats']) await peer.set('gone', 1, { bucket });
    await away.close();
    const codes = BUCKETS.map(async (bucket) => {
      const options = { bucket, acks: 'all', timeoutMs: 1_500 } as const;
      await peer.delete('gone', { bucket });
      const retried = bucket === 'tags' ? options : { ...options, idempotencyKey: `retry-${bucket}` };
      const firstCode = await getOutcomeCode(peer.delete('gone', retried));
      const laterCodes = await Promise.all([
        getOutcomeCode(peer.delete('gone', retried)),
        getOutcomeCode(peer.delete('unknown', { ...options, acks: 3 })),
        getOutcomeCode(peer.batch([{ key: 'gone', deleted: true }], options)),
        getOutcomeCode(peer.batch([], options)),
      ]);
      return [firstCode, ...laterCodes];
    });
    const codesByBucket = await Promise.all(codes);
    expect(new Set(codesByBucket.flat())).toEqual(new Set(['QUORUM_NOT_REACHED']));
    const [status, body] = await http('POST', `${peer.url}/batch?acks=all&timeoutMs=100`, []);
    expect(status).toBe(202);
    expect(body['hint']).toMatch(/p2 \(.*start that peer again.*addPeer.*decommission -- [\w-]{21}/);
  });
});
