import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { Connection } from '../../../src/client/connection.ts';

const timeoutMs = 2_000;
const STEP_MS = 0.55 * timeoutMs;

test('a connection opens if each of its handshakes ends within timeoutMs', async () => {
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const server = new Server(http, {
    allowRequest: (_request, decide) => void setTimeout(() => decide(null, true), STEP_MS),
  });
  server.use((_socket, next) => void setTimeout(next, STEP_MS));
  const { port } = http.address() as AddressInfo;
  const connection = new Connection(io, `http://127.0.0.1:${port}`, {
    timeoutMs,
    socket: { path: '/socket.io' },
  });
  try {
    await connection.open();
    expect(connection.isOpen).toBe(true);
  } finally {
    connection.close();
    await server.close();
  }
});
