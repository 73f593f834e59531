/* A worker thread that runs a peer, or a bare framework that returns a fixed body. It posts its port. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { parentPort, workerData } from 'node:worker_threads';
import { fastify } from 'fastify';
import { Server } from 'socket.io';
import { Peer } from '../../../src/index.js';

const VALUE = 'x'.repeat(100);
const RESPONSE = `{"key":"k","value":"${VALUE}","version":"123456789012345678901.1","timestamp":"01a2a9354f8f0000"}`;

async function openEcho(): Promise<number> {
  const app = fastify();
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  for (const method of ['GET', 'PUT'] as const) {
    app.route({
      method,
      url: '/key/*',
      handler: (_request, reply) => void reply.header('content-type', 'application/json').send(RESPONSE),
    });
  }
  await app.listen({ port: 0, host: '127.0.0.1' });
  return (app.server.address() as AddressInfo).port;
}

async function openAcknowledger(): Promise<number> {
  const server = createServer();
  new Server(server).on('connection', (socket) =>
    socket.on('get', (_key, ack: (body: object) => void) => ack({ ok: true, value: VALUE, found: true })),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

async function openPeer(): Promise<number> {
  const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
  await peer.set('k', VALUE);
  return peer.port;
}

const SERVERS = { peer: openPeer, http: openEcho, events: openAcknowledger };
const openServer = SERVERS[workerData as keyof typeof SERVERS];
parentPort?.postMessage(await openServer());
