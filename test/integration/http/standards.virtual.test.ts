import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { gzipSync } from 'node:zlib';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { exchange, open } from '../../unit/net/raw-http.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
let secure: Peer;
const securePeers = new PeerFixture(SECURE);
beforeAll(async () => {
  peer = await fixture.openWith({ storage: 'memory', allowedOrigins: ['http://app.example'] });
  secure = await securePeers.open('secure', { trustedProxies: ['127.0.0.1'] });
});
afterAll(() => Promise.all([fixture.close(), securePeers.close()]));

/** Sends the request line and the header fields exactly as given, and returns the whole response. */
const sendRaw = (target: Peer, ...lines: string[]): Promise<string> =>
  exchange(target.port, Buffer.from([...lines, 'connection: close', '', ''].join('\r\n')));

const send = (method: string, path: string, body?: string | Buffer, headers = {}): Promise<Response> =>
  fetch(peer.url + path, { method, headers, body: body ?? null });

describe('health checks', () => {
  const CHECKS = ['GET /readyz', 'GET /readyz?writes', 'HEAD /livez', 'OPTIONS /', 'OPTIONS *'];

  test.each(CHECKS)('%s passes as HTTP/1.0 without Host', async (check) => {
    expect(await sendRaw(peer, `${check} HTTP/1.0`)).toMatch(/^HTTP\/1.1 200/);
  });

  test.each(CHECKS)('%s passes on a secure peer, even from another machine without TLS', async (check) => {
    expect(await sendRaw(secure, `${check} HTTP/1.0`, 'x-forwarded-for: 192.0.2.1')).toMatch(
      /^HTTP\/1.1 200/,
    );
  });

  test.each([
    ['GET /status', 'accept: */*'],
    ['GET /readyz', 'authorization: Bearer secret'],
  ])('%s with "%s" still needs TLS', async (line, field) => {
    expect(await sendRaw(secure, `${line} HTTP/1.0`, 'x-forwarded-for: 192.0.2.1', field)).toMatch(
      /^HTTP\/1.1 403/,
    );
  });
});

describe('the request target', () => {
  test('may be an absolute URL, whose host is then checked instead of the Host header', async () => {
    expect(await sendRaw(peer, 'GET http://localhost/livez HTTP/1.1', 'host: evil.example')).toMatch(
      /^HTTP\/1.1 200/,
    );
    expect(await sendRaw(peer, 'GET http://evil.example/livez HTTP/1.1', 'host: localhost')).toMatch(
      /^HTTP\/1.1 403/,
    );
  });

  test('is never decoded to the wrong key when it contains unencoded UTF-8', async () => {
    await peer.setMany([
      ['café', 'right'],
      ['cafÃ©', 'wrong'],
    ]);
    for (const path of ['/key/café', '/key/?key=café']) {
      expect(await sendRaw(peer, `GET ${path} HTTP/1.1`, 'host: localhost')).toMatch(
        /"right"|^HTTP\/1.1 400/,
      );
    }
  });

  test.each([
    ['PUT', '/key/?key=caf%E9', 'KEY_INVALID'],
    ['PUT', '/key/?key=100%', 'KEY_INVALID'],
    ['PUT', '/key/k?tags=caf%E9', 'ARGUMENT_INVALID'],
    ['DELETE', '/keys?prefix=caf%E9', 'ARGUMENT_INVALID'],
    ['GET', '/keys?after=%ff', 'ARGUMENT_INVALID'],
    ['GET', '/changes?prefix=%ff', 'ARGUMENT_INVALID'],
    ['PUT', '/key/a?key=b', 'ARGUMENT_INVALID'],
    ['PUT', '/key/?key=a&key=b', 'ARGUMENT_INVALID'],
    ['PUT', '/key/k?acks=all&acks=1', 'ARGUMENT_INVALID'],
    ['PUT', '/key/k?ttl=1&ttl=2', 'ARGUMENT_INVALID'],
    ['DELETE', '/keys?prefix=a&prefix=b', 'ARGUMENT_INVALID'],
  ])('%s %s is rejected with %s', async (method, path, code) => {
    const body = method === 'PUT' ? '1' : undefined;
    const response = await send(method, path, body);
    expect(response.status).toBe(400);
    expect(await response.json()).toMatchObject({ code });
  });
});

describe('methods', () => {
  test.each([
    ['/key/k', 'GET, HEAD, PUT, PATCH, DELETE, OPTIONS'],
    ['/metrics', 'GET, HEAD, OPTIONS'],
    ['/topics/news', 'GET, HEAD, POST, OPTIONS'],
  ])('%s allows %s', async (path, allow) => {
    const options = await send('OPTIONS', path);
    expect(options.status).toBe(200);
    expect(options.headers.get('allow')).toBe(allow);
    const refused = await send(allow.includes('PATCH') ? 'POST' : 'PATCH', path);
    expect(refused.status).toBe(405);
    expect(refused.headers.get('allow')).toBe(allow);
  });

  test.each(['/changes', '/topics/news', '/metrics', '/keys'])(
    'HEAD %s ends without a body',
    async (path) => {
      expect(await sendRaw(peer, `HEAD ${path} HTTP/1.1`, 'host: localhost')).toMatch(
        /^HTTP\/1.1 200[^]*\r\n\r\n$/,
      );
    },
  );
});

describe('a body', () => {
  test.each<[contentType: string, body: string | Buffer, valueOrStatus: unknown]>([
    ['application/json; charset=utf8', '"été"', 'été'],
    ['text/plain; charset="UTF-8"', 'été', 'été'],
    ['text/plain; charset=ISO-8859-1', 'only ASCII', 'only ASCII'],
    ['text/plain; charset=ISO-8859-1', 'été', 415],
    ['text/plain; charset=utf-16le', Buffer.from('ab', 'utf16le'), 415],
    ['text/plain; charset=unknown', 'a', 415],
    ['text/plain; note="a;charset=utf-16le"', 'été', 'été'],
    ['text/plain; note="a;charset=utf-8"; charset=ISO-8859-1', 'été', 415],
    ['text/plain\xa0; charset=utf-8', 'a', 415],
    ['application/octet-stream; charset=binary', 'a', expect.objectContaining({ length: 1 })],
  ])('of type %s with %j results in %j', async (type, body, expected) => {
    const { status } = await send('PUT', '/key/text', body, { 'content-type': type });
    const valueOrStatus = status === 200 ? await peer.get('text') : status;
    expect(valueOrStatus).toEqual(expected);
  });

  test('is rejected if it is compressed', async () => {
    const { status, headers } = await send('PUT', '/key/k', gzipSync('1'), { 'content-encoding': 'gzip' });
    expect(status).toBe(415);
    expect(headers.get('accept-encoding')).toBe('identity');
    const head =
      'PUT /key/k HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ntransfer-encoding: gzip, chunked';
    const chunkedBody = '1\r\n1\r\n0\r\n\r\n';
    expect(await exchange(peer.port, `${head}\r\n\r\n${chunkedBody}`)).toMatch(/^HTTP\/1.1 501/);
  });

  test.each([
    ['plain', 'content-length'],
    ['plain', 'chunked'],
    ['TLS', 'content-length'],
  ])(
    'that is too large gets 413, and the client can still finish sending it (%s, %s)',
    async (transport, framing) => {
      const body = Buffer.alloc(20e6, '1');
      const authorization = `Bearer ${securePeers.read(secure, 'adminToken')}`;
      const headers =
        framing === 'chunked' ? { 'transfer-encoding': 'chunked' } : { 'content-length': body.length };
      const options = { host: '127.0.0.1', path: '/key/big', method: 'PUT', agent: false };
      const tlsOptions = {
        ...options,
        port: secure.port,
        headers: { ...headers, authorization },
        rejectUnauthorized: false,
      };
      const plainOptions = { ...options, port: peer.port, headers };
      const request = transport === 'TLS' ? requestHttps(tlsOptions) : requestHttp(plainOptions);
      // Some clients read the response only after they have sent the whole body. The upload must therefore
      // complete, and the response must still arrive.
      request.end(body);
      const [responses] = await Promise.all([once(request, 'response'), once(request, 'finish')]);
      expect(responses).toMatchObject([{ statusCode: 413 }]);
      request.destroy();
    },
  );

  test('is requested with 100 Continue only if its size is acceptable', async () => {
    const head = ['PUT /key/k HTTP/1.1', 'host: localhost', 'expect: 100-continue'];
    const cases = [
      { length: 1, status: 100 },
      { length: 20e6, status: 413 },
    ];
    for (const { length, status } of cases) {
      const socket = await open(peer.port);
      socket.write([...head, `content-length: ${length}`, '', ''].join('\r\n'));
      const response = String(await once(socket, 'data'));
      expect(response).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
      socket.destroy();
    }
  });
});

describe('conditions and caches', () => {
  const write = async (value: string): Promise<string> =>
    (await send('PUT', '/key/tagged', value)).headers.get('etag') ?? '';

  test('a write accepts a list in If-Match', async () => {
    const old = await write('1');
    const current = await write('2');
    const list = { 'if-match': `"foreign", ${old}, W/${current}` };
    expect((await send('PUT', '/key/tagged', '3', list)).status).toBe(200);
    expect((await send('PUT', '/key/tagged', '4', list)).status).toBe(412);
    expect(await peer.get('tagged')).toBe('3');
  });

  test('a read checks If-Match', async () => {
    const old = await write('1');
    const current = await write('2');
    const withOld = await send('GET', '/key/tagged', undefined, { 'if-match': old });
    expect(withOld.status).toBe(412);
    const withBoth = await send('GET', '/key/tagged', undefined, { 'if-match': `${old}, ${current}` });
    expect(withBoth.status).toBe(200);
  });

  test.each(['/key/tagged', '/key/missing', '/keys'])('a cache must revalidate %s', async (path) => {
    expect((await send('GET', path)).headers.get('cache-control')).toBe('no-cache');
  });
});

test('the keep-alive timeout is longer than the idle timeout of a load balancer', async () => {
  for (const { port } of [peer, secure]) {
    const socket = await open(port);
    socket.write('GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n');
    const response = String(await once(socket, 'data'));
    expect(response).toContain('Keep-Alive: timeout=620');
    socket.destroy();
  }
});

test('only counters have metric names that end in _total', async () => {
  const response = await send('GET', '/metrics');
  const totalOfAnotherType = /^# TYPE \S+_total (?!counter)/m;
  expect(await response.text()).not.toMatch(totalOfAnotherType);
});
