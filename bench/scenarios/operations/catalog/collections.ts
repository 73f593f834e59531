/** Operations on many keys, and on sets. */
import type { Redis } from 'ioredis';
import type { HttpClient } from '../callers/http-client.ts';
import {
  BATCH_KEYS,
  checkSmallDocument,
  listKeys,
  MEMBERS,
  parseJson,
  RANGE,
  RANGE_KEYS,
  SET_MEMBERS,
  setAll,
  SMALL_DOCUMENT,
  toMember,
  toRangePrefix,
  toRangeTag,
  toRedisPairs,
  toSetKey,
} from '../fixtures.ts';
import { check, type Operation, type Prepare } from '../operation.ts';

const SETS = { bucket: 'sets' };
const ON_A_RANGE = { input: RANGE_KEYS, fixture: RANGE };
const ON_A_SET = { input: SET_MEMBERS, fixture: MEMBERS, buckets: ['sets'] } as const;

function checkLength(list: unknown, length: number): void {
  check((list as unknown[]).length, length);
}

function checkDocuments(values: readonly unknown[], length: number): void {
  checkLength(values, length);
  checkSmallDocument(values.at(-1));
}

async function postAll(http: HttpClient, keys: readonly string[], tags?: string[]): Promise<void> {
  const { count } = await http.send(
    'POST',
    '/batch',
    keys.map((key) => ({ key, value: SMALL_DOCUMENT, tags })),
  );
  check(count, keys.length);
}

const readHash: Prepare<Redis> =
  (redis, { size }) =>
  async () => {
    const hash = await redis.hgetall(toRangePrefix(size));
    checkDocuments(Object.values(hash).map(parseJson), size);
  };

const BATCH_OPERATIONS: readonly Operation[] = [
  {
    name: 'getMany',
    input: BATCH_KEYS,
    fixture: RANGE,
    library(db, { size }) {
      const keys = listKeys(toRangePrefix(size), size);
      return async () => checkDocuments(await db.getMany(keys), size);
    },
    http(http, { size }) {
      const keys = listKeys(toRangePrefix(size), size);
      return async () => {
        const { values } = await http.send('POST', '/get-many', keys);
        checkDocuments(
          (values as { value: unknown }[]).map(({ value }) => value),
          size,
        );
      };
    },
    redis(redis, { size }) {
      const keys = listKeys(toRangePrefix(size), size);
      return async () => {
        const texts = await redis.mget(keys);
        checkDocuments(texts.map(parseJson), size);
      };
    },
  },
  {
    name: 'setMany',
    input: BATCH_KEYS,
    library:
      (db, { size }) =>
      async (prefix) => {
        const rows = listKeys(prefix, size).map((key) => [key, SMALL_DOCUMENT] as const);
        checkLength(await db.setMany(rows), size);
      },
    http:
      (http, { size }) =>
      (prefix) =>
        postAll(http, listKeys(prefix, size)),
    redis:
      (redis, { size }) =>
      async (prefix) =>
        check(await redis.mset(toRedisPairs(listKeys(prefix, size))), 'OK'),
  },
  {
    name: 'batch and clear',
    input: BATCH_KEYS,
    library:
      (db, { size }) =>
      async (prefix) => {
        await setAll(db, listKeys(prefix, size));
        check(await db.clear({ prefix }), size);
      },
    http:
      (http, { size }) =>
      async (prefix) => {
        await postAll(http, listKeys(prefix, size));
        const { count } = await http.send('DELETE', `/keys?prefix=${prefix}`);
        check(count, size);
      },
    redis:
      (redis, { size }) =>
      async (prefix) => {
        const keys = listKeys(prefix, size);
        await redis.mset(toRedisPairs(keys));
        check(await redis.unlink(keys), size);
      },
  },
  {
    name: 'batch and invalidate a tag',
    input: BATCH_KEYS,
    library:
      (db, { size }) =>
      async (tag) => {
        await setAll(db, listKeys(tag, size), [tag]);
        check(await db.invalidate({ tag }), size);
      },
    http:
      (http, { size }) =>
      async (tag) => {
        await postAll(http, listKeys(tag, size), [tag]);
        const { count } = await http.send('POST', `/invalidate?tag=${tag}`);
        check(count, size);
      },
    redis:
      (redis, { size }) =>
      async (tag) => {
        const keys = listKeys(tag, size);
        await Promise.all([redis.mset(toRedisPairs(keys)), redis.sadd(tag, keys)]);
        const tagged = await redis.smembers(tag);
        check(await redis.unlink([tag, ...tagged]), size + 1);
      },
  },
];

const RANGE_OPERATIONS: readonly Operation[] = [
  {
    name: 'keys',
    ...ON_A_RANGE,
    library:
      (db, { size }) =>
      async () =>
        checkLength(await db.keys({ prefix: toRangePrefix(size) }).toArray(), size),
    http:
      (http, { size }) =>
      async () =>
        checkLength(await http.list(`/keys?prefix=${toRangePrefix(size)}`, 'keys'), size),
    redis:
      (redis, { size }) =>
      async () =>
        checkLength(await redis.hkeys(toRangePrefix(size)), size),
  },
  {
    name: 'keys of a tag',
    ...ON_A_RANGE,
    library:
      (db, { size }) =>
      async () =>
        checkLength(await db.keys({ tag: toRangeTag(size) }).toArray(), size),
    redis:
      (redis, { size }) =>
      async () =>
        checkLength(await redis.smembers(toRangeTag(size)), size),
  },
  {
    name: 'entries',
    ...ON_A_RANGE,
    library:
      (db, { size }) =>
      async () => {
        const entries = await db.entries({ prefix: toRangePrefix(size) }).toArray();
        checkDocuments(
          entries.map(({ value }) => value),
          size,
        );
      },
    http:
      (http, { size }) =>
      async () =>
        checkLength(await http.list(`/entries?prefix=${toRangePrefix(size)}`, 'entries'), size),
    redis: readHash,
  },
  {
    name: 'count',
    ...ON_A_RANGE,
    library:
      (db, { size }) =>
      async () =>
        check(await db.count({ prefix: toRangePrefix(size) }), size),
    http:
      (http, { size }) =>
      async () => {
        const { count } = await http.get(`/count?prefix=${toRangePrefix(size)}`);
        check(count, size);
      },
    redis:
      (redis, { size }) =>
      async () =>
        check(await redis.hlen(toRangePrefix(size)), size),
  },
  {
    name: 'changes from the start',
    ...ON_A_RANGE,
    library:
      (db, { size }) =>
      async () => {
        const values: unknown[] = [];
        for await (const item of db.changes({ prefix: toRangePrefix(size), since: 'start' })) {
          if (item.upToDate) break;
          values.push(item.value);
        }
        checkDocuments(values, size);
      },
    redis: readHash,
  },
  {
    name: 'load a view',
    ...ON_A_RANGE,
    library:
      (db, { size }) =>
      async () => {
        const view = db.view({ prefix: toRangePrefix(size) });
        await view.ready;
        const { entries } = view.getSnapshot();
        view.close();
        checkLength(entries, size);
      },
    redis: readHash,
  },
];

function defineSetLifetime(
  name: string,
  large: number,
  toKey: (key: string, index: number) => string,
): Operation {
  return {
    name,
    input: { unit: 'members', small: 10, large },
    buckets: ['sets'],
    library:
      (db, { size }) =>
      async (key, i) => {
        check(await db.sadd(toKey(key, i), listKeys('member', size), SETS), size);
        await db.delete(toKey(key, i), SETS);
      },
    redis:
      (redis, { size }) =>
      async (key, i) => {
        check(await redis.sadd(toKey(key, i), listKeys('member', size)), size);
        await redis.unlink(toKey(key, i));
      },
  };
}

const SET_OPERATIONS: readonly Operation[] = [
  {
    name: 'smembers',
    ...ON_A_SET,
    library:
      (db, { size }) =>
      async () =>
        checkLength(await db.smembers(toSetKey(size), SETS).toArray(), size),
    http:
      (http, { size }) =>
      async () =>
        checkLength(await http.list(`/members/${toSetKey(size)}?bucket=sets`, 'members'), size),
    redis:
      (redis, { size }) =>
      async () =>
        checkLength(await redis.smembers(toSetKey(size)), size),
  },
  {
    name: 'sismember',
    ...ON_A_SET,
    library:
      (db, { size }) =>
      async (_, i) =>
        check(await db.sismember(toSetKey(size), toMember(i % size), SETS), true),
    http:
      (http, { size }) =>
      async (_, i) =>
        check(await http.get(`/sismember/${toSetKey(size)}?bucket=sets&member=${toMember(i % size)}`), true),
    redis:
      (redis, { size }) =>
      async (_, i) =>
        check(await redis.sismember(toSetKey(size), toMember(i % size)), 1),
  },
  {
    name: 'scard',
    ...ON_A_SET,
    library:
      (db, { size }) =>
      async () =>
        check(await db.scard(toSetKey(size), SETS), size),
    http:
      (http, { size }) =>
      async () => {
        const { count } = await http.get(`/scard/${toSetKey(size)}?bucket=sets`);
        check(count, size);
      },
    redis:
      (redis, { size }) =>
      async () =>
        check(await redis.scard(toSetKey(size)), size),
  },
  {
    name: 'sadd and srem',
    ...ON_A_SET,
    library:
      (db, { size }) =>
      async (member) => {
        check(await db.sadd(toSetKey(size), member, SETS), 1);
        check(await db.srem(toSetKey(size), member, SETS), 1);
      },
    http:
      (http, { size }) =>
      async (member) => {
        const path = `/key/${toSetKey(size)}/members`;
        const { added } = await http.send('POST', `${path}?bucket=sets`, [member]);
        check(added, 1);
        const { removed } = await http.send('POST', `${path}/remove?bucket=sets`, [member]);
        check(removed, 1);
      },
    redis:
      (redis, { size }) =>
      async (member) => {
        check(await redis.sadd(toSetKey(size), member), 1);
        check(await redis.srem(toSetKey(size), member), 1);
      },
  },
  defineSetLifetime('sadd and delete a new set', BATCH_KEYS.large, (key, index) => key + String(index)),
  // Its members replace their own tombstones.
  defineSetLifetime('sadd and delete the same set', 100, (key) => key),
];

export const COLLECTION_OPERATIONS = [...BATCH_OPERATIONS, ...RANGE_OPERATIONS, ...SET_OPERATIONS];
