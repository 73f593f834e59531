/** The contract of a remote client that has asked for no session. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { connect, type ConnectOptions, type Database } from '../../../src/client/connect.ts';
import { LocalEngine } from '../../../src/runtime/local-engine.ts';
import { countRequests, waitForStates } from '../failover/helpers.ts';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { capturePackets } from '../../tools/capture-packets.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { retryWhileBehind } from './peer-pair.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);
let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.close();
});

const KEYS = Array.from({ length: 300 }, (_, i) => `key-${i}`);

/** Returns the events that the clients of this process send during `action`, as JSON. */
async function captureEvents(action: () => Promise<unknown>): Promise<string[]> {
  const { sent } = await capturePackets(action);
  const events = sent.flatMap((packet) => {
    if (packet[0] !== 'calls') return [packet];
    return (packet[1] as unknown[][]).map((call) => call.slice(1));
  });
  const calls = events.filter(([name]) => ['seen', 'get', 'set', 'keys'].includes(String(name)));
  return calls.map((call) => JSON.stringify(call));
}

test.each<[string, (url: string, options: ConnectOptions) => Promise<Database>]>([
  ['one URL', (url, options) => connect(url, options)],
  ['endpoints', (url, options) => connect({ endpoints: [url], ...options })],
])('a client with %s continues without lost writes, but an explicit session does not', async (_, open) => {
  const [port = 0] = await findFreePorts(1);
  const config = { port, storage: 'memory', buckets: { other: {} } } as const;
  const peer = await cluster.open('cache', config);
  const onWarning = jest.fn();
  await using db = await open(peer.url, { timeoutMs: 3_000, onWarning });
  const session = db.session();
  await Promise.all([db.set('k', 1), db.bucket('other').set('k', 1), session.set('mine', 1)]);
  await peer.close();
  await cluster.open('cache', config);

  await eventually('a call fails', async () => (await getOutcomeCode(db.get('k'))) === 'SESSION_BEHIND');
  expect(onWarning).not.toHaveBeenCalled();
  await eventually('the client works again', async () => {
    // Calls that need none of the lost writes must not prolong the failures.
    await db.get('k', { consistency: 'stale' });
    return !(await db.has('k'));
  });
  expect(await db.bucket('other').get('k')).toBeUndefined();
  expect(onWarning.mock.calls).toMatchObject([[{ code: 'SESSION_BEHIND' }]]);
  expect(await getOutcomeCode(session.get('mine'))).toBe('SESSION_BEHIND');
});

test('the delete of a set waits for the flush of later writes, on which its client depends', async () => {
  const peer = await cluster.open('a', { buckets: { tags: { policy: 'set' } } });
  const write = jest.spyOn(LocalEngine.prototype, 'write');
  await peer.bucket('tags').sadd('k', ['old']);
  await using db = await connect(peer.url);
  const [, added = []] = write.mock.lastCall ?? [];
  write.mockImplementationOnce(async function (this: LocalEngine, bucket, ops, map) {
    const deleted = await this.write(bucket, ops, map);
    // The member is added again between the delete and its reply.
    await this.write(bucket, added, () => undefined);
    return deleted;
  });

  await db.bucket('tags').delete('k');

  // A write without ops is the wait for the flush.
  expect(write).toHaveBeenLastCalledWith(expect.stringMatching(/^tags$/), [], expect.anything());
});

test('a client stays with one endpoint', async () => {
  const a = await cluster.open('a');
  const b = await cluster.open('b', { peers: [a.url] });
  await waitUntilLinked(a, b);
  await using db = await connect({ endpoints: [a.url, b.url] });
  await waitForStates(db, 'healthy', 'healthy');
  await eventually('one endpoint gets all calls', async () => {
    const before = await countRequests(db);
    await Promise.all(KEYS.map((key) => db.get(key)));
    const after = await countRequests(db);
    const isOneEndpointUnused = after.some((count, i) => count === before[i]);
    return isOneEndpointUnused;
  });
});

test('with many shards, a client sends rows only after a reconnect, and tokens stay valid', async () => {
  const a = await cluster.open('a');
  const b = await cluster.open('b', { peers: [a.url] });
  await waitUntilLinked(a, b);
  await a.createBucket('wide', { shards: 64, replicas: 2 });
  await waitForHolders(a, 'wide', 2);
  await b.close();
  const proxy = await Proxy.to(a.port);
  await using db = await connect(`127.0.0.1:${proxy.port}`, { timeoutMs: 30_000, onWarning: jest.fn() });
  const wide = db.bucket('wide');
  const session = db.session();
  try {
    const steady = await captureEvents(async () => {
      await Promise.all(KEYS.map((key) => wide.set(key, 1)));
      await wide.keys().toArray();
    });
    expect(steady.length).toBeGreaterThan(KEYS.length);
    expect(steady.join()).not.toMatch(/seen|session/);

    await session.bucket('wide').keys().toArray();
    const [explicit = ''] = await captureEvents(() => session.bucket('wide').get('key-0'));
    const sentToken = /"session":"([^"]+)/.exec(explicit)?.[1];
    expect(sentToken?.length).toBeLessThanOrEqual(2000);

    proxy.partition();
    await getOutcomeCode(db.status());
    proxy.heal();
    await eventually('the client has reconnected', () => db.status());
    const moved = await captureEvents(() => Promise.all([wide.get('key-0'), wide.get('key-0')]));
    // The two reads need the same row, which the client sends only once.
    expect(moved.join().match(/wide@/g)).toHaveLength(1);
  } finally {
    await proxy.close();
  }

  const restarted = await cluster.open('b', { peers: [a.url] });
  // A token may lack room for some shards, so the peer must have their writes already.
  await eventually('b has caught up', async () => (await restarted.checkSync({ bucket: 'wide' })).inSync);
  for (const token of [db.sessionToken(), session.sessionToken()]) {
    expect(token.length).toBeLessThanOrEqual(2000);
    const values = await retryWhileBehind(() => restarted.session(token).bucket('wide').getMany(KEYS));
    expect(values).toEqual(KEYS.map(() => 1));
  }
});

test('a client does not go back when its peer forwards to another holder', async () => {
  const gossip = { ...FAST_GOSSIP, discovery: false };
  const front = await cluster.open('front', { gossip });
  const labels = { tier: 'data' };
  const one = await cluster.open('one', { peers: [front.url], gossip, labels });
  const two = await cluster.open('two', { peers: [front.url, one.url], gossip, labels });
  await waitUntilLinked(front, one, two);
  await front.createBucket('orders', { on: ['tier=data'] });
  await waitForHolders(front, 'orders', 2);
  await one.removePeer(two.id);
  await using db = await connect(front.url);
  await db.bucket('orders').set('k', 1);
  const writer = (await one.bucket('orders').has('k')) ? one : two;
  await writer.close();
  const read = (): Promise<unknown> => getOutcomeCode(db.bucket('orders').get('k'));
  await eventually('the other holder is behind', async () => (await read()) === 'SESSION_BEHIND');
  db.resetSession();
  expect(await db.bucket('orders').get('k')).toBeUndefined();
});
