/** Each message is within the size limit, but its parsed form is far larger than the peer's heap. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import { connect as connectLibrary } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { callForValue, connect, disconnected, nextEvent, sendRaw } from '../../tools/socket-client.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';

const VALUE_BYTES = 6 * 2 ** 20;
const NESTED = '['.repeat(2_500_000) + ']'.repeat(2_500_000);
const listObjects = (count: number): string => `[${'{},'.repeat(count)}{}]`;
const WIDE = listObjects(1_700_000);

const cluster = new Cluster();
const sockets: Socket[] = [];
let peer: TestPeer;

beforeAll(async () => {
  peer = cluster.configure('small', { port: 0, limits: { valueBytes: VALUE_BYTES } });
  peer.flags = ['--max-old-space-size=128'];
  await peer.start();
});
afterAll(async () => {
  // A polling client sends its last packets after `close` has returned.
  const engines = sockets.map(({ io }) => io.engine);
  for (const socket of sockets) socket.close();
  await eventually('the clients have closed', () =>
    engines.every(({ readyState }) => readyState === 'closed'),
  );
  await cluster.stop();
});

async function open(transport = 'websocket'): Promise<Socket> {
  const socket = await connect(peer.url, { transports: [transport] });
  sockets.push(socket);
  return socket;
}

async function send(method: string, path: string, body: string): Promise<unknown> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(peer.url + path, { method, headers, body });
  return response.json();
}

async function expectAlive(): Promise<void> {
  await callForValue(await open(), 'whoami');
  expect(peer.running).toBe(true);
}

test.each([
  ['a nested value', `2["set","key",${NESTED}]`],
  ['a wide value', `2["set","key",${WIDE}]`],
  ['wide options', `2["get","key",${WIDE}]`],
  ['unclosed brackets', `2["set","key",${'['.repeat(5_000_000)}`],
])('an event with %s is refused, and its connection lasts', async (_name, packet) => {
  const socket = await open();
  const failed = nextEvent(socket, 'failed');
  sendRaw(socket, packet);
  expect(await failed).toMatchObject({ error: { code: 'TOO_LARGE' } });
  await callForValue(socket, 'set', 'key', [{}]);
});

test('a refused event with attachments gets its ack', async () => {
  const socket = await open();
  const reply = new Promise((resolve) => socket.io.engine.once('data', resolve));
  sendRaw(socket, `51-7["setMany",[["bytes",{"_placeholder":true,"num":0}],["wide",${WIDE}]]]`);
  sendRaw(socket, Buffer.from('x'));
  expect(await reply).toMatch(/^37\[.*"TOO_LARGE"/);
});

test.each([
  ['a handshake', `0{"token":${WIDE}}`],
  ['an ack', `31${WIDE}`],
  ['an event without a name', `2${WIDE}`],
])('%s that is too wide ends its connection', async (_name, packet) => {
  const socket = await open();
  const ended = disconnected(socket);
  sendRaw(socket, packet);
  await ended;
  await expectAlive();
});

test.each([
  ['millions of packets', '6\x1e'.repeat(6_000_000)],
  ['thousands of wide packets', `42["get","key",${listObjects(1000)}]\x1e`.repeat(2000)],
])('the peer survives a polling request with %s', async (_name, packets) => {
  const socket = await open('polling');
  const url = `${peer.url}/socket.io/?EIO=4&transport=polling&sid=${socket.io.engine.id}`;
  await Promise.allSettled([fetch(url, { method: 'POST', body: `${packets}6` })]);
  await expectAlive();
});

test.each([
  ['/batch', NESTED],
  ['/batch', WIDE],
  ['/key/key/members', WIDE],
])('POST %s refuses a body that is too dense', async (path, body) => {
  expect(await send('POST', path, body)).toMatchObject({ code: 'TOO_LARGE' });
  await expectAlive();
});

test('a wide value is stored if it arrives as text', async () => {
  await send('PUT', '/key/http', WIDE.replace('{}', ' {} '));
  await using db = await connectLibrary(peer.url, { timeoutMs: 30_000 });
  await db.set('library', JSON.parse(WIDE));
  expect(await db.get('http')).toHaveLength(1_700_001);
  expect(await send('PUT', '/key/http', WIDE.slice(0, -1))).toMatchObject({ code: 'VALUE_INVALID' });
});

test('the peer survives a burst of wide values', async () => {
  const socket = await open();
  for (let i = 0; i < 20; i++) sendRaw(socket, `2["set","burst",${listObjects(200_000)}]`);
  await callForValue(socket, 'whoami');
  await expectAlive();
});
