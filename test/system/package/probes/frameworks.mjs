/* global fetch */
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const SESSION = {
  secret: 'a secret of more than thirty-two characters',
  saveUninitialized: false,
  cookie: { secure: false },
};

const importDefault = async (name) => (await import(name)).default;

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

async function visit({ url, session }) {
  session.visits = (session.visits ?? 0) + 1;
  if (url === '/logout') await new Promise((resolve) => session.destroy(resolve));
  return String(session.visits);
}

async function checkSessions(url) {
  const first = await fetch(url);
  assert.equal(await first.text(), '1');
  const headers = { cookie: first.headers.get('set-cookie') };
  const read = async (path) => (await fetch(url + path, { headers })).text();
  assert.equal(await read('/'), '2');
  assert.equal(await read('/logout'), '3');
  assert.equal(await read('/'), '1');
}

async function checkLimitOfTwo(url) {
  for (const status of [200, 200, 429]) assert.equal((await fetch(url)).status, status);
  const retryAfter = (await fetch(url)).headers.get('retry-after');
  assert.ok(retryAfter > 500 && retryAfter <= 601, retryAfter);
}

export const FRAMEWORK_PROBES = {
  async 'express-session'(db) {
    const { RumeurStore } = await import('rumeur/express-session');
    const express = await importDefault('express');
    const session = await importDefault('express-session');
    const app = express().use(
      session({ ...SESSION, resave: false, store: new RumeurStore(db, { bucket: 'app' }) }),
    );
    app.use(async (request, response) => response.send(await visit(request)));
    await checkSessions(await listen(createServer(app)));
  },

  async 'express-rate-limit'(db) {
    const { RumeurRateLimitStore } = await import('rumeur/rate-limit');
    const express = await importDefault('express');
    const rateLimit = await importDefault('express-rate-limit');
    const app = express();
    for (const limit of [10, 2]) {
      app.use(
        rateLimit({ limit, windowMs: 600_000, store: new RumeurRateLimitStore(db, { bucket: 'limits' }) }),
      );
    }
    app.use((_request, response) => response.end());
    await checkLimitOfTwo(await listen(createServer(app)));
  },

  async '@fastify/session'(db) {
    const { RumeurSessionStore } = await import('rumeur/fastify-session');
    const fastify = await importDefault('fastify');
    const app = fastify();
    await app.register(import('@fastify/cookie'));
    await app.register(import('@fastify/session'), {
      ...SESSION,
      store: new RumeurSessionStore(db, { bucket: 'app' }),
    });
    app.get('/*', visit);
    await checkSessions(await app.listen({ host: '127.0.0.1', port: 0 }));
  },

  async '@fastify/rate-limit'(db) {
    const { createRateLimitStore } = await import('rumeur/fastify-rate-limit');
    const fastify = await importDefault('fastify');
    const app = fastify();
    const store = createRateLimitStore(db, { bucket: 'limits' });
    await app.register(import('@fastify/rate-limit'), { max: 2, timeWindow: 600_000, store });
    app.get('/', () => '');
    app.get('/own', { config: { rateLimit: { max: 2 } } }, () => '');
    const url = await app.listen({ host: '127.0.0.1', port: 0 });
    await checkLimitOfTwo(url);
    await checkLimitOfTwo(`${url}/own`);
  },

  async 'socket.io'(db) {
    const { createAdapter } = await import('rumeur/socket.io');
    const { Server } = await import('socket.io');
    const { io } = await import('socket.io-client');
    const adapter = createAdapter(db, { bucket: 'app' });
    const sender = new Server(createServer(), { adapter });
    const receiver = new Server(createServer(), { adapter });
    receiver.on('connection', (socket) => socket.join('room'));
    io(await listen(receiver.httpServer)).on('echo', (value, acknowledge) => acknowledge(value));
    while ((await sender.in('room').fetchSockets()).length === 0) await sleep(10);
    const bytes = Buffer.from([0, 255]);
    assert.deepEqual(await sender.to('room').timeout(10_000).emitWithAck('echo', bytes), [bytes]);
  },
};
