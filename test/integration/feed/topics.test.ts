import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { call, connect, nextEvent } from '../../tools/socket-client.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peers: [Peer, Peer, Peer];
beforeAll(async () => {
  const open = (name: string, others: string[]): Promise<Peer> =>
    fixture.openWith({ name, peers: others, storage: 'memory' });
  const first = await open('one', []);
  peers = [first, await open('two', [first.url]), await open('three', [first.url])];
  for (const peer of peers) {
    await eventually('a peer is linked to both others', async () => {
      const links = await peer.getPeers();
      return links.filter(({ state }) => state === 'connected').length === 2;
    });
  }
});
afterAll(() => fixture.close());

test('a published message reaches subscribers on all peers, via the library, Socket.IO and HTTP', async () => {
  const [one, two, three] = peers;
  const orders = two.subscribe<{ id: number }>('orders.*');
  const own = one.subscribe('*');
  const socket = await connect(three.url);
  expect((await call(socket, 'subscribe', 'orders.*')).ok).toBe(true);
  const lines = await fetch(`${two.url}/topics/orders.*`);
  const body = lines.body as ReadableStream<Uint8Array<ArrayBuffer>>;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  expect((await reader.read()).value).toBe('\n');

  const event = nextEvent(socket, 'message');
  await one.publish('users.new', 'does not match orders.*');
  await one.publish('orders.new', { id: 42 });
  const expected = { topic: 'orders.new', message: { id: 42 }, from: { id: one.id, name: 'one' } };
  expect((await orders.next()).value).toEqual(expected);
  expect((await own.next()).value).toMatchObject({ topic: 'users.new' });
  expect(await event).toEqual({ id: expect.any(String), ...expected });
  const line = await reader.read();
  expect(JSON.parse(line.value ?? '')).toEqual(expected);

  const nextOrder = orders.next();
  const posted = await fetch(`${three.url}/topics/orders.paid`, { method: 'POST', body: '{"id":43}' });
  expect(await posted.json()).toEqual({ success: true, topic: 'orders.paid' });
  expect((await nextOrder).value).toMatchObject({ topic: 'orders.paid', from: { name: 'three' } });
  const bytes = orders.next() as Promise<IteratorResult<{ message: unknown }>>;
  await call(socket, 'publish', 'orders.scan', new Uint8Array([1, 2]));
  const { message } = (await bytes).value as { message: Uint8Array };
  expect([...message]).toEqual([1, 2]);
  await reader.cancel();
  await orders.return();
  socket.disconnect();
});
