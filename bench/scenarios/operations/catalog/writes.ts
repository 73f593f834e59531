/** Writes of single keys in gossip buckets. */
import type { Redis } from 'ioredis';
import type { Database, SetOptions } from '../../../../src/index.ts';
import type { HttpClient } from '../callers/http-client.ts';
import { CONNECTIONS, withOwnClients, withOwnRedisClients } from '../callers/own-connections.ts';
import {
  buildDocument,
  buildFields,
  checkDocument,
  checkSmallDocument,
  parseJson,
  RECORD_FIELDS,
  SMALL_DOCUMENT,
  times,
  TTL_MS,
  TTL_SECONDS,
  toValueKey,
  VALUE_BYTES,
  VALUES,
} from '../fixtures.ts';
import { check, checkAtEnd, type Operation, type Prepare, toCallerKey, type Workload } from '../operation.ts';

const COUNTERS = { bucket: 'counters' };
const BOUNDED = { ...COUNTERS, max: Number.MAX_SAFE_INTEGER };
const BOUNDED_INCR = `
  if tonumber(redis.call('GET', KEYS[1]) or 0) >= tonumber(ARGV[1]) then return redis.error_reply('bound') end
  return redis.call('INCR', KEYS[1])`;

const listCallerKeys = (workload: Workload): string[] =>
  times(workload.callers, (i) => toCallerKey(workload, i));

function setWith(options: SetOptions = {}): Prepare<Database> {
  return (db, workload) => {
    const document = buildDocument(workload.size);
    const verify = async (key: string): Promise<void> =>
      checkDocument(await db.get(key, { bucket: options.bucket }), workload.size);
    return checkAtEnd(workload, (key) => db.set(key, document, options), verify);
  };
}

function putWith(query: string): Prepare<HttpClient> {
  return (http, workload) => {
    const document = buildDocument(workload.size);
    const verify = async (key: string): Promise<void> => {
      const { value } = await http.get(`/key/${key}`);
      checkDocument(value, workload.size);
    };
    return checkAtEnd(workload, (key) => http.send('PUT', `/key/${key}${query}`, document), verify);
  };
}

const setInRedis: Prepare<Redis> = (redis, { size }) => {
  const document = buildDocument(size);
  return async (key) => check(await redis.set(key, JSON.stringify(document)), 'OK');
};

/** Repeats an increment of one key, and checks its total at the end. */
function countCalls(
  workload: Workload,
  increment: (key: string) => Promise<unknown>,
  read: (key: string) => Promise<unknown>,
) {
  const key = workload.prefix;
  let calls = 0;
  workload.atEnd(async () => check(Number(await read(key)), calls));
  return () => {
    calls++;
    return increment(key);
  };
}

const readOverHttp = (http: HttpClient) => async (key: string) => {
  const { value } = await http.get(`/key/${key}?bucket=counters`);
  return value;
};

function definePatch(name: string, bucket: 'default' | 'records'): Operation {
  return {
    name,
    input: RECORD_FIELDS,
    buckets: bucket === 'records' ? [bucket] : [],
    async library(db, workload) {
      const objects = db.bucket<Record<string, number>>(bucket);
      await objects.setMany(listCallerKeys(workload).map((key) => [key, buildFields(workload.size)]));
      return checkAtEnd(
        workload,
        (key, i) => objects.patch(key, { patched: i }),
        async (key) => checkPatched(await objects.get(key), workload),
      );
    },
    async http(http, workload) {
      const toPath = (key: string): string => `/key/${key}?bucket=${bucket}`;
      for (const key of listCallerKeys(workload)) {
        await http.send('PUT', toPath(key), buildFields(workload.size));
      }
      return checkAtEnd(
        workload,
        (key, i) => http.send('PATCH', toPath(key), { patched: i }),
        async (key) => {
          const { value } = await http.get(toPath(key));
          checkPatched(value, workload);
        },
      );
    },
    async redis(redis, workload) {
      for (const key of listCallerKeys(workload)) await redis.hset(key, buildFields(workload.size));
      return checkAtEnd(
        workload,
        (key, i) => redis.hset(key, 'patched', i),
        async (key) => checkPatched(await redis.hgetall(key), workload),
      );
    },
  };
}

function checkPatched(object: unknown, { size }: Workload): void {
  check(Object.keys(object ?? {}).length, size + 1);
}

export const WRITE_OPERATIONS: readonly Operation[] = [
  { name: 'set', input: VALUE_BYTES, library: setWith(), http: putWith(''), redis: setInRedis },
  { name: 'set with acks 1', library: setWith({ acks: 1 }), http: putWith('?acks=1'), redis: setInRedis },
  {
    name: 'set among 16 shards',
    buckets: ['sharded'],
    library: setWith({ bucket: 'sharded' }),
    redis: setInRedis,
  },
  {
    name: 'set, a connection each',
    callers: [CONNECTIONS],
    client: withOwnClients(setWith()),
    redis: withOwnRedisClients(setInRedis),
  },
  {
    name: 'set with a TTL',
    library: setWith({ ttlMs: TTL_MS }),
    http: putWith(`?ttl=${TTL_SECONDS}`),
    redis: (redis) => async (key) =>
      check(await redis.set(key, JSON.stringify(SMALL_DOCUMENT), 'PX', TTL_MS), 'OK'),
  },
  {
    name: 'set if absent',
    library: (db, workload) => {
      const verify = async (key: string): Promise<void> => checkSmallDocument(await db.get(`${key}0`));
      return checkAtEnd(
        workload,
        (key, i) => db.set(key + String(i), SMALL_DOCUMENT, { ifVersion: null }),
        verify,
      );
    },
    redis: (redis) => async (key, i) =>
      check(await redis.set(key + String(i), JSON.stringify(SMALL_DOCUMENT), 'NX'), 'OK'),
  },
  {
    name: 'set and delete',
    library: (db) => async (key) => {
      await db.set(key, SMALL_DOCUMENT);
      const { found } = await db.delete(key);
      check(found, true);
    },
    http: (http) => async (key) => {
      await http.send('PUT', `/key/${key}`, SMALL_DOCUMENT);
      const { success } = await http.send('DELETE', `/key/${key}`);
      check(success, true);
    },
    redis: (redis) => async (key) => {
      await redis.set(key, JSON.stringify(SMALL_DOCUMENT));
      check(await redis.del(key), 1);
    },
  },
  {
    name: 'set and get of bytes',
    input: { unit: 'bytes', small: 100, large: 500_000 },
    library(db, { size }) {
      const bytes = Buffer.alloc(size, 1);
      return async (key) => {
        await db.set(key, bytes);
        const stored = await db.get<Uint8Array>(key);
        check(stored?.length, size);
      };
    },
    redis(redis, { size }) {
      const bytes = Buffer.alloc(size, 1);
      return async (key) => {
        await redis.set(key, bytes);
        const stored = await redis.getBuffer(key);
        check(stored?.length, size);
      };
    },
  },
  {
    name: 'getOrSet, a miss',
    library: (db) => async (key, i) =>
      checkSmallDocument(await db.getOrSet(key + String(i), () => SMALL_DOCUMENT)),
    redis: (redis) => async (key, i) => {
      check(await redis.get(key + String(i)), null);
      await redis.set(key + String(i), JSON.stringify(SMALL_DOCUMENT));
    },
  },
  {
    name: 'touch',
    input: VALUE_BYTES,
    fixture: VALUES,
    library:
      (db, { size }) =>
      async (_, i) => {
        const { found } = await db.touch(toValueKey(size, i), { ttlMs: TTL_MS });
        check(found, true);
      },
    http:
      (http, { size }) =>
      async (_, i) => {
        const { success } = await http.send('POST', `/key/${toValueKey(size, i)}/touch?ttl=${TTL_SECONDS}`);
        check(success, true);
      },
    redis:
      (redis, { size }) =>
      async (_, i) =>
        check(await redis.pexpire(toValueKey(size, i), TTL_MS), 1),
  },
  definePatch('patch of a record', 'records'),
  definePatch('patch in lww', 'default'),
  {
    name: 'siblings and set',
    buckets: ['siblings'],
    library: (db) => async (key) => {
      const { values, context } = await db.siblings(key, { bucket: 'siblings' });
      check(values.length <= 1, true);
      await db.set(key, SMALL_DOCUMENT, { bucket: 'siblings', context });
    },
    redis: (redis) => async (key) => {
      parseJson(await redis.get(key));
      check(await redis.set(key, JSON.stringify(SMALL_DOCUMENT)), 'OK');
    },
  },
  {
    name: 'incr of one key',
    buckets: ['counters'],
    library: (db, workload) =>
      countCalls(
        workload,
        (key) => db.incr(key, 1, COUNTERS),
        (key) => db.get(key, COUNTERS),
      ),
    http: (http, workload) =>
      countCalls(
        workload,
        (key) => http.send('POST', `/key/${key}/incr?bucket=counters`),
        readOverHttp(http),
      ),
    redis: (redis, workload) =>
      countCalls(
        workload,
        (key) => redis.incr(key),
        (key) => redis.get(key),
      ),
  },
  {
    name: 'incr of one key with a bound',
    buckets: ['counters'],
    library: (db, workload) =>
      countCalls(
        workload,
        (key) => db.incr(key, 1, BOUNDED),
        (key) => db.get(key, COUNTERS),
      ),
    async redis(redis, workload) {
      const script = String(await redis.script('LOAD', BOUNDED_INCR));
      return countCalls(
        workload,
        (key) => redis.evalsha(script, 1, key, BOUNDED.max),
        (key) => redis.get(key),
      );
    },
  },
  {
    name: 'atomic set and incr',
    buckets: ['counters'],
    library: (db) => async (key) => {
      const { ok } = await db.atomic().set(key, SMALL_DOCUMENT).incr(key, 1, COUNTERS).commit();
      check(ok, true);
    },
    http: (http) => async (key) => {
      const { ok } = await http.send('POST', '/txn', [
        { key, value: SMALL_DOCUMENT },
        { key, incr: 1, ...COUNTERS },
      ]);
      check(ok, true);
    },
    redis: (redis) => async (key) => {
      const results = await redis.multi().set(key, JSON.stringify(SMALL_DOCUMENT)).incr(`${key}count`).exec();
      check(
        results?.every(([error]) => error === null),
        true,
      );
    },
  },
];
