/** Pipelining as the library uses it. test/integration/bad-input/pipelined-calls.virtual.test.ts sends raw packets. */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { connect, type Database } from '../../../src/client/connect.ts';
import { parseSession } from '../../../src/model/base/session-token.ts';
import {
  CALLS_EVENT,
  MAX_PACKET_CALLS,
  REPLIES_EVENT,
  type ReplyPacket,
} from '../../../src/contract/pipelining.ts';
import { openShared, type Peer } from '../../../src/index.ts';
import { ConnectionSession } from '../../../src/services/dispatcher.ts';
import { RelayStream } from '../../../src/services/placement/forwarding/relay-stream.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { capturePackets } from '../../tools/capture-packets.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { FakePeer } from '../../tools/fake-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const fixture = new PeerFixture();
afterEach(() => fixture.close());

const CONFIG = { port: 0, log: { level: 'silent' } } as const;
const KEYS = Array.from({ length: 2 * MAX_PACKET_CALLS + 1 }, (_, i) => `k${i}`);

const openPeer = async (): Promise<Peer> => fixture.track(await fixture.openWith({ storage: 'memory' }));

/** Leaves out the probes of a cluster client. */
const listContents = <T>(packets: unknown[][], event: string): T[] =>
  packets
    .filter((packet) => packet[0] === event && !/probe|clockMs/.test(JSON.stringify(packet)))
    .map(([, content]) => content as T);

describe.each<[string, () => Promise<Database>]>([
  ['one URL', async () => connect((await openPeer()).url)],
  ['a cluster client', async () => connect({ endpoints: [(await openPeer()).url] })],
  ['openShared', () => openShared({ ...CONFIG, dataDir: fixture.createFolder() })],
])('%s', (_, open) => {
  test('combines the calls of one tick and their replies, and each call keeps its own outcome', async () => {
    await using db = await open();
    await Promise.all(KEYS.map((key) => db.set(key, key)));
    const { sent, received } = await capturePackets(async () => {
      expect(await Promise.all(KEYS.map((key) => db.get(key)))).toEqual(KEYS);
    });
    const sizes = [MAX_PACKET_CALLS, MAX_PACKET_CALLS, 1];
    expect(listContents<unknown[]>(sent, CALLS_EVENT).map(({ length }) => length)).toEqual(sizes);
    expect(listContents<ReplyPacket>(received, REPLIES_EVENT).map(({ replies }) => replies.length)).toEqual(
      sizes,
    );

    const bytes = Uint8Array.of(0, 255);
    const calls = [db.set('a', 1n as never), db.get(''), db.get(1n as never), db.set('bytes', bytes)];
    const codes = await Promise.all(calls.map(getOutcomeCode));
    expect(codes.slice(0, -1)).toEqual(['VALUE_INVALID', 'KEY_INVALID', 'ARGUMENT_INVALID']);
    expect(await db.get('bytes')).toEqual(bytes);
  });
});

test('the metrics count calls and packets, and the recent metrics have their ratio', async () => {
  const peer = await openPeer();
  const db = fixture.track(await connect(peer.url));
  await Promise.all([db.get('a'), db.get('b'), db.get('c')]);
  const response = await fetch(`${peer.url}/metrics`);
  const metrics = await response.text();
  // The client has also sent one probe when it connected.
  expect(metrics).toContain('rumeur_pipelined_calls_total 4\n');
  expect(metrics).toContain('rumeur_pipelined_packets_total 2\n');
  await eventually('a sample has the packet', async () => {
    const { points } = await peer.recentMetrics();
    return points.some(({ callsPerPacket }) => Number(callsPerPacket) >= 2);
  });
});

test('calls that together exceed the message limit get packets of their own, and so do their replies', async () => {
  const db = fixture.track(await connect((await openPeer()).url, { timeoutMs: 50_000 }));
  const keys = KEYS.slice(0, 6);
  await Promise.all(keys.map((key) => db.set(key, 'x'.repeat(1_000_000))));
  const { received } = await capturePackets(() => Promise.all(keys.map((key) => db.get(key))));
  expect(received).toHaveLength(keys.length);
});

test('a reply packet has one session update, which covers all of its writes', async () => {
  const peer = await openPeer();
  const db = fixture.track(await connect(peer.url));
  const { received } = await capturePackets(() => Promise.all([db.set('a', 1), db.set('b', 2)]));
  expect(received).toHaveLength(1);
  expect(JSON.stringify(received).match(/seen|session/g)).toEqual(['seen']);
  expect([...parseSession(db.sessionToken()).rows.values()]).toMatchObject([{ seqs: [1, 2] }]);
});

test('a repeated write with an old version does not hide a newer write of its packet', async () => {
  const peer = await openPeer();
  const db = fixture.track(await connect(peer.url));
  const setOnce = (key: string): Promise<unknown> => db.set(key, 1, { idempotencyKey: key });
  await setOnce('old');
  const before = db.sessionToken();
  await Promise.all([setOnce('new'), setOnce('old')]);
  expect(db.sessionToken()).not.toBe(before);
});

test('a session update that cannot be built ends the connection, not the peer', async () => {
  const db = fixture.track(await connect((await openPeer()).url));
  const takeUpdate = jest.spyOn(ConnectionSession.prototype, 'takeUpdate').mockImplementationOnce(() => {
    throw new Error('forged rows');
  });
  const code = await getOutcomeCode(db.set('k', 1));
  takeUpdate.mockRestore();
  expect(code).toBe('OUTCOME_UNKNOWN');
  expect(await db.get('k')).toBe(1);
});

test('a queued call keeps its arguments, and its order with streams and session events', async () => {
  const db = await connect((await openPeer()).url);
  const { sent } = await capturePackets(async () => {
    const changes = db.watch();
    const tags = ['before'];
    const written = db.set('k', 1, { tags });
    tags[0] = 'after';
    db.resetSession();
    await written;
    expect((await changes.next()).value).toMatchObject({ key: 'k', tags: ['before'] });
    await db.get('k');
  });
  // The write has waited for the start of the stream.
  expect(sent.map(([event]) => event)).toEqual([CALLS_EVENT, 'seen', CALLS_EVENT, CALLS_EVENT]);
  await db.close();
});

test('when the connection drops, every call settles, and no write is sent again', async () => {
  const peer = await openPeer();
  const proxy = fixture.track(await Proxy.to(peer.port));
  const db = fixture.track(await connect(`127.0.0.1:${proxy.port}`, { timeoutMs: 600_000, failFast: true }));
  proxy.hold('both');
  const calls = KEYS.flatMap((key) => [db.get(`other ${key}`), db.set(key, 1)]).map(getOutcomeCode);
  proxy.partition();
  expect(await Promise.all(calls)).toEqual(KEYS.flatMap(() => ['PEER_UNREACHABLE', 'OUTCOME_UNKNOWN']));
  proxy.heal();
  await eventually('the client has reconnected', () => db.status());
  expect(await db.keys().toArray()).toEqual([]);
});

test('forwarded calls share one message to the holder, and so do their replies', async () => {
  const cluster = fixture.track(new PeerFixture(buildFastDefaults()));
  const front = await cluster.open('front');
  await waitUntilLinked(
    front,
    await cluster.open('holder', { peers: [front.url], labels: { tier: 'data' } }),
  );
  await front.createBucket('orders', { on: ['tier=data'] });
  await waitForHolders(front, 'orders', ['holder']);
  await using db = await connect(front.url);
  const orders = db.bucket('orders');
  await orders.set('k', 1);
  const receive = jest.spyOn(RelayStream.prototype, 'receive');
  const { received } = await capturePackets(() =>
    Promise.all(Array.from({ length: MAX_PACKET_CALLS }, () => orders.get('k'))),
  );
  const messages = receive.mock.calls.length;
  receive.mockRestore();
  expect(messages).toBe(2);
  expect(received).toHaveLength(1);
});

async function connectToFake(onCalls: FakePeer['onCalls']): Promise<Database> {
  const peer = fixture.track(new FakePeer());
  peer.onCalls = onCalls;
  return fixture.track(await connect(await peer.listen(), { timeoutMs: 3000, failFast: true }));
}

const FOUND = { ok: true, found: true, value: '1' };

test('each call of a packet has its own deadline', async () => {
  let replyToSecond = (): unknown => undefined;
  const db = await connectToFake((calls, socket) => {
    replyToSecond = () => socket.emit(REPLIES_EVENT, { replies: [[calls[1]?.[0], FOUND]] });
  });
  const first = db.get('a');
  const second = db.incr('b', 1, { timeoutMs: 50_000 });
  expect(await getOutcomeCode(first)).toBe('TIMEOUT');
  replyToSecond();
  expect(await second).toBe(FOUND.value);
});

test.each([null, { replies: [7] }])(
  'the reply packet %j fails the calls, not the process',
  async (packet) => {
    const db = await connectToFake((_calls, socket) => socket.emit(REPLIES_EVENT, packet));
    expect(await getOutcomeCode(db.get('a'))).toBe('PEER_UNREACHABLE');
  },
);
