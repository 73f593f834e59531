/** Starts every feature and integration in a process that is not the owner, and then ends the owner. */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { SessionData } from 'express-session';
import Keyv from 'keyv';
import { Server } from 'socket.io';
import { createStorage } from 'unstorage';
import type { Database } from '../../../src/index.ts';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { RumeurLevel } from '../../../src/integrations/level.ts';
import { RateLimiter } from '../../../src/integrations/rate-limit.ts';
import { createAdapter } from '../../../src/integrations/socket-io/create-adapter.ts';
import { rumeurDriver } from '../../../src/integrations/unstorage.ts';
import { eventually } from '../../tools/eventually.ts';
import { readOwner, SharedHost, stopWorker } from './shared-host.ts';

let host: SharedHost;
let owner: ChildProcess;
let db: Database;
let other: Database;
beforeEach(() => {
  host = new SharedHost();
});
afterEach(() => host.remove());

async function start(): Promise<void> {
  owner = await host.startWorker();
  db = await host.open();
  other = await host.open();
}

/** Returns while the peer is still starting in this process. */
async function endOwner(signal: NodeJS.Signals): Promise<void> {
  await stopWorker(owner, signal);
  await eventually('this process has the lock', () => readOwner(host.dataDir).pid === process.pid);
}

describe.each(['SIGINT', 'SIGKILL'] as const)('after %s of the owner', (signal) => {
  test('streams, ephemeral keys and loads continue', async () => {
    await start();
    const watch = db.watch({ prefix: 'k' });
    const feed = db.changes({ prefix: 'k', since: 'start' });
    const message = db.subscribe('news').next();
    await db.set('online', true, { ephemeral: true });
    await other.set('k1', 1);
    expect(await db.getOrSet('cached', () => endOwner(signal).then(() => 'loaded'))).toBe('loaded');
    await other.set('k2', 2);

    // The new owner cannot know the invalidations from before its start, so it stores only a later load.
    expect(await db.getOrSet('cached', () => 'reloaded')).toBe('reloaded');
    expect(await other.get('cached')).toBe('reloaded');
    for (const stream of [watch, feed]) {
      const keys = [];
      for await (const item of stream) {
        if ('key' in item) keys.push(item.key);
        if (keys.includes('k2')) break;
      }
      expect([...new Set(keys)]).toEqual(['k1', 'k2']);
    }
    await db.publish('news', 'back');
    expect((await message).value).toMatchObject({ message: 'back' });
    await eventually('the ephemeral key is recreated', () => other.has('online'));
    await db.close();
    await eventually('it disappears with its writer', async () => !(await other.has('online')));
  });

  test('a lock stays held, and an open transaction commits', async () => {
    host.configure({ buckets: { bank: { policy: 'leader', voters: 1 } } });
    await start();
    const bank = { bucket: 'bank' };
    await db.set('balance', 1, bank);
    await db.locks.request('job', { ttlMs: 60_000 }, async (lock) => {
      await db.transaction(async (tx) => {
        const balance = Number(await tx.get('balance', bank));
        await endOwner(signal);
        tx.set('balance', balance + 1, bank);
      });
      expect(await other.locks.request('job', { ifAvailable: true }, (second) => second)).toBeNull();
      expect(lock.signal.aborted).toBe(false);
    });
    expect(await other.get('balance', bank)).toBe(2);
  });

  test('calls reach the buckets of other hosts', async () => {
    const holder = await host.openFarHolder();
    await start();
    const far = db.bucket('far');
    await eventually('the holder is reachable', () => far.incr('warm-up'));
    await far.incr('a');
    await endOwner(signal);
    expect(await far.incr('a')).toMatchObject({ value: 2 });
    await holder.close();
  });

  test('the stores keep their data', async () => {
    await start();
    const webSessions = new RumeurStore(db);
    const limiter = new RateLimiter(db.bucket('hits'), { limit: 1, windowMs: 600_000 });
    const cache = new Keyv({ store: new RumeurKeyvStore(db) });
    const level = new RumeurLevel(db, 'level/');
    const storage = createStorage({ driver: rumeurDriver(db) });
    const webSession = { cookie: { originalMaxAge: null } } as unknown as SessionData;
    await webSessions.set('id', webSession);
    await limiter.consume('ada');
    await cache.set('a', 'keyv');
    await level.put('a', 'level');
    await storage.setItem('b', 'unstorage');
    await endOwner(signal);
    expect(await limiter.consume('ada')).toMatchObject({ allowed: false, totalHits: 2 });
    expect(await webSessions.get('id')).toEqual(webSession);
    expect(await cache.get('a')).toBe('keyv');
    expect(await level.values().all()).toEqual(['level']);
    expect(await storage.getItem('b')).toBe('unstorage');
  });

  test('no save or delete of an adapter fails', async () => {
    await start();
    const cache = new RumeurKeyvStore(db);
    const webSessions = new RumeurStore(db);
    const stopping = new AbortController();
    const loops = Array.from({ length: 8 }, async (_, index) => {
      const key = String(index);
      while (!stopping.signal.aborted) {
        await Promise.all([cache.set(key, 'page'), webSessions.set(key, {} as SessionData)]);
        await Promise.all([cache.delete(key), webSessions.destroy(key)]);
      }
    });
    await Promise.all([...loops, endOwner(signal).then(() => stopping.abort())]);
    expect(await db.keys().toArray()).toEqual([]);
  });

  test('the Socket.IO adapter reports the gap, and continues in order', async () => {
    await start();
    const codes: string[] = [];
    const sender = new Server(createServer(), { adapter: createAdapter(db, { onError: () => undefined }) });
    const adapter = createAdapter(other, { onError: ({ code }) => codes.push(code) });
    const receiver = new Server(createServer(), { adapter });
    const sent: number[] = [];
    const received: number[] = [];
    receiver.on('count', (count: number) => received.push(count));
    const isComplete = async (server: Server) => (await server.of('/').adapter.serverCount()) === 2;
    await eventually('the servers meet', async () => (await isComplete(sender)) && isComplete(receiver));
    const timer = setInterval(() => {
      const count = sent.length;
      sent.push(count);
      sender.serverSideEmit('count', count);
    }, 5);
    await eventually('a message arrives', () => received.length > 0);
    await endOwner(signal);
    await db.status();
    await eventually('the gap is reported', () => codes.includes('MESSAGES_LOST'));
    const firstAfterGap = sent.length;
    await eventually('a later message arrives', () => received.includes(firstAfterGap));
    clearInterval(timer);
    await eventually('the last message arrives', () => received.at(-1) === sent.at(-1));
    expect(received).toEqual(sent.filter((count) => count >= firstAfterGap || received.includes(count)));
    await eventually('the servers meet again', () => isComplete(sender));
    await Promise.all([sender.close(), receiver.close()]);
  });

  test('a connector of the config continues', async () => {
    let delivered = '';
    const target = createServer((request, response) => {
      void text(request).then(
        (body) => {
          delivered += body;
          response.end();
        },
        () => undefined,
      );
    });
    await once(target.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(target.address() as AddressInfo).port}`;
    const secretFile = join(host.dataDir, 'hook.secret');
    writeFileSync(secretFile, `whsec_${Buffer.alloc(32).toString('base64')}`);
    host.configure({
      connectors: {
        hook: { from: { bucket: 'default' }, to: { type: 'webhook', url, secretFile }, lockTtlMs: 2000 },
      },
    });
    await start();
    await db.set('first-key', 1);
    await eventually('the first key is delivered', () => delivered.includes('first-key'));
    await endOwner(signal);
    await db.set('second-key', 2);
    await eventually('the second key is delivered', () => delivered.includes('second-key'));
    target.close();
  });
});

test('a kill fails only those writes in flight that are unsafe to repeat', async () => {
  await start();
  const hits = db.bucket('hits');
  let writes: Promise<unknown> | undefined;
  const loaded = await db.getOrSet('cached', () => {
    owner.kill('SIGSTOP');
    writes = Promise.allSettled([hits.incr('plain'), hits.incr('keyed', 1, { idempotencyKey: 'once' })]);
    setImmediate(() => owner.kill('SIGKILL'));
    return 'loaded';
  });
  expect(loaded).toBe('loaded');
  const keyedResult = { value: 1 };
  expect(await writes).toMatchObject([{ reason: { code: 'OUTCOME_UNKNOWN' } }, { value: keyedResult }]);
});
