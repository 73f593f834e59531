import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { request as httpRequest, type OutgoingHttpHeaders } from 'node:http';
import { Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const POLLING = '/socket.io/?EIO=4&transport=polling';
const WEBSOCKET = '/socket.io/?EIO=4&transport=websocket';
const PEERS = '/rumeur/?EIO=4&transport=websocket';

interface HttpResult {
  readonly status: number;
  readonly body: string;
}

/** Sends a request with exactly these headers; `Host` is not added. A successful upgrade returns 101. */
function sendRequest(
  url: string,
  method: string,
  headers: OutgoingHttpHeaders,
  body?: string,
): Promise<HttpResult> {
  return new Promise((resolve, reject) => {
    const outgoing = httpRequest(url, { method, headers, setHost: false, agent: false }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (part: string) => (text += part));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, body: text }));
    });
    outgoing.on('upgrade', (_response, socket) => {
      socket.destroy();
      resolve({ status: 101, body: '' });
    });
    outgoing.on('error', reject);
    outgoing.end(body);
  });
}

const UPGRADE = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
};

/** Every endpoint of a peer, and the status that a legitimate request gets. */
const ENDPOINTS: readonly [what: string, method: string, path: string, upgrade: boolean, okStatus: number][] =
  [
    ['the page', 'GET', '/', false, 200],
    ['the client bundle', 'GET', '/socket.io/socket.io.js', false, 200],
    ['polling', 'GET', POLLING, false, 200],
    // The request has no session id, so Engine.IO itself rejects it.
    ['a polling POST', 'POST', POLLING, false, 400],
    ["an upgrade on the clients' path", 'GET', WEBSOCKET, true, 101],
    ["an upgrade on the peers' path", 'GET', PEERS, true, 101],
  ];

let cluster: Cluster;
let port: number;
let host: string;

beforeAll(async () => {
  cluster = new Cluster();
  [port = 0] = await findFreePorts(1);
  host = `localhost:${port}`;
  await cluster.start('guarded', {
    port,
    advertise: 'http://shop.example:8000',
    allowedHosts: ['intranet'],
    allowedOrigins: ['https://app.example'],
    storage: 'memory',
  });
});
afterAll(() => cluster.stop());

describe.each(ENDPOINTS)('%s', (_what, method, path, upgrade, okStatus) => {
  const probe = (headers: OutgoingHttpHeaders): Promise<HttpResult> => {
    const body = method === 'POST' ? '40' : undefined;
    const upgradeHeaders = upgrade ? UPGRADE : {};
    return sendRequest(`http://127.0.0.1:${port}${path}`, method, { ...upgradeHeaders, ...headers }, body);
  };
  const expectForbidden = async (headers: OutgoingHttpHeaders): Promise<void> => {
    const { status, body } = await probe(headers);
    expect({ headers, status }).toEqual({ headers, status: 403 });
    expect(JSON.parse(body)).toMatchObject({ code: 'FORBIDDEN' });
  };

  test("accepts the peer's own host names", async () => {
    const own = [host, '127.0.0.1', '192.168.7.7:80', `[::1]:${port}`, '[2001:db8::7]', 'a.localhost'];
    for (const name of [...own, 'shop.example', 'SHOP.example.:99', 'intranet:1']) {
      const status = (await probe({ host: name })).status;
      expect({ name, status }).toEqual({ name, status: okStatus });
    }
  });

  test('accepts its own origin and the allowed origins', async () => {
    for (const origin of [`http://${host}`, 'http://shop.example:8000', 'https://app.example']) {
      const status = (await probe({ host, origin })).status;
      expect({ origin, status }).toEqual({ origin, status: okStatus });
    }
  });

  test.each([
    'evil.example',
    'evil.example:80',
    'localhost.evil.example',
    'notlocalhost',
    '127.0.0.1.evil.example',
    '[::1',
    '::1',
    'localhost:80:80',
    'user@localhost',
    '',
  ])('returns 403 for the Host "%s"', (name) => expectForbidden({ host: name }));

  test.each([
    'null',
    'http://evil.example',
    'https://localhost',
    'http://localhost:1',
    'http://127.0.0.1',
    'https://app.example.evil.example',
    'http://app.example',
    'file://',
    '',
  ])('returns 403 for the Origin "%s"', (origin) => expectForbidden({ host, origin }));

  test('returns 403 for a cross-site request without an Origin', () =>
    expectForbidden({ host, 'sec-fetch-site': 'cross-site' }));
});

describe('a peer on another host address', () => {
  test('with security off still checks Host and Origin', async () => {
    const config = { port: 0, host: '0.0.0.0', security: { mode: 'off' }, storage: 'memory' } as const;
    const { url } = await cluster.start('insecure', config);
    expect((await sendRequest(url, 'GET', { host: '192.168.7.7' })).status).toBe(200);
    expect((await sendRequest(url, 'GET', { host: 'evil.example' })).status).toBe(403);
    expect((await sendRequest(url, 'GET', { host: 'localhost', origin: 'null' })).status).toBe(403);
  });

  test('on the IPv6 loopback accepts its address literal', async () => {
    const { url } = await cluster.start('six', { port: 0, host: '::1', storage: 'memory' });
    expect(url).toMatch(/^http:\/\/\[::1\]:\d+$/);
    expect((await sendRequest(url, 'GET', { host: new URL(url).host, origin: url })).status).toBe(200);
    expect((await sendRequest(url, 'GET', { host: 'evil.example' })).status).toBe(403);
  });
});
