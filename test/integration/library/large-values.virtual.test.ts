/** Large values travel as bytes between a library client and the log. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { connect } from '../../../src/client/connect.ts';
import { LIBRARY_HANDSHAKE } from '../../../src/contract/client-handshake.ts';
import { CALLS_EVENT, REPLIES_EVENT, type ReplyPacket } from '../../../src/contract/pipelining.ts';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { ClientDecoder, ClientEncoder } from '../../../src/server/socketio/codec.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { type Ack, connect as connectSocket, nextEvent } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(30_000);
const fixture = new PeerFixture();
afterEach(() => fixture.close());

const BINARY = new Uint8Array(randomBytes(60_000));
const VALUES = {
  rows: Array.from({ length: 500 }, (_, id) => ({ id, name: `"Café" ☕ ${id}` })),
  page: '<li class="item">é</li>\n'.repeat(100),
  small: 'é',
  binary: BINARY,
  uncachedBinary: new Uint8Array(randomBytes(70_000)),
  uncachedText: 'é'.repeat(40_000),
  ascii: new Uint8Array(2000).fill('a'.charCodeAt(0)),
  empty: new Uint8Array(),
};

async function openPeer(config: Partial<ConfigInput> = {}): Promise<Peer> {
  const dataDir = fixture.createFolder();
  return fixture.track(await fixture.openWith({ dataDir, ...config }));
}

test.each(['lww', 'siblings', 'leader'] as const)(
  'every reader gets the values of a %s bucket',
  async (policy) => {
    const writer = await openPeer();
    const db = fixture.track(await connect(writer.url));
    await db.createBucket('b', { policy });
    const options = { bucket: 'b' };
    const keys = Object.keys(VALUES);
    await Promise.all(Object.entries(VALUES).map(([key, value]) => db.set(key, value, options)));
    const late = await openPeer({ peers: [writer.url] });
    await eventually(
      'the late peer has the values',
      async () => (await late.keys(options).toArray()).length === keys.length,
    );
    for (const reader of [db, writer, late, fixture.track(await connect(late.url))]) {
      expect(await Promise.all(keys.map((key) => reader.get(key, options)))).toEqual(Object.values(VALUES));
    }
    const response = await fetch(`${writer.url}/key/rows?bucket=b`);
    expect(await response.json()).toMatchObject({ value: VALUES.rows });
  },
);

test('a large binary value shares no memory with its writer or its readers', async () => {
  const peer = await fixture.openWith({ storage: 'memory' });
  for (const db of [peer, fixture.track(await connect(peer.url))]) {
    const bytes = new Uint8Array(100_000).fill(1);
    const written = db.set('image', bytes);
    bytes.fill(2);
    await written;
    (await db.get<Uint8Array>('image'))?.fill(3);
    const read = await db.get<Uint8Array>('image');
    expect(new Set(read)).toEqual(new Set([1]));
    expect(read?.buffer.byteLength).toBe(bytes.length);
  }
});

test('a binary value takes its own size on the wire and on disk', async () => {
  const peer = await openPeer();
  const db = fixture.track(await connect(peer.url));
  const decode = jest.spyOn(ClientDecoder.prototype, 'add');
  const encode = jest.spyOn(ClientEncoder.prototype, 'encode');
  await db.set('image', BINARY);
  await db.get('image');
  const sent = decode.mock.calls.flat() as (string | Uint8Array)[];
  const received = encode.mock.results.flatMap(({ value }) => value as (string | Uint8Array)[]);
  jest.restoreAllMocks();
  const { disk } = await peer.status();
  const maxBytes = 1.05 * BINARY.length;
  expect(Math.max(...sent.map(({ length }) => length))).toBeLessThan(maxBytes);
  expect(Math.max(...received.map(({ length }) => length))).toBeLessThan(maxBytes);
  expect(disk?.liveBytes).toBeLessThan(maxBytes);
});

test('an invalid attached value fails alone', async () => {
  const peer = await openPeer({ limits: { valueBytes: 1000, valueDepth: 100 } });
  const socket = await connectSocket(peer.url, { transports: ['websocket'], auth: LIBRARY_HANDSHAKE });
  const cases: [code: string, value: Buffer][] = [
    ['OK', Buffer.from('["é"]')],
    ['VALUE_INVALID', Buffer.from('{"a":')],
    ['VALUE_INVALID', Buffer.from('"é"', 'latin1')],
    ['VALUE_INVALID', Buffer.from('['.repeat(200) + ']'.repeat(200))],
    ['TOO_LARGE', Buffer.from(`"${'a'.repeat(1000)}"`)],
    ['TOO_LARGE', Buffer.alloc(1000)],
    ['OK', Buffer.from(' "text, although it starts like binary text"')],
  ];
  const codes: string[] = [];
  socket.on(REPLIES_EVENT, ({ replies }: ReplyPacket) => {
    for (const [id, body] of replies) codes[id] = (body as Ack).error?.code ?? 'OK';
  });
  const values = cases.map(([, value]) => value);
  const calls = values.map((_, id) => [id, 'set', {}, `k${id}`, null]);
  const lengths = values.map(({ length }) => length);
  socket.emit(CALLS_EVENT, calls, lengths, Buffer.concat(values));
  await eventually('each call has a reply', () => Object.keys(codes).length === cases.length);
  expect(codes).toEqual(cases.map(([code]) => code));
  expect(await peer.entries().toArray()).toMatchObject([
    { value: ['é'] },
    { value: 'text, although it starts like binary text' },
  ]);
});

test('a packet is refused if its lengths do not describe its attachment', async () => {
  const peer = await openPeer();
  const socket = await connectSocket(peer.url, { transports: ['websocket'], auth: LIBRARY_HANDSHAKE });
  const calls = [
    [1, 'set', {}, 'a', null],
    [2, 'set', {}, 'b', null],
  ];
  for (const lengths of [[1, 2], [1, 0], [2], [3, -1], [0.5, 1.5], ['1', '1'], null]) {
    const failure = nextEvent(socket, 'failed');
    socket.emit(CALLS_EVENT, calls, lengths, Buffer.from('12'));
    expect(await failure).toMatchObject({ event: CALLS_EVENT, error: { code: 'ARGUMENT_INVALID' } });
  }
  const failure = nextEvent(socket, 'failed');
  socket.emit(CALLS_EVENT, [calls[0], [2, 'get', {}, 'a']], [1, 1], Buffer.from('12'));
  expect(await failure).toMatchObject({ event: CALLS_EVENT, error: { code: 'ARGUMENT_INVALID' } });
  expect(await peer.keys().toArray()).toEqual([]);
});
