import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { Peer } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';

let peer: Peer;
const open: Socket[] = [];
beforeAll(async () => {
  peer = await Peer.open({
    port: 0,
    storage: 'memory',
    limits: { valueBytes: 100_000 },
    log: { level: 'silent' },
  });
});
afterAll(async () => {
  for (const socket of open) socket.destroy();
  await peer.close();
});

/** A connection that has sent `head`, line by line, and the rest of it. */
function send(...head: string[]): Socket {
  const socket = connect(Number(new URL(peer.url).port), '127.0.0.1');
  // A peer may hang up in the middle of it.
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

test('requests that one connection sends at once are done one after the other', async () => {
  const requests = [
    request('PUT', '/key/p', '1'),
    request('GET', '/key/p'),
    request('PUT', '/key/p', '2'),
    request('GET', '/key/p'),
    request('DELETE', '/key/p'),
    request('GET', '/key/p', '', 'connection: close'),
  ];
  const answers = await text(send(requests.join('')));
  expect(answers.match(/(?<=HTTP\/1.1 )\d+/g)).toEqual(['200', '200', '200', '200', '200', '404']);
  expect(answers.match(/(?<="value":)\d/g)).toEqual(['1', '1', '2', '2']);
});

test('who never stops asking is cut off', async () => {
  const socket = send(request('GET', '/status').repeat(500));
  socket.resume();
  await once(socket, 'close');
  expect(await peer.get('p')).toBeUndefined();
});

test('large bodies take room while they come, and give it back when they do not', async () => {
  const large = JSON.stringify(
    Array.from({ length: 15 }, (_, i) => ({ key: `large/${i}`, value: 'x'.repeat(90_000) })),
  );
  const post = async (): Promise<number> =>
    (await fetch(`${peer.url}/batch`, { method: 'POST', body: large })).status;
  const slow = Array.from({ length: 100 }, () =>
    send('POST /batch HTTP/1.1', 'host: localhost', 'content-length: 1400000', '', '['),
  );
  await eventually('there is no room', async () => (await post()) === 503);
  for (const socket of slow) socket.destroy();
  await eventually('there is again', async () => (await post()) === 200);
  // And no more than before.
  const again = Array.from({ length: 100 }, () =>
    send('POST /batch HTTP/1.1', 'host: localhost', 'content-length: 1400000', '', '['),
  );
  await eventually('there is none again', async () => (await post()) === 503);
  for (const socket of again) socket.destroy();
});

test('an offer of another protocol than WebSocket is ignored, each time', async () => {
  const offer = ['connection: Upgrade, HTTP2-Settings', 'upgrade: h2c', 'http2-settings: AAMAAABkAAQAAP__'];
  const socket = send();
  for (let i = 0; i < 20; i++) {
    socket.write(request('PUT', '/key/offered', String(i), ...offer));
    const [answer] = (await once(socket, 'data')) as [Buffer];
    expect(answer.toString()).toMatch(/^HTTP\/1.1 200 /);
  }
  expect(await peer.get('offered')).toBe(19);
});

test('small bodies of unknown length take no room, and large ones what they have', async () => {
  const chunked = (body: string): Promise<Response> =>
    fetch(`${peer.url}/key/chunked`, { method: 'PUT', body: new Blob([body]).stream(), duplex: 'half' });
  const slow = Array.from({ length: 100 }, () =>
    send('PUT /key/slow HTTP/1.1', 'host: localhost', 'transfer-encoding: chunked', '', '1', '1', ''),
  );
  expect((await chunked('"small"')).status).toBe(200);
  expect(await peer.get('chunked')).toBe('small');
  for (const socket of slow) socket.destroy();
  expect((await chunked(`"${'x'.repeat(99_000)}"`)).status).toBe(200);
  expect((await chunked(`"${'x'.repeat(2_000_000)}"`)).status).toBe(413);
});
