import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { Socket as TcpSocket } from 'node:net';
import { nanoid } from 'nanoid';
import type { Socket } from 'socket.io-client';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { encodeMessage } from '../../../src/protocol/codec.ts';
import { buildWrite, buildPush } from '../../tools/faulty-peer-fixture.ts';
import { measureRetainedMemory, WITH_INSPECTOR } from '../../tools/retained-memory.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { type Ack, call, connect, nextEvent, callForValue } from '../../tools/socket-client.ts';

/**
 * The megabytes that a test writes while a reader is stalled. The peer's memory may grow by only
 * `MAX_GROWTH_MB`, which shows that the peer does not buffer all of the data.
 */
const WRITTEN_MB = 120;
const MAX_GROWTH_MB = 60;
/**
 * The memory growth limit for tests in which a remote peer acknowledges data without reading it. This limit
 * is higher than `MAX_GROWTH_MB`, because the sockets may buffer up to 64 MiB before the connection to such a
 * peer is closed.
 */
const MAX_BUFFERED_MB = 110;
/** The number of memory measurements per test. */
const PORTIONS = 5;

const WEBSOCKET = { transports: ['websocket'] };

jest.setTimeout(120_000);

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

/** Starts a peer whose memory can be measured. */
async function startMeasured(): Promise<TestPeer> {
  const peer = cluster.configure('one', { port: 0 });
  peer.env = WITH_INSPECTOR;
  await peer.start();
  return peer;
}

/**
 * Calls `portion` repeatedly and measures the peer's memory after each call. Returns the peak growth in
 * megabytes.
 */
async function measureGrowth(
  peer: TestPeer,
  portion: (n: number) => Promise<void>,
  portions = PORTIONS,
): Promise<number> {
  const before = await measureRetainedMemory(peer);
  let peak = before;
  for (let n = 0; n < portions; n++) {
    await portion(n);
    peak = Math.max(peak, await measureRetainedMemory(peer));
  }
  return (peak - before) / 1e6;
}

/** Writes `count` megabytes to a few keys, in 4 concurrent batches of 1 MB each. */
async function writeMegabytes(peer: TestPeer, count: number): Promise<void> {
  const value = 'x'.repeat(100_000);
  const batch = (i: number): Promise<unknown> => {
    const rows = Array.from({ length: 10 }, (_, k) => [`key ${i % 4} ${k}`, value]);
    return peer.value('setMany', rows);
  };
  for (let i = 0; i < count; i += 4) await Promise.all([batch(i), batch(i + 1), batch(i + 2), batch(i + 3)]);
}

/** Returns the TCP socket under a WebSocket client. */
const getTcpSocket = (socket: Socket): TcpSocket =>
  (socket.io.engine.transport as unknown as { ws: { _socket: TcpSocket } }).ws._socket;

describe('overload', () => {
  test('20,000 pipelined sets leave bounded memory', async () => {
    const peer = await startMeasured();
    const flood = await connect(peer.url, WEBSOCKET);
    const set = (i: number): Promise<Ack> => call(flood, 'set', `k${i}`, { i, text: 'x'.repeat(100) });
    const acks = await Promise.all(Array.from({ length: 20_000 }, (_, i) => set(i)));
    expect(acks.filter(({ ok }) => ok).length).toBeGreaterThan(5000);
    expect(await measureRetainedMemory(peer)).toBeLessThan(60e6);
    flood.disconnect();
  });

  test('a watching client that never reads loses its watches, and memory stays bounded', async () => {
    const peer = await startMeasured();
    const stalled = await connect(peer.url, WEBSOCKET);
    const { id } = (await callForValue(stalled, 'watch', {})) as { id: string };
    const failed = nextEvent(stalled, 'failed');
    getTcpSocket(stalled).pause();
    const growth = await measureGrowth(peer, () => writeMegabytes(peer, WRITTEN_MB / PORTIONS));
    expect(growth).toBeLessThan(MAX_GROWTH_MB);
    getTcpSocket(stalled).resume();
    expect(await failed).toMatchObject({ event: 'watch', id, error: { code: 'WATCH_OVERFLOW' } });
    expect(await call(stalled, 'get', 'key 0 0')).toMatchObject({ ok: true });
    stalled.disconnect();
  });
});

describe('a peer that stops reading after HELLO', () => {
  let peer: TestPeer;
  let raw: RawPeer;
  beforeEach(async () => {
    peer = await startMeasured();
    await writeMegabytes(peer, 4);
    raw = await RawPeer.join(peer.url);
    raw.stopReading();
  });
  afterEach(() => raw.destroy());

  test('causes bounded memory growth, and does not affect other peers', async () => {
    const friend = await cluster.start('two', { port: 0, peers: [peer.url] });
    await friend.connected(1);
    const growth = await measureGrowth(peer, () => writeMegabytes(peer, WRITTEN_MB / PORTIONS));
    expect(growth).toBeLessThan(MAX_GROWTH_MB);
    await cluster.converged();
  });

  test('causes bounded memory growth when it sends false acknowledgements', async () => {
    const growth = await measureGrowth(peer, async () => {
      const timer = setInterval(() => raw.send({ type: 'ack', bytes: Number.MAX_SAFE_INTEGER }), 5);
      await writeMegabytes(peer, (2 * WRITTEN_MB) / PORTIONS);
      clearInterval(timer);
    });
    expect(growth).toBeLessThan(MAX_BUFFERED_MB);
  });

  test('causes bounded memory growth when it keeps requesting deltas', async () => {
    const requestsPerPortion = 60;
    const nothing = new VersionVector();
    const growth = await measureGrowth(peer, async (n) => {
      for (let i = 1; i <= requestsPerPortion && !raw.closed; i++) {
        const request = requestsPerPortion * n + i;
        const bucket = 'default' as BucketName;
        const horizon = Date.now();
        raw.send({
          type: 'deltaRequest',
          request,
          bucket,
          vector: nothing,
          gcWatermark: nothing,
          horizon,
          credit: 8,
        });
        await peer.get('key 0 0');
      }
    });
    expect(growth).toBeLessThan(MAX_BUFFERED_MB);
  });
});

test('a peer that floods the link is throttled or disconnected', async () => {
  const peer = await startMeasured();
  const raw = await RawPeer.join(peer.url);
  const json = `"${'x'.repeat(10_000)}"`;
  const ms = Date.now();
  const isDrained = (): boolean => raw.closed || raw.backlog <= 1e6;
  const growth = await measureGrowth(peer, async () => {
    const portionBytes = (WRITTEN_MB / PORTIONS) * 1e6;
    let sent = 0;
    while (sent < portionBytes && !raw.closed) {
      const writerId = nanoid<WriterId>();
      const writes = Array.from({ length: 100 }, (_, i) =>
        buildWrite(writerId, i + 1, `key ${i}`, { json, ms, counter: i }),
      );
      const bytes = encodeMessage(buildPush(writes));
      raw.sendBytes(bytes);
      sent += bytes.length;
      while (!isDrained()) await new Promise((resolve) => setTimeout(resolve, 1));
    }
  });
  expect(growth).toBeLessThan(MAX_GROWTH_MB);
  expect(await peer.set('after', 1)).toHaveProperty('version');
  raw.destroy();
});
