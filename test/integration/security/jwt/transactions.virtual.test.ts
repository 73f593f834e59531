import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { AtomicOperation, Peer } from '../../../../src/index.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';
import { JwtPeers, signer } from './jwt-peers.ts';

useVirtualTime();

const points = { bucket: 'points' };
const STORED_BYTES = 4096;
let peers: JwtPeers;
let peer: Peer;

beforeAll(async () => {
  peers = new JwtPeers();
  const buckets = { points: { policy: 'counter' }, cards: { policy: 'leader', voters: 1 } } as const;
  peer = await peers.open('a', { buckets, limits: { subject: { storedBytes: STORED_BYTES } } });
});
afterAll(() => peers.close());

test('a JWT commits its own keys in gossip buckets', async () => {
  await using db = await connect(peer.url, { token: signer.sign('ann') });
  const key = 'users/ann/a';
  await db.atomic().set(key, { total: 4 }).patch(key, { isPaid: true }).incr(key, 4, points).commit();
  expect(await peer.get(key)).toEqual({ total: 4, isPaid: true });
  expect(await peer.get(key, points)).toBe(4);
  const inLeaderBucket = db.atomic().set(key, 1, { bucket: 'cards' }).commit();
  await expect(inLeaderBucket).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

const half = 'x'.repeat(STORED_BYTES / 2);
test.each<[string, string, (sale: AtomicOperation) => AtomicOperation]>([
  ['the key of another user', 'FORBIDDEN', (sale) => sale.set('users/ann/b', 1)],
  ['a tag', 'FORBIDDEN', (sale) => sale.set('users/bob/b', 1, { tags: ['t'] })],
  [
    'values beyond its cap',
    'LIMIT_REACHED',
    (sale) => sale.set('users/bob/b', half).set('users/bob/c', half),
  ],
  [
    'patches beyond its cap',
    'LIMIT_REACHED',
    (sale) => sale.set('users/bob/b', {}).patch('users/bob/b', { a: half }).patch('users/bob/b', { b: half }),
  ],
])('%s fails the commit of a JWT with %s, and nothing changes', async (_, code, add) => {
  await using db = await connect(peer.url, { token: signer.sign('bob') });
  await expect(add(db.atomic().incr('users/bob/a', 1, points)).commit()).rejects.toMatchObject({ code });
  expect(await peer.has('users/bob/a', points)).toBe(false);
});
