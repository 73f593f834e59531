import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';
import { JWT_CONFIG, JwtPeers, signer } from './jwt-peers.ts';

useVirtualTime();

const FORBIDDEN = { code: 'FORBIDDEN' };
let peers: JwtPeers;
let peer: Peer;

beforeAll(async () => {
  peers = new JwtPeers();
  const jwt = { ...JWT_CONFIG, keyFile: peers.keyFile };
  peer = await peers.open('a', { security: { jwt }, buckets: { sets: { policy: 'set' } } });
  for (const user of ['amy', 'ann', 'bob']) {
    await peer.set(`users/${user}/cart`, 1, { tags: ['carts'] });
    await peer.sadd(`users/${user}/cards`, 'x', { bucket: 'sets' });
  }
});
afterAll(() => peers.close());

test.each(['JWT', 'token'])('a %s finds only the keys of its prefix', async (kind) => {
  const grants = ['read *:users/ann/*'];
  const token = kind === 'JWT' ? signer.sign('ann') : (await peer.createToken('ann', { grants })).token;
  await using db = await connect(peer.url, { token });
  const own = { prefix: 'users/ann/', tag: 'carts' };
  expect(await db.count({ ...own, from: 'a', to: 'z' })).toBe(1);
  expect(await db.keys({ ...own, after: 'a' }).toArray()).toEqual(['users/ann/cart']);
  expect(await db.keys({ ...own, after: 'z', reverse: true }).toArray()).toEqual(['users/ann/cart']);
  for (const range of [{}, { tag: 'carts' }, { prefix: 'users/a' }, { from: 'users/ann/', tag: 'carts' }]) {
    await expect(db.count(range)).rejects.toMatchObject(FORBIDDEN);
    await expect(db.entries(range).toArray()).rejects.toMatchObject(FORBIDDEN);
  }
  const sets = db.bucket('sets');
  expect(await sets.sismember('users/ann/cards', 'x')).toBe(true);
  expect(await sets.scard('users/ann/cards')).toBe(1);
  await expect(sets.sismember('users/bob/cards', 'x')).rejects.toMatchObject(FORBIDDEN);
  await expect(sets.scard('users/bob/cards')).rejects.toMatchObject(FORBIDDEN);
  await expect(db.has('users/bob/cart')).rejects.toMatchObject(FORBIDDEN);
});
