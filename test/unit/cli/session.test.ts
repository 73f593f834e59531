import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { CliSession } from '../../../cli/cli-session.ts';

let server: Server;
const sockets: Socket[] = [];

beforeEach(async () => {
  // This server acts like a peer suspended by SIGSTOP. It accepts connections but never responds.
  server = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1');
  await once(server, 'listening');
});

afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
  server.close();
});

test('does not suggest starting the peer if it accepts connections but does not respond', async () => {
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const session = new CliSession(
    undefined,
    { url, json: false, bucket: undefined, timeoutMs: 100 },
    undefined,
  );
  await expect(session.connect()).rejects.toMatchObject({
    code: 'PEER_UNREACHABLE',
    message: expect.stringMatching(/no response (in time|within 100 ms)$/),
    hint: 'the peer may be suspended, overloaded or behind a firewall. To wait longer, increase --timeout',
  });
});
