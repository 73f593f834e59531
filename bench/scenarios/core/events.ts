import { once } from 'node:events';
import { io } from 'socket.io-client';
import { WebSocket } from 'ws';
import { connect, type Database } from '../../../src/client/connect.js';
import { type LoadConnection, compareWithFramework } from './framework-overhead.js';

/**
 * Three Socket.IO packets: the request to connect to the default namespace, a `get` request with ack id 1,
 * and the first bytes of the reply to that `get`.
 */
const CONNECT = '40';
const GET = '421["get","k"]';
const FOUND = '431[{"ok":true,"value":"x';

const RAW_ACKS = { connect: openOfficialClient, minRatio: 0.9 };

/**
 * Benchmarks reads over Socket.IO. For `gets`, packets are encoded by hand, because the official client is as
 * slow as the server and would hide a slowdown. The other two metrics compare `rumeur/client` and a peer with
 * the official client and the bare server.
 */
export const events = compareWithFramework({
  name: 'events',
  minRatio: 0.8,
  clients: {
    gets: open,
    'single-URL client gets': async (port) => readThrough(await connect(`127.0.0.1:${port}`)),
    'cluster client gets': async (port) => readThrough(await connect({ endpoints: [`127.0.0.1:${port}`] })),
  },
  baselines: { 'single-URL client gets': RAW_ACKS, 'cluster client gets': RAW_ACKS },
});

const readThrough =
  (db: Database): LoadConnection =>
  async (isMoreWanted) => {
    do {
      if ((await db.get('k')) === undefined) throw new Error('the key is missing');
    } while (isMoreWanted());
    await db.close();
  };

async function openOfficialClient(port: number): Promise<LoadConnection> {
  const socket = io(`http://127.0.0.1:${port}`, { transports: ['websocket'], forceNew: true });
  await new Promise<void>((resolve, reject) => socket.on('connect', resolve).on('connect_error', reject));
  return async (isMoreWanted) => {
    do await socket.emitWithAck('get', 'k');
    while (isMoreWanted());
    socket.disconnect();
  };
}

async function open(port: number): Promise<LoadConnection> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/socket.io/?EIO=4&transport=websocket`);
  await once(socket, 'message');
  socket.send(CONNECT);
  await once(socket, 'message');
  return (isMoreWanted) =>
    new Promise<void>((resolve, reject) => {
      socket.on('error', reject);
      socket.on('message', (bytes: Buffer) => {
        if (!bytes.toString().startsWith(FOUND)) reject(new Error(bytes.toString()));
        else if (isMoreWanted()) socket.send(GET);
        else resolve();
      });
      socket.send(GET);
    }).finally(() => socket.terminate());
}
