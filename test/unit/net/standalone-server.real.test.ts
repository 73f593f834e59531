import { createServer } from 'node:net';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Server } from 'socket.io';
import { io, type Socket as Client } from 'socket.io-client';

import { explainHttpFailure } from '../../../src/client/platform/http-failure.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { listenError } from '../../../src/net/http/listen-error.ts';
import { SocketIoTransport } from '../../../src/net/socket-io-transport.ts';
import { TransportRecorder } from '../../integration/compliance/transport.recorder.ts';
import { eventually } from '../../tools/eventually.ts';
import { closing, exchange, open, request, upgrade } from './raw-http.ts';

const POLLING = '/socket.io/?EIO=4&transport=polling';
const WEBSOCKET = '/socket.io/?EIO=4&transport=websocket';
const PEERS_WEBSOCKET = '/rumeur/?EIO=4&transport=websocket';
const BUNDLE = '/socket.io/socket.io.js';

describe('StandaloneHttpServer', () => {
  let server: StandaloneHttpServer;
  let clients: Server;
  let transport: SocketIoTransport;
  let port: number;
  let local: Record<string, string>;
  const errors: RumeurError[] = [];
  const opened: Client[] = [];

  beforeEach(async () => {
    server = new StandaloneHttpServer({
      host: '127.0.0.1',
      allowedOrigins: ['http://app.example'],
      onError: (error) => errors.push(error),
    });
    clients = new Server({ cors: { origin: ['http://app.example'] } });
    clients.attach(server.mount('/socket.io/'));
    transport = new SocketIoTransport({ server }, new TransportRecorder());
    port = await server.listen('127.0.0.1', 0);
    local = { Host: `localhost:${port}` };
  });
  afterEach(async () => {
    for (const client of opened.splice(0)) client.disconnect();
    await transport.stop();
    await clients.close();
    await server.close();
    expect(errors.splice(0)).toEqual([]);
  });

  const foreign: [string, Record<string, string>, 'host' | 'origin'][] = [
    ['a foreign Host', { Host: 'evil.example' }, 'host'],
    ['a foreign Origin', { Host: 'localhost', Origin: 'http://evil.example' }, 'origin'],
    ['a null Origin', { Host: 'localhost', Origin: 'null' }, 'origin'],
    ['a foreign page without Origin', { Host: 'localhost', 'Sec-Fetch-Site': 'same-site' }, 'origin'],
  ];
  describe.each(foreign)('%s', (_name, fields, refused) => {
    test('is named by the error of a client', async () => {
      const { status, text: body } = await request(port, POLLING, fields);
      const { message } = explainHttpFailure({ url: 'http://peer', status, body });
      expect(message).toContain(`does not accept this ${refused}`);
    });

    test.each(['/', BUNDLE, POLLING, WEBSOCKET, PEERS_WEBSOCKET, '/nowhere'])(
      'gets 403 on %s',
      async (path) => {
        const response = await request(port, path, fields);
        expect(response.status).toBe(403);
        const anyText: unknown = expect.stringMatching(/./);
        const details = refused === 'origin' ? { check: 'origin' } : undefined;
        expect(JSON.parse(response.text)).toEqual({
          error: anyText,
          code: 'FORBIDDEN',
          hint: anyText,
          details,
        });
      },
    );

    test.each([WEBSOCKET, PEERS_WEBSOCKET, '/nowhere'])('gets 403 on an upgrade of %s', async (path) => {
      const response = await upgrade(port, path, fields);
      expect(response.status).toBe(403);
      expect(JSON.parse(response.text)).toMatchObject({ code: 'FORBIDDEN' });
    });

    test('gets 403 on a POST with a body', async () => {
      const body = { ...fields, 'Content-Length': '5', 'Content-Type': 'text/plain' };
      expect((await request(port, POLLING, body, 'POST')).status).toBe(403);
      expect((await request(port, POLLING, fields, 'OPTIONS')).status).toBe(403);
    });
  });

  test('accepts local requests for the bundle, polling, and client and peer upgrades', async () => {
    const bundle = await request(port, BUNDLE, local);
    expect(bundle.status).toBe(200);
    expect(bundle.text).toContain('Socket.IO');
    expect(await request(port, POLLING, local)).toMatchObject({
      status: 200,
      text: expect.stringContaining('"sid"') as unknown,
    });
    expect((await upgrade(port, WEBSOCKET, local)).status).toBe(101);
    expect((await upgrade(port, PEERS_WEBSOCKET, local)).status).toBe(101);
    const own = { ...local, Origin: `http://localhost:${port}` };
    expect((await upgrade(port, WEBSOCKET, own)).status).toBe(101);
  });

  test('accepts an allowed origin, and lets Socket.IO add the CORS header', async () => {
    const fields = { ...local, Origin: 'http://app.example', Connection: 'close' };
    const lines = [
      `GET ${POLLING} HTTP/1.1`,
      ...Object.entries(fields).map(([k, v]) => `${k}: ${v}`),
      '',
      '',
    ];
    expect(await exchange(port, lines.join('\r\n'))).toMatch(
      /^HTTP\/1\.1 200 [^]*access-control-allow-origin: http:\/\/app\.example\r\n/i,
    );
  });

  test('responds to unknown paths with a JSON 404, including upgrades', async () => {
    for (const path of ['/nowhere', '/rumeur', '/socket.io', '//', '/%00', 'http://localhost/']) {
      const response = await request(port, path, local);
      expect(response.status).toBe(404);
      expect(JSON.parse(response.text)).toMatchObject({ code: 'NOT_FOUND' });
    }
    expect((await request(port, '/', local, 'DELETE')).status).toBe(404);
    const response = await upgrade(port, '/nowhere', local);
    expect(response.status).toBe(404);
    expect(JSON.parse(response.text)).toMatchObject({ code: 'NOT_FOUND' });
  });

  test('rejects polling and older protocol versions on the peer path', async () => {
    expect((await request(port, '/rumeur/?EIO=4&transport=polling', local)).status).toBe(400);
    expect((await upgrade(port, '/rumeur/?EIO=3&transport=websocket', local)).status).not.toBe(200);
    expect((await request(port, '/rumeur/rumeur.js', local)).status).toBe(400);
  });

  test('keeps two Engine.IO servers on one port independent, even during a slow upgrade', async () => {
    const slow = new Server({
      path: '/slow/',
      transports: ['websocket'],
      // Delay the upgrade by more than one second. After one second, an Engine.IO server closes any upgrade
      // that it does not recognise.
      allowRequest: (_request, callback) => void delay(1300).then(() => callback(null, true)),
    });
    slow.attach(server.mount('/slow/'));
    const client = io(`http://127.0.0.1:${port}`, {
      path: '/slow/',
      transports: ['websocket'],
      reconnection: false,
    });
    opened.push(client);
    await new Promise<void>((resolve, reject) => {
      client.once('connect', () => resolve());
      client.once('connect_error', reject);
    });
    await slow.close();
  });

  test('rejects malformed HTTP and keeps serving', async () => {
    const nonsense = [
      'nonsense\r\n\r\n',
      'GET / HTTP/1.1\r\n\r\n',
      `GET / HTTP/1.1\r\nHost: a\r\nX: ${'a'.repeat(80_000)}\r\n\r\n`,
    ];
    const responses = await Promise.all(nonsense.map((text) => exchange(port, text)));
    const statusLines = responses.map((text) => text.slice(0, 12));
    expect(statusLines).toEqual(['HTTP/1.1 400', 'HTTP/1.1 400', 'HTTP/1.1 431']);
    expect(await exchange(port, 'GET / HTTP/1.1\r\n\r\n')).toMatch(/^HTTP\/1\.1 400 /);
    expect(await exchange(port, 'GET / HTTP/1.0\r\nHost: evil.example\r\n\r\n')).toMatch(/^HTTP\/1\.1 403 /);
    const many = Array.from({ length: 200 }, (_, i) => [`X-${i}`, '1']);
    const hidden = {
      ...local,
      ...(Object.fromEntries(many) as Record<string, string>),
      Origin: 'http://evil.example',
    };
    const withHiddenOrigin = await request(port, '/', { Connection: 'close', ...hidden });
    expect(withHiddenOrigin.status).toBe(403);
    const overNodeLimit = `GET / HTTP/1.1\r\nHost: localhost\r\n${'a:1\r\n'.repeat(2500)}\r\n`;
    expect(await exchange(port, overNodeLimit)).toMatch(/^HTTP\/1\.1 431 /);
    expect((await request(port, BUNDLE, local)).status).toBe(200);
  });

  test('keeps serving after connections are reset mid-request', async () => {
    for (const text of [
      'GET / HT',
      `GET ${WEBSOCKET} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n`,
    ]) {
      const socket = await open(port);
      socket.write(text);
      socket.resetAndDestroy();
    }
    expect((await request(port, BUNDLE, local)).status).toBe(200);
  });

  test('closes connections beyond the limit, and accepts a new one after another ends', async () => {
    const small = new StandaloneHttpServer({ host: '127.0.0.1', maxConnections: 2 });
    small.mount('/').on('request', (_request, response) => response.end());
    small.mount('/socket.io/');
    const smallPort = await small.listen('127.0.0.1', 0);
    const first = await open(smallPort);
    const second = await open(smallPort);
    second.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await once(second, 'data');
    const noResponse = 0;
    expect((await request(smallPort, '/', local)).status).toBe(noResponse);
    const gone = closing(first);
    first.end();
    await gone;
    expect((await request(smallPort, '/', local)).status).toBe(200);
    await small.close();
  });

  test('closes connections that have sent no request, to make room for a new connection', async () => {
    const small = new StandaloneHttpServer({ host: '127.0.0.1', maxConnections: 2 });
    small.mount('/').on('request', (_request, response) => response.end());
    small.mount('/socket.io/');
    const smallPort = await small.listen('127.0.0.1', 0);
    await open(smallPort);
    await open(smallPort);
    await eventually(
      'a new request succeeds',
      async () => (await request(smallPort, '/', local)).status === 200,
    );
    await small.close();
  });

  test('closes an idle keep-alive connection to make room for a new one, but never a busy connection', async () => {
    const small = new StandaloneHttpServer({ host: '127.0.0.1', maxConnections: 2 });
    small.mount('/').on('request', ({ url }, response) => {
      if (url === '/stream') response.write('.');
      else response.end();
    });
    const smallPort = await small.listen('127.0.0.1', 0);
    const busy = await open(smallPort);
    const idle = await open(smallPort);
    const get = async (socket: typeof busy, path: string): Promise<void> => {
      socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      await once(socket, 'data');
    };
    await get(busy, '/');
    await get(busy, '/stream');
    await get(idle, '/');
    const evicted = closing(idle);
    await eventually(
      'a new request succeeds',
      async () => (await request(smallPort, '/', local)).status === 200,
    );
    await evicted;
    expect(busy.closed).toBe(false);
    await small.close();
  });

  test('responds with 500 and reports the error when a mounted server throws', async () => {
    server.mount('/broken/').on('request', () => {
      throw new Error('oops');
    });
    expect((await request(port, '/broken/', local)).status).toBe(500);
    expect(errors.splice(0)).toMatchObject([{ code: 'INTERNAL', message: 'oops' }]);
  });
});

describe('listen', () => {
  const failure = async (host: string, port: number): Promise<RumeurError> => {
    const server = new StandaloneHttpServer({ host });
    try {
      await server.listen(host, port);
    } catch (error) {
      expect(error).toBeInstanceOf(RumeurError);
      await server.close();
      return error as RumeurError;
    }
    await server.close();
    throw new Error('expected listen to fail');
  };

  test('fails with IN_USE and a hint if the port is taken', async () => {
    const other = createServer();
    other.listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address() as { port: number };
    const error = await failure('127.0.0.1', port);
    expect(error.code).toBe('IN_USE');
    expect(error.message).toContain(String(port));
    expect(error.hint).toMatch(/port/);
    await new Promise((resolve) => other.close(resolve));
  });

  test('fails with CONFIG_INVALID for a non-local or unknown host', async () => {
    expect(await failure('192.0.2.1', 0)).toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('192.0.2.1') as unknown,
    });
    expect(await failure('no-such-host.invalid', 0)).toMatchObject({ code: 'CONFIG_INVALID' });
  });

  test('reports the actual port only while listening, and allows close before listen', async () => {
    const server = new StandaloneHttpServer({ host: '127.0.0.1' });
    expect(server.port).toBe(0);
    expect(await server.listen('127.0.0.1', 0)).toBe(server.port);
    expect(server.port).toBeGreaterThan(0);
    await server.close();
    expect(server.port).toBe(0);
    await new StandaloneHttpServer({ host: '127.0.0.1' }).close();
  });
});

test.each([
  ['EADDRINUSE', 'IN_USE', /port 80 /],
  ['EACCES', 'CONFIG_INVALID', /no permission to listen on port 80/],
  ['EAI_AGAIN', 'CONFIG_INVALID', /cannot be resolved/],
  ['EMFILE', 'INTERNAL', /injected error/],
])('maps the listen error %s to %s', (systemCode, code, message) => {
  const cause = Object.assign(new Error('injected error'), { code: systemCode });
  const error = listenError(cause, 'box.lan', 80);
  expect(error).toMatchObject({ code, cause, message: expect.stringMatching(message) as unknown });
  if (code !== 'INTERNAL') expect(error.hint).toMatch(/./);
});
