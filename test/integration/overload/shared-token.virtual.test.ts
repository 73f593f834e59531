/** A burst waits. It costs neither its client nor another with the same token a connection, a lock or a stream. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { call, connect as connectSocket } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const timeoutMs = 60_000;
jest.setTimeout(timeoutMs);
const fixture = new PeerFixture(SECURE);
afterEach(() => fixture.close());

const repeatAtOnce = <T>(length: number, start: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, index) => start(index)));

async function shareToken(peer: Peer) {
  const { token } = await peer.createToken('app', { grants: ['read,write *:*'] });
  const open = async () =>
    fixture.track(await connect({ endpoints: [peer.url], discover: false, token, timeoutMs }));
  return { token, open };
}

async function start(limits: NonNullable<ConfigInput['limits']> = {}) {
  const peer = await fixture.open('a', { limits });
  await peer.createBucket('led', { policy: 'leader', voters: 1 });
  await eventuallyPasses('the bucket has a leader', () => peer.set('probe', 1, { bucket: 'led' }));
  return { peer, ...(await shareToken(peer)) };
}

test.each([{ pendingRequests: 100 }, { operationsPerSecond: 300 }, { bytesPerSecond: 300_000 }])(
  'four bursts wait for the quota %j, and leave room for other clients',
  async (quota) => {
    const { peer, token, open } = await start({ token: quota });
    await peer.set('page', 'x'.repeat(2000));
    const plain = await connectSocket(peer.url, { auth: { token } });
    const clients = await repeatAtOnce(4, open);
    const holder = await open();
    await holder.locks.request('job', { bucket: 'led', ttlMs: 3000 }, async (lock) => {
      const bursts = clients.map(async (db, client) => {
        await repeatAtOnce(150, (index) => db.set(`${client}/${index}`, index));
        await repeatAtOnce(150, () => db.get('page'));
        expect(await call(plain, 'get', 'absent')).toMatchObject({ ok: true });
      });
      await Promise.all(bursts);
      expect(lock.signal.aborted).toBe(false);
    });
  },
);

test('a client whose writes fill its limit can still take a lock, and release it', async () => {
  const { peer, open } = await start({ pendingWrites: 20 });
  const db = await open();
  const stuck = repeatAtOnce(10, (index) => db.set(`key${index}`, index, { acks: 2, timeoutMs }));
  await eventuallyPasses('the writes wait', async () => expect(await peer.get('key9')).toBe(9));
  await db.locks.request('job', { bucket: 'led', ifAvailable: true }, () => undefined);
  expect(await peer.locks.query({ bucket: 'led' })).toMatchObject({ held: [] });
  await Promise.allSettled([stuck, peer.close()]);
});

test('large replies do not end a subscription of their connection', async () => {
  const { peer, open } = await start();
  await peer.set('page', 'x'.repeat(500_000), { bucket: 'led' });
  const db = await open();
  const news = db.subscribe('news');
  await news.ready;
  const read = () => db.get('page', { bucket: 'led', consistency: 'linearizable' });
  const reads = Array.from({ length: 100 }, read);
  await reads[0];
  await peer.publish('news', 'hello');
  await Promise.all(reads);
  await peer.publish('news', 'later');
  expect(await news[Symbol.asyncIterator]().next()).toMatchObject({ value: { message: 'hello' } });
});
