import { afterEach, expect, jest, test } from '@jest/globals';
import { Cookie, type SessionData } from 'express-session';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import { FrameUpdate } from '../../../src/replica/core/frame-update.ts';
import { SegmentFrameSource } from '../../../src/storage/log/segment-frame-source.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const fixture = new PeerFixture();

afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

test('a session that a peer has just written or received is not read back from the disk', async () => {
  const writer = await fixture.open('writer');
  const receiver = await fixture.open('receiver', { peers: [writer.port] });
  await receiver.whenSynced();
  const stores = [new RumeurStore(writer), new RumeurStore(receiver)] as const;
  for (const store of stores) await store.get('unknown');
  const cookie = new Cookie();
  cookie.maxAge = HOUR_MS;
  const read = jest.spyOn(SegmentFrameSource.prototype, 'read');

  await stores[0].set('ada', { cookie, visits: 0 } as SessionData);
  for (let visits = 0; visits < 4; visits++) {
    // A flush releases the bytes of all earlier writes.
    await Promise.all([writer.set('flush', visits), receiver.set('flush', visits)]);
    const store = stores[visits % 2] as RumeurStore;
    const session = await store.get('ada');
    expect(session).toMatchObject({ visits });
    await store.set('ada', Object.assign(session as SessionData, { visits: visits + 1 }));
  }
  expect(read.mock.calls.length).toBe(0);
});

test('the cache serves the last of several writes of a key in one commit', async () => {
  const peer = await fixture.open('one');
  await peer.get('key');
  await Promise.all([peer.set('key', 1), peer.set('key', 2), peer.set('gone', 1), peer.delete('gone')]);
  expect(await peer.get('key')).toBe(2);
  expect(await peer.get('gone')).toBeUndefined();
  expect((await peer.status()).counters['valueCacheHits']).toBe(1);
});

test('a cached read during a bulk load does not make the peer decode the next frame', async () => {
  const peer = await fixture.open('one');
  const writeBurst = (burst: number): Promise<unknown> =>
    Promise.all(Array.from({ length: 500 }, (_, i) => peer.set(`${burst}:${i}`, i)));
  await peer.get('hot');
  await peer.set('hot', 1);
  // These bursts use up the credit with which the cache starts.
  for (let burst = 0; burst < 3; burst++) await writeBurst(burst);
  const decode = jest.spyOn(FrameUpdate.prototype, 'entry');

  expect(await peer.get('hot')).toBe(1);
  await writeBurst(3);
  expect(decode.mock.calls.length).toBe(0);
});
