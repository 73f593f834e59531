import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { io, type Socket } from 'socket.io-client';
import { eventually } from '../../tools/eventually.ts';
import { type Ack, call, connect } from '../../tools/socket-client.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const WEBSOCKET = { transports: ['websocket'] };

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

test('20,000 pipelined sets are acknowledged or rejected with OVERLOADED, and other clients are still served', async () => {
  const peer = await cluster.start('one', { port: 0 });
  const flood = await connect(peer.url, WEBSOCKET);
  const responses: Promise<Ack>[] = [];
  let slowest = 0;
  for (let i = 0; i < 20_000; i++) {
    responses.push(call(flood, 'set', `k${i}`, { i, text: 'x'.repeat(100) }));
  }
  let done = false;
  void Promise.all(responses).then(() => (done = true));
  while (!done) {
    const from = performance.now();
    await peer.get('k0');
    slowest = Math.max(slowest, performance.now() - from);
  }
  const acks = await Promise.all(responses);
  const refused = acks.filter(({ ok }) => !ok);
  expect(refused.filter(({ error }) => error?.code !== 'OVERLOADED')).toEqual([]);
  expect(acks.length - refused.length).toBeGreaterThan(5000);
  expect((await peer.status()).buckets['default']?.keys).toBe(acks.length - refused.length);
  expect(slowest).toBeLessThan(5000);
  flood.disconnect();
});

test('serves 1,000 of 1,200 clients, rejects the rest with OVERLOADED, and reuses a freed slot', async () => {
  const peer = await cluster.start('one', { port: 0 });
  const two = await cluster.start('two', { port: 0, peers: [peer.url] });
  const clients = Array.from({ length: 1200 }, () =>
    io(peer.url, { ...WEBSOCKET, forceNew: true, reconnection: false }),
  );
  const refusals: unknown[] = [];
  const waitUntilServedOrRefused = (client: Socket): Promise<void> =>
    new Promise<void>((resolve) => {
      // A full peer evicts a client that has sent no request within a second, even during its handshake.
      const reconnect = (): void => void client.connect();
      const finish = (): void => {
        client.off('disconnect', reconnect);
        resolve();
      };
      client.on('disconnect', reconnect);
      client.on('connect', () => void call(client, 'get', 'k').then(finish, () => undefined));
      client.once('connect_error', (error) => {
        refusals.push((error as { data?: unknown }).data);
        finish();
      });
    });
  await Promise.all(clients.map(waitUntilServedOrRefused));
  const served = clients.filter(({ connected }) => connected);
  expect(served).toHaveLength(1000);
  expect(refusals).toHaveLength(200);
  const withReason = refusals.filter((data) => data !== undefined);
  for (const data of withReason) expect(data).toMatchObject({ code: 'OVERLOADED' });
  expect(withReason.length).toBeGreaterThan(0);
  const first = served[0];
  const last = served.at(-1);
  if (!first || !last) throw new Error('no client was served');
  expect(await call(last, 'set', 'k', 1)).toMatchObject({ ok: true });
  await two.connected(1);
  await eventually('replication works at the client limit', async () => (await two.get('k')) === 1);
  first.disconnect();
  const late = await eventually('a client slot is free', () =>
    connect(peer.url, WEBSOCKET).catch(() => undefined),
  );
  expect(await call(late as Socket, 'get', 'k')).toMatchObject({ value: 1 });
  for (const client of [...clients, late]) client?.disconnect();
});
