import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { encode } from '@msgpack/msgpack';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { io } from 'socket.io-client';
import { WebSocket } from 'ws';
import { eventually } from '../../tools/eventually.ts';
import { sampleRows } from '../../tools/long.ts';
import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { DIAL_FAILURES } from '../../../src/model/links/dial-failures.ts';
import { CLOSE_REASONS } from '../../../src/net/disconnect-reasons.ts';
import { SocketIoTransport } from '../../../src/net/socket-io-transport.ts';
import { TransportRecorder } from '../../integration/compliance/transport.recorder.ts';
import { open } from './raw-http.ts';
import { drawBytes } from '../../tools/seeds.ts';

const MAX_MESSAGE_BYTES = 100_000;

interface TestPeer {
  url: string;
  port: number;
  seen: TransportRecorder;
  transport: SocketIoTransport;
  server: StandaloneHttpServer;
}

async function startPeer(maxLinks = 8, more: { closeGraceMs?: number } = {}): Promise<TestPeer> {
  const server = new StandaloneHttpServer({ host: '127.0.0.1' });
  const seen = new TransportRecorder();
  const transport = new SocketIoTransport(
    { server, maxMessageBytes: MAX_MESSAGE_BYTES, maxLinks, ...more },
    seen,
  );
  const port = await server.listen('127.0.0.1', 0);
  return { url: `http://127.0.0.1:${port}`, port, seen, transport, server };
}

async function stopPeer(peer: TestPeer): Promise<void> {
  await peer.transport.stop();
  await peer.server.close();
  expect(peer.seen.violations).toEqual([]);
}

/**
 * Opens a raw WebSocket to the peer endpoint and completes the Engine.IO handshake. If `join` is true, also
 * completes the Socket.IO handshake.
 */
async function dialRaw(port: number, { join } = { join: true }): Promise<WebSocket> {
  const ws = new WebSocket(`ws://127.0.0.1:${port}/rumeur/?EIO=4&transport=websocket`);
  ws.on('error', () => undefined);
  await once(ws, 'message');
  if (join) {
    ws.send('40');
    await once(ws, 'message');
  }
  return ws;
}

const getTcpSocket = (ws: WebSocket): Socket => (ws as unknown as { _socket: Socket })._socket;

describe('invalid input on the peer path', () => {
  let victim: TestPeer;
  let goodPeer: TestPeer;

  beforeEach(async () => {
    victim = await startPeer();
    goodPeer = await startPeer();
    goodPeer.transport.dial(victim.url);
    await victim.seen.link();
  });
  // After every test, the well-behaved peer's link must still carry messages.
  afterEach(async () => {
    const link = await goodPeer.seen.link();
    goodPeer.transport.send(link.id, Buffer.from('still here'));
    await victim.seen.until(() => victim.seen.links[0]?.messages.length === 1);
    expect(victim.seen.links[0]?.closed).toBeUndefined();
    await stopPeer(goodPeer);
    await stopPeer(victim);
  });

  const nested = (open: string, close: string): string => open.repeat(5000) + close.repeat(5000);
  const beforeJoining: [string, string | Buffer][] = [
    ['random text', 'what is this'],
    ['random bytes', drawBytes(1000)],
    ['an Engine.IO packet of no type', '9'],
    ['an Engine.IO ping, which only the server may send', '2'],
    ['an empty Engine.IO message', '4'],
    ['a connect to another namespace', '40/admin,'],
    ['a connect with deep nesting', `40${nested('{"a":', '}')}`],
    ['a connect with broken JSON', '40{"a"'],
    ['a connect with a number', '401'],
    ['an event before the connect', '42["m","x"]'],
    ['a disconnect before the connect', '41'],
    ['a connect error', '44{"message":"no"}'],
    ['an ack', '430[]'],
    ['a connect of Socket.IO’s MessagePack parser', Buffer.from(encode({ type: 0, nsp: '/' }))],
    ['megabytes of text', `40${'x'.repeat(99_000)}`],
    ['an oversized message', Buffer.alloc(MAX_MESSAGE_BYTES + 1)],
    // The server ignores this packet. The connection closes only when the 5 s connect timeout expires.
    ['an Engine.IO open packet', '0{"sid":"x"}'],
  ];
  const fastRowCount = beforeJoining.length - 1;
  test.each(sampleRows(beforeJoining, fastRowCount))(
    'closes the connection without opening a link if %s arrives before the Socket.IO connect',
    async (_name, data) => {
      const ws = await dialRaw(victim.port, { join: false });
      const closed = once(ws, 'close');
      ws.send(data);
      await closed;
      expect(victim.seen.links).toHaveLength(1);
    },
  );

  const afterJoining: [string, string | Buffer, string][] = [
    ['random text', 'what is this', CLOSE_REASONS.badMessage],
    ['an event as text', '42["m","x"]', CLOSE_REASONS.badMessage],
    ['another event as text', '42["status"]', CLOSE_REASONS.badMessage],
    ['a Node.js error event as text', '42["error"]', CLOSE_REASONS.badMessage],
    ['an event with 5,000-deep nesting', `42["m",${nested('[', ']')}]`, CLOSE_REASONS.badMessage],
    ['an event with __proto__', '42["__proto__",{"__proto__":{"x":1}}]', CLOSE_REASONS.badMessage],
    ['an event that asks for an ack', '421["m"]', CLOSE_REASONS.badMessage],
    [
      'an event that announces attachments',
      '451-["m",{"_placeholder":true,"num":0}]',
      CLOSE_REASONS.badMessage,
    ],
    ['an ack', '431[]', CLOSE_REASONS.badMessage],
    ['a second connect', '40', CLOSE_REASONS.badMessage],
    ['a connect error', '44{"message":"no"}', CLOSE_REASONS.byPeer],
    ['an Engine.IO packet of no type', '9', CLOSE_REASONS.badMessage],
    ['an oversized message', Buffer.alloc(MAX_MESSAGE_BYTES + 1), CLOSE_REASONS.tooLarge],
    ['a normal disconnect', '41', CLOSE_REASONS.byPeer],
  ];
  test.each(afterJoining)('closes an open link that receives %s', async (_name, data, reason) => {
    const ws = await dialRaw(victim.port);
    await victim.seen.link(1);
    const closed = once(ws, 'close');
    ws.send(data);
    const link = await victim.seen.closedLink(1);
    expect(link.closed).toBe(reason);
    expect(link.messages).toEqual([]);
    await closed;
    expect(victim.seen.links).toHaveLength(2);
  });

  test('delivers messages that arrive in the same TCP packet as a disconnect', async () => {
    const ws = await dialRaw(victim.port);
    await victim.seen.link(1);
    const socket = getTcpSocket(ws);
    socket.cork();
    ws.send(Buffer.from('last words'));
    ws.send('41');
    socket.uncork();
    const link = await victim.seen.closedLink(1);
    expect(link.messages.map(String)).toEqual(['last words']);
  });

  test('opens at most one link for a thousand connect packets', async () => {
    const ws = await dialRaw(victim.port, { join: false });
    const closed = once(ws, 'close');
    for (let i = 0; i < 1000; i++) ws.send('40');
    await closed;
    await victim.seen.until(() => victim.seen.links.slice(1).every((link) => link.closed !== undefined));
    expect(victim.seen.links.length).toBeLessThanOrEqual(2);
  });

  test('delivers any bytes as a message without inspecting them', async () => {
    const ws = await dialRaw(victim.port);
    const all = [
      drawBytes(1),
      Buffer.alloc(0),
      Buffer.from(nested('[', ']')),
      randomBytes(MAX_MESSAGE_BYTES),
    ];
    for (const bytes of all) ws.send(bytes);
    await victim.seen.until(() => victim.seen.links[1]?.messages.length === all.length);
    const received = victim.seen.links[1]?.messages ?? [];
    const comparisons = received.map((bytes, i) => Buffer.compare(bytes, all[i] as Buffer));
    expect(comparisons).toEqual([0, 0, 0, 0]);
    ws.close();
    expect((await victim.seen.closedLink(1)).closed).toBe(CLOSE_REASONS.byPeer);
  });

  test('closes the link on an invalid WebSocket frame', async () => {
    const ws = await dialRaw(victim.port);
    await victim.seen.link(1);
    getTcpSocket(ws).write(Buffer.alloc(10, 0xff));
    expect((await victim.seen.closedLink(1)).closed).toBe(CLOSE_REASONS.badMessage);
  });

  test('reports a connection reset as a lost link', async () => {
    const ws = await dialRaw(victim.port);
    await victim.seen.link(1);
    getTcpSocket(ws).resetAndDestroy();
    expect((await victim.seen.closedLink(1)).closed).toBe(CLOSE_REASONS.lost);
  });

  test('rejects a frame header with a huge length immediately', async () => {
    const ws = await dialRaw(victim.port);
    await victim.seen.link(1);
    const raw = getTcpSocket(ws);
    // The header of a masked binary frame of 2^53 - 1 bytes.
    raw.write(Buffer.from([0x82, 0xff, 0x00, 0x1f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 2, 3, 4]));
    expect((await victim.seen.closedLink(1)).closed).toBe(CLOSE_REASONS.tooLarge);
  });

  test('delivers nothing from a Socket.IO client with the default parser', async () => {
    const client = io(victim.url, {
      path: '/rumeur/',
      transports: ['websocket'],
      reconnection: false,
      forceNew: true,
    });
    const over = new Promise<void>((resolve) => {
      client.once('connect_error', () => resolve());
      client.once('disconnect', () => resolve());
    });
    client.on('connect', () => {
      client.emit('m', { __proto__: null, constructor: 1 }, () => undefined);
      client.emit('m', new Uint8Array([1, 2, 3]));
    });
    await over;
    client.disconnect();
    await victim.seen.until(() => victim.seen.links.slice(1).every((link) => link.closed !== undefined));
    expect(victim.seen.links.slice(1).flatMap(({ messages }) => messages)).toEqual([]);
  });

  test('stops promptly even if a connection has stalled in the middle of a frame', async () => {
    const other = await startPeer();
    const ws = await dialRaw(other.port);
    const incompleteHeader = Buffer.from([0x82, 0xfe, 0x10]);
    getTcpSocket(ws).write(incompleteHeader);
    const silent = await open(other.port);
    const startedAt = performance.now();
    await stopPeer(other);
    expect(performance.now() - startedAt).toBeLessThan(2000);
    silent.destroy();
  });
});

describe('link limits', () => {
  test('rejects links beyond maxLinks with a reason, and accepts a new link after another closes', async () => {
    const full = await startPeer(2);
    const others = await Promise.all([startPeer(), startPeer(), startPeer()]);
    const [first, second, third] = others;
    first.transport.dial(full.url);
    second.transport.dial(full.url);
    await full.seen.link(1);
    third.transport.dial(full.url);
    await third.seen.until(() => third.seen.failures.length === 1);
    expect(third.seen.failures).toEqual([{ url: full.url, reason: DIAL_FAILURES.tooManyLinks }]);
    expect(full.seen.links).toHaveLength(2);

    const firstLink = await first.seen.link();
    first.transport.close(firstLink.id, 'free a slot');
    await full.seen.until(() => full.seen.links.some(({ closed }) => closed !== undefined));
    third.transport.dial(full.url);
    await third.seen.link();
    await Promise.all([full, ...others].map(stopPeer));
  });

  test('closes a link that has sent nothing, to make room for a new link', async () => {
    const full = await startPeer(1);
    const silent = await dialRaw(full.port);
    await full.seen.link();
    const other = await startPeer();
    await eventually('the other peer is linked', () => {
      other.transport.dial(full.url);
      return other.seen.links.length > 0;
    });
    silent.terminate();
    await Promise.all([full, other].map(stopPeer));
  });

  test('limits connections that never complete the Socket.IO connect', async () => {
    const full = await startPeer(1);
    const sockets = await Promise.all(Array.from({ length: 17 }, () => dialRaw(full.port, { join: false })));
    const late = new WebSocket(`ws://127.0.0.1:${full.port}/rumeur/?EIO=4&transport=websocket`);
    const [error] = (await once(late, 'error')) as [Error];
    expect(error.message).toContain('400');
    for (const ws of sockets) ws.terminate();
    await stopPeer(full);
  });

  test('closes a link even if the other peer does not read', async () => {
    // Use a grace period far below the time limit asserted below, so that the test also passes on a busy
    // machine.
    const writer = await startPeer(8, { closeGraceMs: 100 });
    const ws = await dialRaw(writer.port);
    const { id } = await writer.seen.link();
    ws.pause();
    for (let i = 0; i < 500; i++) writer.transport.send(id, Buffer.alloc(MAX_MESSAGE_BYTES));
    const startedAt = performance.now();
    writer.transport.close(id, 'enough');
    expect((await writer.seen.closedLink()).closed).toBe('enough');
    expect(performance.now() - startedAt).toBeLessThan(1500);
    ws.terminate();
    await stopPeer(writer);
  });
});
