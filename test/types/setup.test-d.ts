import fastifyRateLimit from '@fastify/rate-limit';
import fastifySession from '@fastify/session';
import type { Request, Response } from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import type { FastifyInstance } from 'fastify';
import Keyv from 'keyv';
import { Server } from 'socket.io';
import { createStorage } from 'unstorage';
import * as z from 'zod';
import { connect } from '../../src/client/connect.ts';
import { type Database, type Lock, openShared, Peer, sessionFromCookie } from '../../src/index.ts';
import { RumeurStore } from '../../src/integrations/express-session.ts';
import { createRateLimitStore } from '../../src/integrations/fastify-rate-limit.ts';
import { RumeurSessionStore } from '../../src/integrations/fastify-session.ts';
import { RumeurKeyvStore } from '../../src/integrations/keyv.ts';
import { RumeurLevel } from '../../src/integrations/level.ts';
import { RateLimiter, RumeurRateLimitStore } from '../../src/integrations/rate-limit.ts';
import { createAdapter } from '../../src/integrations/socket-io/create-adapter.ts';
import { rumeurDriver } from '../../src/integrations/unstorage.ts';
import { expectType, type Post, type Todo } from './samples.ts';

declare const db: Database;
declare const text: string | undefined;
declare const ms: number | undefined;
declare const flag: boolean | undefined;

export async function passOptionsThatMayBeUndefined(urls: readonly string[]): Promise<void> {
  await Peer.open({ port: 0, name: text, peers: urls });
  await openShared({ port: 0 }, { timeoutMs: ms });
  await connect('localhost:3001', { token: text, tls: { ca: text, cert: text, key: text } });
  await connect({ endpoints: urls, zone: text });
  await db.set('key', 1, { bucket: text, ttlMs: ms, ifVersion: text, ephemeral: flag });
  await db.invalidate({ tag: text, prefix: text, pattern: text });
  await db.addPeer('localhost:3002', { wait: flag });
  await db.locks.request('name', { ttlMs: ms }, (lock) => expectType(lock).toBe<Lock>());
  await db.locks.request('name', { ifAvailable: flag }, (lock) => expectType(lock).toBe<Lock | null>());
  db.keys({ prefix: text, limit: ms });
  db.watch({ since: text });
}

export async function useAdapters(app: FastifyInstance, request: Request, response: Response): Promise<void> {
  session({ store: new RumeurStore(db.bucket<Post>('sessions'), { prefix: text }), secret: 'secret' });
  rateLimit({ store: new RumeurRateLimitStore(db.bucket<number>('limits'), { prefix: text }) });
  createStorage({ driver: rumeurDriver(db.bucket('files', { schema: z.string() })) });
  new Server({ adapter: createAdapter(db, { bucket: text }) }).adapter(createAdapter(db));
  sessionFromCookie(db, request, response);
  await app.register(fastifySession, { store: new RumeurSessionStore(db), secret: 'secret' });
  await app.register(fastifyRateLimit, { store: createRateLimitStore(db.bucket('limits')) });
  await new Keyv<Todo>({ store: new RumeurKeyvStore(db) }).get('key');
  await new Keyv<Todo>(new RumeurKeyvStore(db)).get('key');
  await new RumeurLevel<string, Todo>(db, 'level/', { valueEncoding: 'json' }).get('key');
  await new RateLimiter(db, { limit: 1, windowMs: 1000 }).consume('key');
}
