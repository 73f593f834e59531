import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
const open: Socket[] = [];
beforeAll(async () => {
  peer = await fixture.openWith({ storage: 'memory', limits: { valueBytes: 100_000 } });
});
afterAll(async () => {
  for (const socket of open) socket.destroy();
  await fixture.close();
});

/** Opens a connection and sends the given lines. */
function send(...head: string[]): Socket {
  const socket = connect(peer.port, '127.0.0.1');
  // The peer may close the connection mid-request.
  socket.on('error', () => socket.destroy());
  socket.write(head.join('\r\n'));
  open.push(socket);
  return socket;
}

const request = (method: string, path: string, body = '', ...headers: string[]): string =>
  [
    `${method} ${path} HTTP/1.1`,
    'host: localhost',
    ...headers,
    `content-length: ${body.length}`,
    '',
    body,
  ].join('\r\n');

test('pipelined requests are processed in order', async () => {
  const requests = [
    request('PUT', '/key/p', '1'),
    request('GET', '/key/p'),
    request('PUT', '/key/p', '2'),
    request('GET', '/key/p'),
    request('DELETE', '/key/p'),
    request('GET', '/key/p', '', 'connection: close'),
  ];
  const responses = await text(send(requests.join('')));
  const statusCodes = responses.match(/(?<=HTTP\/1.1 )\d+/g);
  expect(statusCodes).toEqual(['200', '200', '200', '200', '200', '404']);
  // A PUT echoes its value, and the following GET returns it again.
  const values = responses.match(/(?<="value":)\d/g);
  expect(values).toEqual(['1', '1', '2', '2']);
});

test('a client that pipelines too many requests is disconnected', async () => {
  const socket = send(request('GET', '/status').repeat(500));
  socket.resume();
  await once(socket, 'close');
  expect(await peer.get('p')).toBeUndefined();
});

test('large bodies reserve memory while they arrive, and release it when the client disconnects', async () => {
  const large = JSON.stringify(
    Array.from({ length: 15 }, (_, i) => ({ key: `large/${i}`, value: 'x'.repeat(90_000) })),
  );
  const post = async (): Promise<number> =>
    (await fetch(`${peer.url}/batch`, { method: 'POST', body: large })).status;
  const slow = Array.from({ length: 100 }, () =>
    send('POST /batch HTTP/1.1', 'host: localhost', 'content-length: 1400000', '', '['),
  );
  await eventually('the body budget is exhausted', async () => (await post()) === 503);
  for (const socket of slow) socket.destroy();
  await eventually('the body budget is released', async () => (await post()) === 200);
  // Exhaust the budget again, to check that the disconnects did not release more memory than was reserved.
  const again = Array.from({ length: 100 }, () =>
    send('POST /batch HTTP/1.1', 'host: localhost', 'content-length: 1400000', '', '['),
  );
  await eventually('the body budget is exhausted again', async () => (await post()) === 503);
  for (const socket of again) socket.destroy();
});

test('an upgrade to a protocol other than WebSocket is ignored on every request', async () => {
  const offer = ['connection: Upgrade, HTTP2-Settings', 'upgrade: h2c', 'http2-settings: AAMAAABkAAQAAP__'];
  const socket = send();
  for (let i = 0; i < 20; i++) {
    socket.write(request('PUT', '/key/offered', String(i), ...offer));
    const [response] = (await once(socket, 'data')) as [Buffer];
    expect(response.toString()).toMatch(/^HTTP\/1.1 200 /);
  }
  expect(await peer.get('offered')).toBe(19);
});

test('chunked bodies reserve no memory while small, and are limited by their actual size', async () => {
  const chunked = (body: string): Promise<Response> =>
    fetch(`${peer.url}/key/chunked`, { method: 'PUT', body: new Blob([body]).stream(), duplex: 'half' });
  // Each of these requests sends one chunk of one byte, and never ends its body.
  const slow = Array.from({ length: 100 }, () =>
    send('PUT /key/slow HTTP/1.1', 'host: localhost', 'transfer-encoding: chunked', '', '1', '1', ''),
  );
  expect((await chunked('"small"')).status).toBe(200);
  expect(await peer.get('chunked')).toBe('small');
  for (const socket of slow) socket.destroy();
  const belowLimit = await chunked(`"${'x'.repeat(99_000)}"`);
  expect(belowLimit.status).toBe(200);
  const aboveLimit = await chunked(`"${'x'.repeat(2_000_000)}"`);
  expect(aboveLimit.status).toBe(413);
});
