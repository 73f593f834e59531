/**
 * One process of the application: a shop with broadcasts and locks. It starts and stops exactly as
 * docs/guides/deploy.md says, so change both together. It prints a line when it is ready.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Server as NetServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import express, { type NextFunction, type Request, type Response } from 'express';
import { Server } from 'socket.io';
import { importLibrary } from '../../../bench/systems/rumeur-peer.ts';
import type * as Client from '../../../src/client/connect.ts';
import type * as Library from '../../../src/index.ts';
import type * as Adapter from '../../../src/integrations/socket-io/create-adapter.ts';
import type * as Tls from '../../../src/tls.ts';
import { APP_HEADER, type AppEvent, type AppSettings, type UserEvents } from './app-protocol.ts';
import { createShop } from './shop.ts';

const READY_TIMEOUT_MS = 60_000;
const PAUSE_MS = 250;

const { name, port, checkout, jobMs, database } = JSON.parse(process.argv[2] ?? '') as AppSettings;

function send(event: AppEvent): void {
  process.send?.(event);
}

function reportFailure(what: string, error: unknown): void {
  const { code, message } = error as Library.RumeurError;
  send({ kind: 'failure', code, detail: `${what}: ${code}: ${message}` });
}

async function openDatabase(): Promise<Library.Database> {
  if (database.kind === 'proxied') {
    const { connect } = await importLibrary<typeof Client>(checkout, './client');
    return connect(database.url, { token: database.token, tls: { ca: database.ca } });
  }
  if (database.kind === 'direct') {
    const { connect } = await importLibrary<typeof Client>(checkout, './client');
    const { trustFingerprint } = await importLibrary<typeof Tls>(checkout, './tls');
    const { endpoints, token, fingerprint } = database;
    return connect({ endpoints, token, tls: trustFingerprint(fingerprint) });
  }
  const { Peer, openShared } = await importLibrary<typeof Library>(checkout);
  if (database.kind === 'embedded') {
    const peer = await Peer.open(database.configFile);
    await peer.whenReady({ timeoutMs: READY_TIMEOUT_MS });
    return peer;
  }
  const shared = await openShared(database.configFile);
  await shared.whenReady({ timeoutMs: READY_TIMEOUT_MS });
  return shared;
}

/** All processes take turns at this job. If two ran at once, the condition of a write would fail. */
async function runShortJob({ signal }: Library.Lock): Promise<void> {
  const bucket = db.bucket('locks');
  const last = await bucket.entry('last-run', { consistency: 'linearizable' });
  await sleep(jobMs);
  signal.throwIfAborted();
  await bucket.set('last-run', name, { ifVersion: last?.version ?? null });
  send({ kind: 'job done' });
}

/** Lasts as long as the process, so its lock needs renewals throughout the deploy. */
async function runLongJob({ signal }: Library.Lock): Promise<void> {
  while (!stopping.signal.aborted) {
    await sleep(PAUSE_MS);
    signal.throwIfAborted();
  }
}

async function repeatUnderLock(lockName: string, job: (lock: Library.Lock) => Promise<void>): Promise<void> {
  const { signal } = stopping;
  while (!signal.aborted) {
    try {
      await db.locks.request(lockName, { signal }, job);
    } catch (error) {
      if (error !== signal.reason) reportFailure(lockName, error);
    }
    await sleep(PAUSE_MS);
  }
}

function onAdapterError(error: Library.RumeurError): void {
  if (error.code === 'MESSAGES_LOST') io.local.emit('reload');
  else reportFailure('adapter', error);
}

async function shutDown(): Promise<void> {
  stopping.abort();
  NetServer.prototype.close.call(server);
  const closed = once(server, 'close');
  io.engine.close();
  const timer = setInterval(() => server.closeIdleConnections(), 50);
  await Promise.all([closed, ...jobs]);
  clearInterval(timer);
  await io.close();
  await db.close();
}

const { createAdapter } = await importLibrary<typeof Adapter>(checkout, './socket.io');
const db = await openDatabase();
const app = express();
const server = createServer({ keepAliveTimeout: 75_000 }, app);
const io = new Server<UserEvents>(server, { adapter: createAdapter(db, { onError: onAdapterError }) });

io.on('connection', (socket) => socket.emit('hello', name));
app.use((_request, response, next) => {
  response.setHeader(APP_HEADER, name);
  next();
});
app.put('/news/:id', (request, response) => {
  io.emit('news', Number(request.params.id));
  response.end();
});
app.use(await createShop(checkout, db, (error) => reportFailure('rate limit', error)));
// This also reports a session that could not be saved, although its response had the status 200.
app.use((error: unknown, _request: Request, _response: Response, next: NextFunction) => {
  reportFailure('request', error);
  next(error);
});

const stopping = new AbortController();
const jobs = [repeatUnderLock('short-job', runShortJob), repeatUnderLock(`long-job:${name}`, runLongJob)];
process.once('SIGTERM', () => void shutDown());
await once(server.listen(port, '127.0.0.1'), 'listening');
console.log('ready');
