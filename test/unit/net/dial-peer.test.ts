import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { afterEach, describe, expect, test } from '@jest/globals';
import { Server as SocketIoServer } from 'socket.io';
import { WebSocketServer, type WebSocket } from 'ws';

import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { DIAL_FAILURES } from '../../../src/model/links/dial-failures.ts';
import { CLOSE_REASONS } from '../../../src/net/disconnect-reasons.ts';
import { SocketIoTransport } from '../../../src/net/socket-io-transport.ts';
import { TransportRecorder } from '../../integration/compliance/transport.recorder.ts';

const disposals: (() => unknown)[] = [];
afterEach(async () => {
  for (const dispose of disposals.splice(0).reverse()) await dispose();
});

function createDialler(dialTimeoutMs = 3000): { seen: TransportRecorder; transport: SocketIoTransport } {
  const seen = new TransportRecorder();
  const transport = new SocketIoTransport({ dialTimeoutMs, maxMessageBytes: 10_000 }, seen);
  disposals.push(async () => {
    await transport.stop();
    expect(seen.violations).toEqual([]);
  });
  return { seen, transport };
}

async function getDialFailure(url: string, dialTimeoutMs?: number): Promise<string | undefined> {
  const { seen, transport } = createDialler(dialTimeoutMs);
  transport.dial(url);
  await seen.until(() => seen.failures.length > 0);
  expect(seen.failures).toHaveLength(1);
  expect(seen.failures[0]?.url).toBe(url);
  expect(seen.links).toEqual([]);
  return seen.failures[0]?.reason;
}

/** Listens on a free port until the test ends, and returns the URL. */
async function serve(server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  disposals.push(async () => {
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Starts a WebSocket server that calls `onConnection` for each connection. */
async function serveWebSocket(onConnection: (ws: WebSocket) => void): Promise<string> {
  const http = createHttpServer();
  const wss = new WebSocketServer({ server: http });
  wss.on('connection', (ws) => {
    ws.on('error', () => undefined);
    onConnection(ws);
  });
  return serve(http);
}

const HANDSHAKE = '0{"sid":"abc","upgrades":[],"pingInterval":25000,"pingTimeout":20000,"maxPayload":1000}';

describe('dial failure reasons', () => {
  test('reports a refused connection', async () => {
    const server = createServer();
    const url = await serve(server);
    await new Promise((resolve) => server.close(resolve));
    // The server is closed already, so drop its cleanup.
    disposals.pop();
    expect(await getDialFailure(url)).toBe(DIAL_FAILURES.refused);
    expect(await getDialFailure(url.replace('127.0.0.1', 'localhost'))).toBe(DIAL_FAILURES.refused);
  });

  test('reports an unknown host name', async () => {
    expect(await getDialFailure('http://no-such-host.invalid:3001')).toBe(DIAL_FAILURES.nameUnknown);
  });

  test('times out if the server accepts but never completes the handshake', async () => {
    const silent = await serve(createServer());
    const mute = await serveWebSocket(() => undefined);
    const stuck = await serveWebSocket((ws) => ws.send(HANDSHAKE));
    const startedAt = performance.now();
    const reasons = await Promise.all([silent, mute, stuck].map((url) => getDialFailure(url, 300)));
    expect(reasons).toEqual(Array.from({ length: 3 }, () => DIAL_FAILURES.timeout));
    expect(performance.now() - startedAt).toBeLessThan(2000);
  });

  test('reports a server that accepts and then closes', async () => {
    const closingUrl = await serve(createServer((socket) => socket.end()));
    expect(await getDialFailure(closingUrl)).toBe(DIAL_FAILURES.hungUp);
    const resetting = createServer((socket) => socket.once('data', () => socket.resetAndDestroy()));
    const resettingUrl = await serve(resetting);
    expect(await getDialFailure(resettingUrl)).toBe(DIAL_FAILURES.hungUp);
    const webSocketUrl = await serveWebSocket((ws) => ws.close());
    expect(await getDialFailure(webSocketUrl)).toBe(DIAL_FAILURES.hungUp);
  });

  test.each([200, 301, 400, 404, 500])(
    'reports "not a peer" for an HTTP server that responds with %d',
    async (status) => {
      const url = await serve(
        createHttpServer((_request, response) =>
          response.writeHead(status, { location: '/elsewhere' }).end('hello'),
        ),
      );
      expect(await getDialFailure(url)).toBe(DIAL_FAILURES.notAPeer);
    },
  );

  test('reports "not a peer" for a server that does not speak HTTP', async () => {
    const url = await serve(createServer((socket) => socket.end('220 mail.example ESMTP\r\n')));
    expect(await getDialFailure(url)).toBe(DIAL_FAILURES.notAPeer);
  });

  test('reports a 403 from the origin check of the other peer', async () => {
    const server = createHttpServer();
    server.on('upgrade', (_request, socket) =>
      socket.end('HTTP/1.1 403 Forbidden\r\nconnection: close\r\n\r\n'),
    );
    const url = await serve(server);
    expect(await getDialFailure(url)).toBe(DIAL_FAILURES.forbidden);
  });

  test('reports "not a peer" for an unrelated Socket.IO server on the peer path', async () => {
    const http = createHttpServer();
    const others = new SocketIoServer(http, { path: '/rumeur/' });
    others.on('connection', (socket) => socket.emit('hello', { a: 1 }));
    const url = await serve(http);
    disposals.push(() => others.close());
    expect(await getDialFailure(url)).toBe(DIAL_FAILURES.notAPeer);
  });

  test('reports "not a peer" when an https dial reaches a plain HTTP server', async () => {
    const url = await serve(createHttpServer());
    expect(await getDialFailure(url.replace('http:', 'https:'))).toBe(DIAL_FAILURES.notAPeer);
  });

  test('reports "not ready" for a peer that is starting, and "not a peer" for a server without the peer path', async () => {
    const server = new StandaloneHttpServer({ host: '127.0.0.1' });
    const port = await server.listen('127.0.0.1', 0);
    disposals.push(() => server.close());
    // The server responds with 503 while nothing is mounted, and with 404 once an unrelated path is mounted.
    expect(await getDialFailure(`http://localhost:${port}`)).toBe(DIAL_FAILURES.notReady);
    server.mount('/elsewhere/');
    expect(await getDialFailure(`http://localhost:${port}`)).toBe(DIAL_FAILURES.notAPeer);
  });
});

describe('hostile servers', () => {
  const nested = '['.repeat(5000) + ']'.repeat(5000);
  const openings: [string, (string | Buffer)[]][] = [
    ['text', ['what is this']],
    ['bytes', [Buffer.from([1, 2, 3])]],
    ['a handshake that is not JSON', ['0{"sid']],
    ['a handshake without a body', ['0']],
    ['a handshake that is null', ['0null']],
    ['a handshake without fields', ['0{}']],
    ['a handshake that is deeply nested', [`0${nested}`]],
    ['a handshake, then nonsense', [HANDSHAKE, 'nonsense']],
    ['a handshake, then a connect without a session', [HANDSHAKE, '40']],
    ['a handshake, then a connect with a list', [HANDSHAKE, '40[]']],
    ['a handshake, then a connect of another namespace', [HANDSHAKE, '40/x,{"sid":"a"}']],
    ['a handshake, then an event', [HANDSHAKE, '42["m"]']],
    ['a handshake, then a message too early', [HANDSHAKE, Buffer.from('early')]],
    ['a handshake, then a malformed connect error', [HANDSHAKE, '44{"message":{"a":[1]}}']],
    ['a handshake, then an oversized message', [HANDSHAKE, Buffer.alloc(20_000)]],
  ];
  test.each(openings)('fails the dial cleanly on receiving %s', async (name, packets) => {
    const url = await serveWebSocket((ws) => {
      for (const packet of packets) ws.send(packet);
    });
    const reason = await getDialFailure(url, 1000);
    // Bytes before the handshake are ignored, so the dial may time out.
    const allowed: string[] = [DIAL_FAILURES.notAPeer, DIAL_FAILURES.hungUp];
    if (name === 'bytes') allowed.push(DIAL_FAILURES.timeout);
    expect(allowed).toContain(reason);
  });

  const later: [string, (string | Buffer)[], string][] = [
    ['text', ['nonsense'], CLOSE_REASONS.badMessage],
    ['an event as text', ['42["m","x"]'], CLOSE_REASONS.badMessage],
    ['a second connect', ['40{"sid":"b"}'], CLOSE_REASONS.badMessage],
    ['a second handshake that is broken', ['0{'], CLOSE_REASONS.badMessage],
    ['an oversized message', [Buffer.alloc(20_000)], CLOSE_REASONS.tooLarge],
    ['a disconnect', ['41'], CLOSE_REASONS.byPeer],
  ];
  test.each(later)('closes an open link that receives %s', async (_name, packets, reason) => {
    const url = await serveWebSocket((ws) => {
      ws.send(HANDSHAKE);
      ws.once('message', () => {
        // Accept the Socket.IO connect. The next message shows that the link is open.
        ws.send('40{"sid":"a"}');
        ws.once('message', () => {
          for (const packet of packets) ws.send(packet);
        });
      });
    });
    const { seen, transport } = createDialler();
    seen.onOpened = (id) => transport.send(id, Buffer.from('hello'));
    transport.dial(url);
    const link = await seen.closedLink();
    expect(link.closed).toBe(reason);
    expect(link.messages).toEqual([]);
  });
});

test('completes a dial while another one hangs, and cancels the hanging one on stop', async () => {
  const silent = await serve(createServer());
  const server = new StandaloneHttpServer({ host: '127.0.0.1' });
  const listenerEvents = new TransportRecorder();
  const listener = new SocketIoTransport({ server }, listenerEvents);
  const port = await server.listen('127.0.0.1', 0);
  disposals.push(async () => {
    await listener.stop();
    await server.close();
  });
  const { seen, transport } = createDialler(10_000);
  transport.dial(silent);
  transport.dial(`http://127.0.0.1:${port}`);
  await seen.link();
  const startedAt = performance.now();
  await transport.stop();
  expect(performance.now() - startedAt).toBeLessThan(1000);
  expect(seen.failures).toEqual([{ url: silent, reason: DIAL_FAILURES.stopped }]);
  expect(seen.links[0]?.closed).toBe(CLOSE_REASONS.stopped);
});
