/** What all adapters share: their first argument, their options, and a bucket with the keys of the others. */
import { afterAll, afterEach, describe, expect, jest, test } from '@jest/globals';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { Server } from 'socket.io';
import { createStorage } from 'unstorage';
import { type Database, RumeurError } from '../../../src/index.ts';
import type { BucketSource } from '../../../src/integrations/arguments.ts';
import { RumeurStore } from '../../../src/integrations/express-session.ts';
import { createRateLimitStore } from '../../../src/integrations/fastify-rate-limit.ts';
import { RumeurSessionStore } from '../../../src/integrations/fastify-session.ts';
import { RumeurKeyvStore } from '../../../src/integrations/keyv.ts';
import { RumeurLevel } from '../../../src/integrations/level.ts';
import { RateLimiter } from '../../../src/integrations/rate-limit.ts';
import { createAdapter } from '../../../src/integrations/socket-io/create-adapter.ts';
import { rumeurDriver } from '../../../src/integrations/unstorage.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

interface Adapter {
  write(): Promise<unknown>;
  clear?(): Promise<unknown>;
}

const ADAPTERS: Record<string, (source: BucketSource, options: object) => Adapter> = {
  'express-session'(source, options) {
    const store = new RumeurStore(source, options);
    return { write: () => store.set('a', {} as never), clear: () => store.clear() };
  },
  'fastify-session'(source, options) {
    const store = new RumeurSessionStore(source, { ...options, prefix: 'fastify:' });
    return { write: () => promisify(store.set.bind(store))('a', {}) };
  },
  'rate-limit'(source, options) {
    const limiter = new RateLimiter(source, { ...options, limit: 1, windowMs: 60_000 });
    return { write: () => limiter.consume('a') };
  },
  'fastify-rate-limit'(source, options) {
    const Store = createRateLimitStore(source, options);
    return { write: promisify((done: (error: unknown) => void) => new Store({}).incr('a', done, 60_000, 1)) };
  },
  keyv(source, options) {
    const store = new RumeurKeyvStore(source, options);
    return { write: () => store.set('a', '1'), clear: () => store.clear() };
  },
  level(source, options) {
    const level = new RumeurLevel(source, 'level/', options);
    return { write: () => level.put('a', '1'), clear: () => level.clear() };
  },
  unstorage(source, options) {
    const storage = createStorage({ driver: rumeurDriver(source, options) });
    return { write: () => storage.setItem('a', 1), clear: () => storage.clear() };
  },
};

const fixture = new PeerFixture();
const peer = await fixture.openWith();
await peer.createBucket('app', { policy: 'leader' });
const bucket = peer.bucket('app');
const failure = new RumeurError('IN_USE', 'port 3005 is in use');
afterEach(async () => {
  jest.restoreAllMocks();
  await bucket.clear({ all: true });
});
afterAll(() => fixture.close());

describe.each(Object.entries(ADAPTERS))('%s', (name, create) => {
  test('accepts the promise of a database and the name of a bucket', async () => {
    await create(Promise.resolve(peer), { bucket: 'app' }).write();
    expect(await bucket.keys().toArray()).not.toEqual([]);
  });

  test('reports why its database did not open', async () => {
    const warn = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
    await expect(create(Promise.reject(failure), {}).write()).rejects.toBe(failure);
    expect(warn.mock.calls[0]?.[0]).toContain(failure.message);
  });

  test('names an unknown option, and refuses two different buckets', () => {
    // Level may only warn.
    if (name === 'level') {
      jest.spyOn(process, 'emitWarning').mockImplementation((warning) => {
        throw new Error(String(warning));
      });
    }
    expect(() => create(peer, { buckit: 'app' })).toThrow('unknown option "buckit"');
    expect(() => create(bucket, { bucket: 'other' })).toThrow("the first argument is the bucket 'app'");
  });
});

test('each clear leaves the keys of the other adapters', async () => {
  await bucket.set('a', 'of the application');
  for (const create of Object.values(ADAPTERS)) {
    const adapter = create(bucket, {});
    const others = await bucket.keys().toArray();
    await adapter.write();
    if (!adapter.clear) continue;
    await adapter.clear();
    expect(await bucket.keys().toArray()).toEqual(others);
    await adapter.write();
  }
  expect(() => new RumeurLevel(bucket, '')).toThrow('the prefix must be');
});

test('calls that wait for the database keep their order', async () => {
  const store = new RumeurKeyvStore(Promise.resolve(bucket));
  const results = await Promise.all([
    store.set('a', '1'),
    store.get('a'),
    store.delete('a'),
    store.getMany(['a']),
  ]);
  expect(results).toEqual([undefined, '1', true, [undefined]]);
});

test('a rate limit without its bucket advises the policy counter', async () => {
  const limiter = new RateLimiter(peer, { bucket: 'hits', limit: 1, windowMs: 1000 });
  const hint = expect.stringContaining('bucket create hits --policy counter');
  await expect(limiter.consume('ada')).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN', hint });
});

test('a bucket handle refuses options that it does not know', () => {
  expect(() => peer.bucket('app', { ttlMs: 5 } as never)).toThrow('unknown option "ttlMs"');
  expect(() => peer.bucket('app', 'lww' as never)).toThrow('the options must be an object');
});

describe('the Socket.IO adapter', () => {
  test('sends the messages from before its database has opened', async () => {
    const receiver = fixture.track(new Server(createServer(), { adapter: createAdapter(peer) }));
    const received: number[] = [];
    receiver.on('number', (number: number) => received.push(number));
    const opening = new Promise<Database>((resolve) => setImmediate(resolve, peer));
    const sender = fixture.track(new Server(createServer(), { adapter: createAdapter(opening) }));
    sender.serverSideEmit('number', 1);
    await opening;
    sender.serverSideEmit('number', 2);
    await eventually('both messages have arrived', () => received.length === 2);
    expect(received).toEqual([1, 2]);
  });

  test('reports why its database did not open', async () => {
    const onError = jest.fn();
    const server = new Server(createServer(), {
      adapter: createAdapter(Promise.reject(failure), { onError }),
    });
    expect(await server.fetchSockets()).toEqual([]);
    expect(onError).toHaveBeenCalledWith(failure);
    await server.close();
  });
});
