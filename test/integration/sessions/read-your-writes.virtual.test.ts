import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { io, type Socket } from 'socket.io-client';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = {
  visits: { policy: 'counter' },
  carts: { policy: 'siblings' },
  tags: { policy: 'set' },
} as const;

const fixture = new PeerFixture();

/**
 * Each test issues a read without waiting for the preceding write to finish. The read must still see the
 * write.
 */
describe('a read sees the writes that were issued before it', () => {
  let peer: Peer;
  let socket: Socket;
  beforeAll(async () => {
    peer = await fixture.openWith({ storage: 'memory', buckets, log: { level: 'fatal' } });
    socket = io(peer.url, { transports: ['websocket'] });
  });
  afterAll(async () => {
    socket.disconnect();
    await fixture.close();
  });

  test.each<[what: string, write: () => Promise<unknown>, read: () => Promise<unknown>, seen: unknown]>([
    ['get', () => peer.set('a', 1), () => peer.get('a'), 1],
    ['get of a deleted key', () => peer.delete('a'), () => peer.get('a'), undefined],
    ['entries', () => peer.set('b', 2), () => first(peer.entries({ prefix: 'b' })), { key: 'b', value: 2 }],
    [
      'get of a counter',
      () => peer.incr('c', 3, { bucket: 'visits' }),
      () => peer.get('c', { bucket: 'visits' }),
      3,
    ],
    [
      'siblings',
      () => peer.set('d', 4, { bucket: 'carts' }),
      () => peer.siblings('d', { bucket: 'carts' }),
      { values: [{ value: 4 }] },
    ],
    [
      'members',
      () => peer.sadd('e', ['x'], { bucket: 'tags' }),
      () => first(peer.smembers('e', { bucket: 'tags' })),
      'x',
    ],
    [
      'get of a deleted set',
      () => peer.delete('e', { bucket: 'tags' }),
      () => peer.get('e', { bucket: 'tags' }),
      undefined,
    ],
    ['explain', () => peer.set('f', 5), () => peer.explain('f'), { writes: [{ value: 5 }] }],
  ])('in the library: %s', async (_what, write, read, seen) => {
    const [, found] = await Promise.all([write(), read()]);
    expect({ found }).toMatchObject({ found: seen });
  });

  test('deleting a set removes earlier additions and keeps later ones', async () => {
    const options = { bucket: 'tags' };
    const pending = [
      peer.sadd('s', ['a'], options),
      peer.delete('s', options),
      peer.sadd('s', ['b'], options),
    ];
    expect(await peer.get('s', options)).toEqual(['b']);
    await Promise.all(pending);
    expect(await peer.get('s', options)).toEqual(['b']);
  });

  test('on one socket', async () => {
    socket.emit('set', 'g', 6);
    expect(await socket.emitWithAck('get', 'g')).toEqual({ ok: true, value: 6, found: true });
    socket.emit('sadd', 'g', 'x', { bucket: 'tags' });
    expect(await socket.emitWithAck('smembers', 'g', { bucket: 'tags' })).toEqual({ ok: true, value: ['x'] });
  });
});

const first = async (items: AsyncIterator<unknown>): Promise<unknown> => {
  const next: { readonly value: unknown } = await items.next();
  return next.value;
};
