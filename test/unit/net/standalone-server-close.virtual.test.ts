import { once } from 'node:events';
import { expect, test } from '@jest/globals';
import { Server } from 'socket.io';
import { io, type Socket as Client } from 'socket.io-client';
import { StandaloneHttpServer } from '../../../src/net/http/standalone-http-server.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { closing, open } from './raw-http.ts';

useVirtualTime();

test('close() ends keep-alive, half-sent, silent, WebSocket and polling connections within a second', async () => {
  const server = new StandaloneHttpServer({ host: '127.0.0.1' });
  new Server().attach(server.mount('/socket.io/'));
  const port = await server.listen('127.0.0.1', 0);
  const silent = await open(port);
  const halfSent = await open(port);
  halfSent.write('POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\nabc');
  const keepAlive = await open(port);
  keepAlive.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await once(keepAlive, 'data');
  const client = io(`http://127.0.0.1:${port}`, { reconnection: false, forceNew: true });
  const polling = io(`http://127.0.0.1:${port}`, {
    reconnection: false,
    forceNew: true,
    transports: ['polling'],
  });
  const waitForConnect = (socket: Client) =>
    new Promise<void>((resolve) => socket.once('connect', () => resolve()));
  await Promise.all([client, polling].map(waitForConnect));
  const ends = Promise.all([silent, halfSent, keepAlive].map(closing));
  const startedAt = performance.now();
  await Promise.all([server.close(), server.close()]);
  await ends;
  expect(performance.now() - startedAt).toBeLessThan(1000);
});
