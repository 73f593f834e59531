/** One process of the adapter benchmark: a Socket.IO server, or the peer that remote adapters connect to. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type ServerOptions } from 'socket.io';

export type System = 'rumeur' | 'rumeur-remote' | 'redis' | 'ioredis';

export type Order =
  /** `addresses` lists the central server, if there is one, and then the peers that have started. */
  | { readonly start: System | 'peer'; readonly addresses: readonly string[] }
  | { readonly emit: number; readonly first: number }
  | 'probe'
  | 'cpu';

const TEXT = 'x'.repeat(100);
const http = createServer();
const io = new Server(http);
let address = '';

async function openPeer(peers: readonly string[]) {
  const { Peer } = await import('../../../src/index.js');
  const peer = await Peer.open({ port: 0, storage: 'memory', peers: [...peers], log: { level: 'silent' } });
  address = peer.url;
  return peer;
}

async function openAdapter(system: System, addresses: readonly string[]): Promise<ServerOptions['adapter']> {
  const [url = ''] = addresses;
  if (system === 'rumeur' || system === 'rumeur-remote') {
    const { createAdapter } = await import('../../../src/integrations/socket-io/create-adapter.js');
    const { connect } = await import('../../../src/client/connect.js');
    const db = system === 'rumeur' ? await openPeer(addresses) : await connect(url);
    return createAdapter(db);
  }
  const { createAdapter } = await import('@socket.io/redis-adapter');
  const connect = async (): Promise<unknown> => {
    if (system === 'redis') {
      const { createClient } = await import('redis');
      return createClient({ url }).connect();
    }
    const { Redis } = await import('ioredis');
    return new Redis(url);
  };
  return createAdapter(await connect(), await connect());
}

async function start(order: Extract<Order, { start: unknown }>): Promise<object> {
  if (order.start === 'peer') await openPeer([]);
  else io.adapter(await openAdapter(order.start, order.addresses));
  io.on('connection', (socket) => void socket.join('room'));
  await once(http.listen(0, '127.0.0.1'), 'listening');
  return { port: (http.address() as AddressInfo).port, address };
}

process.on('message', (order: Order) => {
  if (order === 'probe') {
    io.to('room').emit('probe');
  } else if (order === 'cpu') {
    const { user, system } = process.cpuUsage();
    process.send?.(user + system);
  } else if ('start' in order) {
    void start(order).then((reply) => process.send?.(reply));
  } else {
    for (let n = order.first; n < order.first + order.emit; n++) {
      io.to('room').emit('chat', { n, at: Number(process.hrtime.bigint()), user: 'ada', text: TEXT });
    }
  }
});
process.on('disconnect', () => process.exit());
