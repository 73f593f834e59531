import { afterEach, expect, test } from '@jest/globals';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture({ buckets: { default: { policy: 'set' } } });
afterEach(() => fixture.close());

/** Its delete takes ten commits. */
const MEMBERS = Array.from({ length: 10_000 }, (_, i) => `user:${i}`);

test('the delete of a large set delays no call of another set', async () => {
  const peer = await fixture.openWith();
  await peer.sadd('large', MEMBERS);
  await peer.sadd('other', ['a', 'b']);
  let isDeleted = false;
  const deleted = peer.delete('large').then(() => {
    isDeleted = true;
  });
  const replies = await Promise.all([
    peer.get('other'),
    peer.sismember('other', 'a'),
    peer.smembers('other').toArray(),
    peer.keys({ prefix: 'oth' }).toArray(),
    peer.sadd('new', 'c'),
    peer.delete('absent'),
  ]);
  expect(isDeleted).toBe(false);
  expect(replies).toEqual([['a', 'b'], true, ['a', 'b'], ['other'], 1, { found: false }]);
  await deleted;
});

test('the later calls of a set wait for its delete, even those of a plain Socket.IO client', async () => {
  const peer = await fixture.openWith();
  await peer.sadd('large', MEMBERS);
  const socket = fixture.track(await connect(peer.url));
  const replies = await Promise.all([
    call(socket, 'delete', 'large'),
    call(socket, 'scard', 'large'),
    call(socket, 'keys', { prefix: 'lar' }),
    call(socket, 'sadd', 'large', 'user:9999'),
  ]);
  expect(replies).toMatchObject([
    { ok: true },
    { value: { count: 0 } },
    { value: [] },
    { value: { added: 1 } },
  ]);
  expect(await peer.get('large')).toEqual(['user:9999']);
});
