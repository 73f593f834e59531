// One process of a NestJS application with Better Auth. The test copies the drivers next to this file.
// The arguments are the config of Rumeur and the URL of PostgreSQL. The process sends its URL when it listens.
import { CACHE_MANAGER, CacheInterceptor, CacheModule } from '@nestjs/cache-manager';
import { Controller, Get, Module, UseGuards, UseInterceptors } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Throttle, ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler';
import { SubscribeMessage, WebSocketGateway } from '@nestjs/websockets';
import { betterAuth } from 'better-auth';
import { toNodeHandler } from 'better-auth/node';
import { magicLink } from 'better-auth/plugins/magic-link';
import pg from 'pg';
import { openShared } from 'rumeur';
import { RumeurKeyvStore } from 'rumeur/keyv';
import { createSecondaryStorage } from './better-auth.mjs';
import { RumeurIoAdapter, RumeurModule, RumeurThrottlerStorage } from './nestjs.mjs';

const HOUR_MS = 3_600_000;
const db = openShared(JSON.parse(process.argv[2]));

const storage = createSecondaryStorage(db);
const auth = betterAuth({
  baseURL: 'http://app.example',
  secret: 'q7Vd2LxP0mZr8TfKc4HyW9sNbE1uGj6A',
  database: new pg.Pool({ connectionString: process.argv[3], allowExitOnIdle: true }),
  secondaryStorage: storage,
  rateLimit: { enabled: true, storage: 'secondary-storage', window: 3600, max: 5 },
  plugins: [magicLink({ sendMagicLink: ({ token }, context) => context.setHeader('x-token', token) })],
});

/** JavaScript has no decorator syntax yet. */
function decorate({ prototype }, method, ...decorators) {
  Reflect.decorate(decorators, prototype, method, Object.getOwnPropertyDescriptor(prototype, method));
}

class Pages {
  cached() {
    return { pid: process.pid };
  }
  longBlock() {}
  shortBlock() {}
  noBlock() {}
}
const throttle = (blockDuration) => [UseGuards(ThrottlerGuard), Throttle({ default: { blockDuration } })];
decorate(Pages, 'cached', Get('cached/:name'), UseInterceptors(CacheInterceptor));
decorate(Pages, 'longBlock', Get('long-block/:name'), ...throttle(10 * HOUR_MS));
decorate(Pages, 'shortBlock', Get('short-block'), ...throttle(500));
decorate(Pages, 'noBlock', Get('no-block'), ...throttle(0));
Controller()(Pages);

class Chat {
  say(socket, text) {
    socket.nsp.emit('said', text);
  }
  async count(socket) {
    return (await socket.nsp.fetchSockets()).length;
  }
}
decorate(Chat, 'say', SubscribeMessage('say'));
decorate(Chat, 'count', SubscribeMessage('count'));
WebSocketGateway({ namespace: 'chat' })(Chat);

class App {
  async onApplicationShutdown() {
    await cache.set('stopped', process.pid);
  }
}
const throttler = new RumeurThrottlerStorage(db);
Module({
  imports: [
    RumeurModule.forRoot(db),
    CacheModule.register({ isGlobal: true, namespace: 'cache', stores: [new RumeurKeyvStore(db)] }),
    ThrottlerModule.forRoot({
      throttlers: [{ ttl: HOUR_MS, limit: 5 }],
      storage: throttler,
      generateKey: (context) => context.switchToHttp().getRequest().url,
    }),
  ],
  controllers: [Pages],
  providers: [Chat],
})(App);

const app = await NestFactory.create(App, { bodyParser: false, logger: ['error'] });
app.useWebSocketAdapter(new RumeurIoAdapter(app));
const cache = app.get(CACHE_MANAGER);

const express = app.getHttpAdapter().getInstance();
express.all('/api/auth/*path', toNodeHandler(auth));
// Calls a method directly. The headers of the response show that the call has started.
const targets = { auth: await auth.$context, cache, db: await db, storage, throttler };
express.get('/call/:target/:method', async ({ params, query }, response) => {
  const call = targets[params.target][params.method](...JSON.parse(query.args));
  response.flushHeaders();
  const result = await call.catch((error) => ({ error: error.code ?? error.message }));
  response.end(JSON.stringify(result ?? null));
});

// Unlike `enableShutdownHooks`, this does not end the process, so an open database would keep it running.
process.once('SIGTERM', () => app.close());
await app.listen(0, '127.0.0.1');
process.send(await app.getUrl());
