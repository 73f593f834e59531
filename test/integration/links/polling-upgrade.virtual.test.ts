import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { connect as connectSocket, callForValue } from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

/** Forwards to the peer, but resets the first WebSockets. */
async function startRelay(port: number, failures: number) {
  const counts = { webSockets: 0, connections: 0 };
  const server = createServer((downstream) => {
    counts.connections++;
    downstream.on('error', () => undefined);
    downstream.once('data', (head: Buffer) => {
      const isWebSocket = head.includes('transport=websocket');
      if (isWebSocket) counts.webSockets++;
      if (isWebSocket && counts.webSockets <= failures) {
        downstream.resetAndDestroy();
        return;
      }
      const upstream = connectTcp(port, '127.0.0.1').on('error', () => undefined);
      upstream.write(head);
      downstream.pipe(upstream).pipe(downstream);
    });
  });
  fixture.track(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { url: `127.0.0.1:${(server.address() as AddressInfo).port}`, counts };
}

async function openSecurePeer() {
  const peer = await fixture.open('a', SECURE);
  const { token } = await peer.createToken('app', { grants: ['read,write *:*'] });
  return { port: peer.port, token };
}

test.each([1, 3])(
  'a client leaves long polling after %d failed dials, and keeps its streams',
  async (failures) => {
    const { port, token } = await openSecurePeer();
    const { url, counts } = await startRelay(port, failures);
    const db = fixture.track(await connect(`http://${url}`, { token }));
    const statuses: string[] = [];
    const messages = db.subscribe('news', { onStatus: (status) => void statuses.push(status) });
    await messages.ready;
    await eventually('a call opens no connection', async () => {
      const before = counts.connections;
      await db.get('k');
      return counts.connections === before;
    });
    await db.publish('news', 1);
    expect((await messages.next()).value).toMatchObject({ message: 1 });
    expect(statuses).toEqual([]);
  },
);

test('a secure peer does not take it for an attack if a proxy strips the header of an upgrade', async () => {
  const { port, token } = await openSecurePeer();
  const url = `http://127.0.0.1:${port}`;
  const socket = fixture.track(await connectSocket(url, { auth: { token }, transports: ['polling'] }));
  const response = await fetch(`${url}/socket.io/?EIO=4&transport=websocket&sid=${socket.io.engine.id}`);
  expect(response.status).toBe(400);
  expect(await callForValue(socket, 'get', 'k')).toBeNull();
});
