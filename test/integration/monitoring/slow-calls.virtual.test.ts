import { afterEach, expect, jest, test } from '@jest/globals';
import { pino } from 'pino';
import { connect } from '../../../src/client/connect-node.ts';
import type { Database } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);

const fixture = new PeerFixture();
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

test('a throttled token is named to administrators, and its calls are logged without their data', async () => {
  const lines: string[] = [];
  const destination = pino.destination({ sync: true });
  destination.write = (line) => lines.push(line) > 0;
  jest.spyOn(pino, 'destination').mockReturnValue(destination);
  const limits = { token: { operationsPerSecond: 20 } };
  const peer = await fixture.open('one', { ...SECURE, limits, log: { level: 'info', format: 'json' } });
  const connectAs = async (name: string): Promise<Database> => {
    const { token } = await peer.createToken(name, { grants: ['read *:*'] });
    return fixture.track(await connect(peer.url, { token, timeoutMs: 60_000 }));
  };
  const shop = await connectAs('shop');
  const reader = await connectAs('reader');
  const listThrottled = async (db: Database) => (await db.clusterStatus()).peers[0]?.status?.throttled;
  const limit = 'limits.token.operationsPerSecond';
  await eventually(
    'the peer reports the token',
    async () => {
      await Promise.all(Array.from({ length: 60 }, (_, i) => shop.get(`hunter${i}`)));
      expect(await listThrottled(peer)).toEqual([{ limit, token: 'shop' }]);
      expect(await listThrottled(reader)).toEqual([{ limit }]);
      return true;
    },
    { withinMs: 60_000 },
  );
  const slowCall = { event: 'slow-call', operation: 'get', bucket: 'default', caller: 'shop' };
  expect(lines.map((line): unknown => JSON.parse(line))).toContainEqual(expect.objectContaining(slowCall));
  expect(lines.join()).not.toContain('hunter');
});

test('a token is throttled while its writes wait for their share of pendingRequests', async () => {
  const peer = await fixture.open('one', { ...SECURE, limits: { token: { pendingRequests: 8 } } });
  const { token } = await peer.createToken('shop', { grants: ['write *:*'] });
  const shop = fixture.track(await connect(peer.url, { token, timeoutMs: 60_000 }));
  await eventuallyPasses('the peer reports the token', async () => {
    await Promise.all(Array.from({ length: 60 }, (_, i) => shop.set(`key${i}`, i)));
    const { peers } = await peer.clusterStatus();
    expect(peers[0]?.status?.throttled).toEqual([{ limit: 'limits.token.pendingRequests', token: 'shop' }]);
  });
});

test('the recent metrics count the failed call of an embedded peer', async () => {
  const peer = await fixture.openWith({});
  await expect(peer.get('a', { bucket: 'none' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
  await eventually('a sample has the call', async () => {
    const { points } = await peer.recentMetrics();
    return points.some(({ errorsPerSecond, callLatency }) => errorsPerSecond > 0 && callLatency?.count === 1);
  });
});
