/** Contract tests. A failure after an upgrade of Engine.IO or Socket.IO means that an internal has changed. */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, createConnection } from 'node:net';
import type { Duplex } from 'node:stream';
import { Server, type ServerOptions, type Socket } from 'socket.io';
import { WebSocket, WebSocketServer } from 'ws';
import * as internals from '../../../src/net/engine-internals.ts';
import { io, type Socket as ClientSocket } from '../../../src/net/socket-io-client.cjs';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function listen(options: Partial<ServerOptions> = {}) {
  const http = createServer().listen(0, '127.0.0.1');
  const server = new Server(http, { wsEngine: internals.createWebSocketEngine(() => undefined), ...options });
  cleanups.push(() => {
    http.closeAllConnections();
    return server.close();
  });
  await once(http, 'listening');
  const { port } = http.address() as AddressInfo;
  const opened = new Promise<Socket['conn']>((resolve) => server.engine.once('connection', resolve));
  // A graceful close would wait 30 s for a polling client.
  void opened.then((connection) => cleanups.push(() => internals.terminate(connection)));
  const accepted = new Promise<Socket>((resolve) => server.once('connection', resolve));
  return { server, port, opened, accepted, url: `http://127.0.0.1:${port}/socket.io/?EIO=4` };
}

type Transports = string[] | ReturnType<typeof internals.createBoundedWebSocket>[];

function dial(port: number, transports: Transports = ['websocket']): ClientSocket {
  const client = io(`http://127.0.0.1:${port}`, { transports, reconnection: false, forceNew: true });
  cleanups.push(() => client.close());
  return client;
}

const next = (client: ClientSocket, event: string): Promise<unknown> =>
  new Promise((resolve) => client.once(event, resolve));

async function connect(transports?: Transports) {
  const { port, accepted } = await listen();
  const client = dial(port, transports);
  await next(client, 'connect');
  const socket = await accepted;
  await eventually('the transport is idle', () => !internals.isSending(socket.conn));
  return { client, socket, connection: socket.conn };
}

const findTcp = (connection: Socket['conn']): Promise<Duplex> =>
  new Promise((resolve) => internals.whenWebSocket(connection, resolve));

describe('the server', () => {
  test.each(['websocket', 'polling', 'polling,websocket'])('reports each batch over %s', async (names) => {
    const { port, opened, accepted } = await listen();
    const client = dial(port, names.split(','));
    const connected = next(client, 'connect');
    const connection = await opened;
    const events: unknown[] = [];
    internals.onPacketQueued(connection, (bytes) => events.push(bytes));
    internals.onFlush(connection, () => events.push('flush'));
    internals.onBatchSent(connection, () => events.push('sent'));
    const socket = await accepted;
    await connected;
    if (names !== 'polling') await findTcp(connection);
    await eventually('the transport is idle', () => !internals.isSending(connection));
    events.length = 0;

    for (const event of ['a', 'bb', 'ccc']) socket.emit(event);
    expect(events.splice(0)).toEqual([6, 'flush', 7, 8]);
    expect(internals.isSending(connection)).toBe(true);
    await eventually('both batches are sent', () => !internals.isSending(connection));
    expect(events).toEqual(['flush', 'sent', 'sent']);
  });

  test('reports a packet before its event, and the event before the next turn', async () => {
    const { client, socket, connection } = await connect();
    const events: unknown[] = [];
    internals.onPacketReceived(connection, (bytes) => {
      events.push(bytes);
      setImmediate(() => events.push('next turn'));
    });
    socket.onAny((event) => events.push(event));
    client.emit('a');
    await eventually('the next turn has begun', () => events.length === 3);
    expect(events).toEqual([6, 'a', 'next turn']);
  });

  test('writes a batch with one system call', async () => {
    const { client, socket, connection } = await connect();
    internals.coalesceWrites(connection);
    const writev = jest.spyOn((await findTcp(connection)) as Required<Duplex>, '_writev');
    for (const event of ['alone', 'a', 'b', 'c']) socket.emit(event);
    await next(client, 'c');
    expect(writev).toHaveBeenCalledTimes(2);
  });

  test('destroys the socket of a terminated connection at once', async () => {
    const { connection } = await connect();
    const tcp = await findTcp(connection);
    internals.terminate(connection);
    expect(tcp.destroyed).toBe(true);
  });

  test('sends an extra ping with a payload, which the client answers', async () => {
    const { client, connection } = await connect();
    const received = new Promise((resolve) => client.io.engine.once('packet', resolve));
    const answered = once(connection, 'heartbeat');
    internals.sendPing(connection, 'moving');
    expect(await received).toEqual({ type: 'ping', data: 'moving' });
    await answered;
  });

  test('keeps a silent client for as long as its heartbeat is reset', async () => {
    const { url, opened } = await listen({ pingInterval: 20, pingTimeout: 20 });
    const silent = new WebSocket(`${url}&transport=websocket`);
    cleanups.push(() => silent.terminate());
    const connection = await opened;
    let pings = 0;
    internals.onPacketQueued(connection, () => {
      pings++;
      if (pings < 4) queueMicrotask(() => internals.resetHeartbeat(connection));
    });
    expect(await once(connection, 'close')).toContain('ping timeout');
    expect(pings).toBe(4);
  });

  test('tells a client another ping timeout than its own', async () => {
    const { server, url } = await listen();
    internals.advertisePingTimeout(server, 123_000);
    const response = await fetch(`${url}&transport=polling`);
    const handshake: unknown = JSON.parse((await response.text()).slice(1));
    expect(handshake).toMatchObject({ pingTimeout: 123_000, pingInterval: 25_000 });
  });

  test('reports the uploads, the polls and the downloads of a polling client', async () => {
    const { port, accepted } = await listen();
    const client = dial(port, ['polling']);
    const socket = await accepted;
    const seen = new Set<string>();
    internals.onPollingUpload(socket.conn, ({ method = '' }) => seen.add(method));
    internals.onPollingDownload(socket.conn, (bytes) => seen.add(bytes > 2000 ? 'large' : 'small'));
    internals.onPoll(socket.conn, () => seen.add('poll'));
    socket.on('ask', (reply: (text: string) => void) => reply('é'.repeat(1000)));
    await client.emitWithAck('ask');
    await eventually('the client polls again', () => seen.has('poll'));
    expect([...seen]).toEqual(expect.arrayContaining(['POST', 'large']));
  });

  test('passes each packet to the WebSocket as a frame, before which a ping can go', async () => {
    const { port, accepted } = await listen();
    const client = dial(port);
    const socket = await accepted;
    await next(client, 'connect');
    const received: unknown[] = [];
    client.io.engine.on('packet', ({ type, data }) => received.push([type, data]));
    internals.whenWebSocket(socket.conn, (_tcp, websocket) => {
      const send = internals.interceptFrames(websocket, (frame, onSent) => {
        send(internals.encodePing('5'));
        send(frame, onSent);
      });
    });
    socket.emit('news');
    await next(client, 'news');
    expect(received).toEqual([
      ['ping', '5'],
      ['message', '2["news"]'],
    ]);
  });

  test('sends a held frame before Engine.IO closes the WebSocket', async () => {
    const { port, accepted } = await listen();
    const client = dial(port);
    const socket = await accepted;
    await next(client, 'connect');
    internals.whenWebSocket(socket.conn, (_tcp, websocket) => {
      const send = internals.interceptFrames(websocket, (frame, onSent) =>
        internals.beforeClose(websocket, () => send(frame, onSent)),
      );
    });
    socket.emit('news', 'last');
    socket.conn.close();
    expect(await next(client, 'news')).toBe('last');
  });

  test('refuses a client without the help of Socket.IO', async () => {
    const { server, port } = await listen();
    const refusal = Object.assign(new Error('no'), { data: { code: 'X' } });
    server.use((socket) => internals.sendConnectError(socket.conn, refusal));
    expect(await next(dial(port), 'connect_error')).toMatchObject({ message: 'no', data: { code: 'X' } });
  });

  test('finds the session of a polling request by its query, and splits its body at separators', async () => {
    const { url, opened } = await listen();
    await fetch(`${url}&transport=polling`);
    const connection = await opened;
    const onPacket = jest.fn();
    internals.onPacketReceived(connection, onPacket);
    const target = new URL(`${url}&transport=polling&sid=${internals.getSessionId(connection)}`);
    const body = '6\x1e6\x1e6';
    await fetch(target, { method: 'POST', body });
    expect(onPacket).toHaveBeenCalledTimes(internals.countPacketSeparators(body) + 1);
    expect(internals.isAmbiguousQuery(target.searchParams, 'polling')).toBe(false);
  });

  test('switches to JSONP for a query that counts as ambiguous', async () => {
    const { url } = await listen();
    const target = new URL(`${url}&transport=polling&j=0`);
    const response = await fetch(target);
    expect(await response.text()).toMatch(/^___eio/);
    expect(internals.isAmbiguousQuery(target.searchParams, 'polling')).toBe(true);
  });
});

describe('the dialling end of a link', () => {
  const none = (): undefined => undefined;

  test('uses a socket that is already open, and limits the size of a message', async () => {
    const { port, accepted } = await listen();
    const tcp = createConnection(port, '127.0.0.1');
    const errors: Error[] = [];
    const onCreated = (raw: internals.RawSocket) =>
      raw.prependOnceListener('error', (error) => errors.push(error));
    const client = dial(port, [internals.createBoundedWebSocket(1000, () => tcp, onCreated)]);
    await next(client, 'connect');
    const socket = await accepted;
    expect(socket.request.socket.remotePort).toBe(tcp.localPort);
    socket.emit('large', 'x'.repeat(1000));
    await next(client, 'disconnect');
    expect(errors).toMatchObject([{ code: 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH' }]);
  });

  test('reports what it sends, and delivers an event before the next turn', async () => {
    const { client, socket } = await connect();
    const events: unknown[] = [];
    internals.onPacketQueued(client.io.engine, (bytes) => events.push(bytes));
    internals.onFlush(client.io.engine, () => events.push('flush'));
    client.io.engine.once('packet', () => setImmediate(() => events.push('next turn')));
    client.onAny((event) => events.push(event));
    client.emit('a');
    socket.emit('b');
    await eventually('the next turn has begun', () => events.length === 4);
    expect(events).toEqual([6, 'flush', 'b', 'next turn']);
  });

  test.each(['0{', 'garbage'])('reports the malformed handshake %s as an error', async (text) => {
    const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
    cleanups.push(() => server.close());
    server.on('connection', (websocket) => websocket.send(text));
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const error = await next(
      dial(port, [internals.createBoundedWebSocket(1000, none, none)]),
      'connect_error',
    );
    expect(internals.findRootCause(error)).toMatchObject({ code: internals.BAD_PACKET_CODE });
  });

  test('wraps the system error of a failed dial', async () => {
    const [port = 0] = await findFreePorts(1);
    const error = await next(dial(port), 'connect_error');
    expect(internals.findRootCause(error)).toMatchObject({ code: 'ECONNREFUSED' });
  });
});
