import { once } from 'node:events';
import { WebSocket } from 'ws';
import { type LoadConnection, compareWithFramework } from './framework-overhead.js';

/** Packets of Socket.IO: into the default namespace, an event that wants the acknowledgement 1, and how that begins. */
const [CONNECT, GET, FOUND] = ['40', '421["get","k"]', '431[{"ok":true,"value":"x'];

/** Reads by event. The packets are written by hand: Socket.IO's client takes as long as a server, and would hide a slow one. */
export const events = compareWithFramework({ name: 'events', least: 0.8, clients: { gets: open } });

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
