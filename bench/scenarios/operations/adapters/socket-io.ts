/** The adapter for Socket.IO, beside `@socket.io/redis-adapter`. One server sends, and another has the client. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Redis } from 'ioredis';
import type { Server, ServerOptions } from 'socket.io';
import type { Socket } from 'socket.io-client';
import type * as Adapter from '../../../../src/integrations/socket-io/create-adapter.ts';
import { eventually } from '../../../../test/tools/eventually.ts';
import { importLibrary } from '../../../systems/rumeur-peer.ts';
import { openClient, openRedisClient } from '../callers/own-connections.ts';
import { Deliveries } from '../deliveries.ts';
import { buildDocument, VALUE_BYTES } from '../fixtures.ts';
import { check, type Workload } from '../operation.ts';
import { defineAdapter } from './define-adapter.ts';

interface Servers {
  readonly sender: Server;
  readonly receiver: Server;
  /** A client of the receiver. */
  readonly client: Socket;
}

type AdapterFactory = ServerOptions['adapter'];

async function startServer(adapter: AdapterFactory, { atEnd }: Workload): Promise<Server> {
  const { Server } = await import('socket.io');
  const http = createServer().listen(0, '127.0.0.1');
  const server = new Server(http, { adapter });
  atEnd(() => server.close());
  await once(http, 'listening');
  return server;
}

async function startServers(
  first: AdapterFactory,
  second: AdapterFactory,
  workload: Workload,
): Promise<Servers> {
  const { io } = await import('socket.io-client');
  const sender = await startServer(first, workload);
  const receiver = await startServer(second, workload);
  const { port } = receiver.httpServer.address() as AddressInfo;
  const client = io(`http://127.0.0.1:${port}`, { transports: ['websocket'], forceNew: true });
  workload.atEnd(() => client.close());
  await eventually('the sender sees the client', async () => {
    const sockets = await sender.fetchSockets();
    return sockets.length === 1;
  });
  return { sender, receiver, client };
}

async function createRedisAdapter(redis: Redis, workload: Workload): Promise<AdapterFactory> {
  const { createAdapter } = await import('@socket.io/redis-adapter');
  const subscriber = openRedisClient(redis, workload);
  // The adapter does not wait for its last commands, which a disconnection would reject.
  workload.atEnd(() => subscriber.ping());
  return createAdapter(redis, subscriber, { key: workload.prefix });
}

export const SOCKET_IO_OPERATIONS = defineAdapter<Servers>(
  {
    name: 'socket.io',
    async open(db, workload) {
      const { createAdapter } = await importLibrary<typeof Adapter>(workload.checkout, './socket.io');
      const options = { name: workload.prefix };
      // The receiver has its own connection, so that every message leaves the process.
      const other = await openClient(workload);
      return startServers(createAdapter(db, options), createAdapter(other, options), workload);
    },
    async openRedis(redis, workload) {
      const first = await createRedisAdapter(redis, workload);
      const second = await createRedisAdapter(openRedisClient(redis, workload), workload);
      return startServers(first, second, workload);
    },
  },
  [
    {
      name: 'broadcast',
      input: VALUE_BYTES,
      prepare({ sender, client }, { size }) {
        const document = buildDocument(size);
        const deliveries = new Deliveries(1);
        client.on('news', (message) => deliveries.report(message));
        return (_, index) => deliveries.deliver(index, () => sender.emit('news', { ...document, index }));
      },
    },
    {
      name: 'serverSideEmitWithAck',
      prepare({ sender, receiver }) {
        receiver.on('echo', (index: number, reply: (index: number) => void) => reply(index));
        return async (_, index) => {
          const [echo] = (await sender.serverSideEmitWithAck('echo', index)) as unknown[];
          check(echo, index);
        };
      },
    },
    {
      name: 'fetchSockets',
      prepare:
        ({ sender }) =>
        async () => {
          const sockets = await sender.fetchSockets();
          check(sockets.length, 1);
        },
    },
  ],
);
