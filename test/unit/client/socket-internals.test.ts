/** Checks each use of the internals against a plain Socket.IO server. An upgrade that breaks one fails here. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { Agent, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type Socket as ServerSocket } from 'socket.io';
import { io, type Socket } from 'socket.io-client';
import {
  type FailedAttempt,
  injectProgress,
  observeProgress,
  retryWebSocket,
  setAgent,
  shortenPingTimeout,
  toFailedAttempt,
  writeEvent,
} from '../../../src/client/platform/socket-internals.ts';
import { sendPing } from '../../../src/net/engine-internals.ts';

let server: Server;
let url: string;
let client: Socket;

beforeEach(async () => {
  const http = createServer((_request, response) => response.writeHead(503).end('starting'));
  server = new Server(http);
  await once(http.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  client = createClient('websocket');
});

afterEach(async () => {
  client.close();
  await server.close();
});

const createClient = (transport: string, path = '/socket.io'): Socket =>
  io(url, { path, transports: [transport], autoConnect: false, reconnection: false, forceNew: true });

async function connect(): Promise<ServerSocket> {
  await new Promise<void>((resolve) => client.connect().once('connect', resolve));
  return server.sockets.sockets.get(client.id as string) as ServerSocket;
}

const failToConnect = (socket: Socket): Promise<FailedAttempt> =>
  new Promise((resolve) =>
    socket.connect().once('connect_error', (failure) => resolve(toFailedAttempt(url, failure))),
  );

test('the standard parser reads a written event, with and without attached values', async () => {
  const accepted = await connect();
  writeEvent(client.io, 'text', '{"a":1}');
  expect(await once(accepted, 'text')).toEqual([{ a: 1 }]);
  writeEvent(client.io, 'binary', '[]', { lengths: [0, 2], bytes: Uint8Array.of(1, 2) });
  expect(await once(accepted, 'binary')).toEqual([[], [0, 2], Buffer.of(1, 2)]);
});

test('injected progress counts as a heartbeat at both ends', async () => {
  const accepted = await connect();
  const onPing = jest.fn();
  client.io.on('ping', onPing);
  injectProgress(client.io);
  await once(accepted.conn, 'heartbeat');
  expect(onPing).toHaveBeenCalledTimes(1);
});

test('messages and injected progress are observed', async () => {
  const accepted = await connect();
  const onProgress = jest.fn();
  observeProgress(client.io, onProgress);
  injectProgress(client.io);
  accepted.emit('news');
  await new Promise((resolve) => client.once('news', resolve));
  expect(onProgress).toHaveBeenCalledTimes(2);
});

test.each(['websocket', 'polling'])('%s takes its sockets from the agent', async (transport) => {
  const agent = new Agent();
  const createConnection = jest.spyOn(
    agent as unknown as { createConnection(): unknown },
    'createConnection',
  );
  client = createClient(transport);
  setAgent(client.io, agent);
  await connect();
  expect(createConnection).toHaveBeenCalled();
});

test.each(['websocket', 'polling'])('%s reveals the code of a system error', async (transport) => {
  await server.close();
  expect(await failToConnect(createClient(transport))).toMatchObject({ code: 'ECONNREFUSED', status: 0 });
});

test('the client waits the default time for a ping, and longer only for an announced message', async () => {
  server.engine.opts.pingTimeout = 180_000;
  const socket = await connect();
  const readWaitSeconds = (): number =>
    Math.round((Number(Reflect.get(client.io.engine, '_pingTimeoutTime')) - Date.now()) / 5000) * 5;
  shortenPingTimeout(client.io);
  expect(readWaitSeconds()).toBe(45);
  sendPing(socket.conn, '100000');
  await once(socket.conn, 'heartbeat');
  expect(readWaitSeconds()).toBe(145);
  socket.emit('news');
  await new Promise((resolve) => client.once('news', resolve));
  expect(readWaitSeconds()).toBe(45);
});

test('polling reveals the status and the body of a refusal', async () => {
  expect(await failToConnect(createClient('polling', '/other'))).toMatchObject({
    status: 503,
    body: 'starting',
  });
});

test('a polling client can upgrade after its handshake', async () => {
  client = createClient('polling');
  const { conn } = await connect();
  retryWebSocket(client.io, 10_000);
  await once(conn, 'upgrade');
  expect(client.io.engine.transport.name).toBe('websocket');
});

test('a polling client closes a probe that hangs, and tries again', async () => {
  client = createClient('polling');
  const { conn } = await connect();
  const closed = new Promise<void>((resolve) => {
    jest.spyOn(server.engine, 'handleUpgrade').mockImplementationOnce((_request, socket) => {
      socket.resume().once('end', () => socket.end(resolve));
    });
  });
  retryWebSocket(client.io, 1_000);
  await Promise.all([closed, once(conn, 'upgrade')]);
  expect(client.io.engine.transport.name).toBe('websocket');
}, 20_000);
