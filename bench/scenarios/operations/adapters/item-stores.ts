/** Keyv, unstorage and Level. Only unstorage includes a driver for Redis, so the others stand beside plain commands. */
import type { Redis } from 'ioredis';
import type { Driver } from 'unstorage';
import type * as KeyvAdapter from '../../../../src/integrations/keyv.ts';
import type * as LevelAdapter from '../../../../src/integrations/level.ts';
import type * as UnstorageAdapter from '../../../../src/integrations/unstorage.ts';
import { importLibrary } from '../../../systems/rumeur-peer.ts';
import { openRedisClient } from '../callers/own-connections.ts';
import {
  BATCH_KEYS,
  buildDocument,
  checkDocument,
  checkSmallDocument,
  listKeys,
  parseJson,
  SMALL_DOCUMENT,
  VALUE_BYTES,
} from '../fixtures.ts';
import { check, checkAtEnd, type Workload } from '../operation.ts';
import { defineAdapter, type StoreOperation } from './define-adapter.ts';

/** The driver of unstorage scans a whole database of Redis, so it gets an empty one. */
const UNSTORAGE_DATABASE = 1;
const SCAN_COUNT = 1000;

type Document = typeof SMALL_DOCUMENT;

/** What all three libraries offer. A store starts empty. */
interface Items {
  get(key: string): Promise<unknown>;
  set(key: string, value: Document): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  getMany(keys: string[]): Promise<unknown[]>;
  setMany(keys: string[], value: Document): Promise<unknown>;
  /** Lists the keys, or the items if the library cannot list only keys. */
  list(): Promise<unknown[]>;
}

/** A hash is the fastest layout that can list its items. */
function openHash(redis: Redis, { prefix: hash }: Workload): Items {
  return {
    get: (key) => redis.hget(hash, key).then(parseJson),
    set: (key, value) => redis.hset(hash, key, JSON.stringify(value)),
    delete: (key) => redis.hdel(hash, key),
    getMany: (keys) => redis.hmget(hash, ...keys).then((texts) => texts.map(parseJson)),
    setMany: (keys, value) =>
      redis.hset(
        hash,
        keys.flatMap((key) => [key, JSON.stringify(value)]),
      ),
    list: () => redis.hgetall(hash).then((texts) => Object.values(texts).map(parseJson)),
  };
}

async function wrapUnstorage(driver: Driver, { atEnd }: Workload): Promise<Items> {
  const { createStorage } = await import('unstorage');
  const storage = createStorage({ driver });
  atEnd(() => storage.dispose());
  return {
    get: (key) => storage.getItem(key),
    set: (key, value) => storage.setItem(key, value),
    delete: (key) => storage.removeItem(key),
    getMany: (keys) => storage.getItems(keys).then((items) => items.map(({ value }) => value)),
    setMany: (keys, value) => storage.setItems(keys.map((key) => ({ key, value }))),
    list: () => storage.getKeys(),
  };
}

const OPERATIONS: readonly StoreOperation<Items>[] = [
  {
    name: 'get',
    input: VALUE_BYTES,
    async prepare(items, { size }) {
      await items.set('item', buildDocument(size));
      return async () => checkDocument(await items.get('item'), size);
    },
  },
  {
    name: 'set',
    input: VALUE_BYTES,
    prepare(items, workload) {
      const document = buildDocument(workload.size);
      return checkAtEnd(
        workload,
        (key) => items.set(key, document),
        async (key) => checkDocument(await items.get(key), workload.size),
      );
    },
  },
  {
    name: 'set and delete',
    prepare(items, workload) {
      const setAndDelete = async (key: string): Promise<void> => {
        await items.set(key, SMALL_DOCUMENT);
        await items.delete(key);
      };
      return checkAtEnd(workload, setAndDelete, async (key) => check((await items.get(key)) ?? null, null));
    },
  },
  {
    name: 'getMany',
    input: BATCH_KEYS,
    async prepare(items, { size }) {
      const keys = listKeys('item', size);
      await items.setMany(keys, SMALL_DOCUMENT);
      return async () => {
        const values = await items.getMany(keys);
        checkSmallDocument(values[size - 1]);
      };
    },
  },
  {
    name: 'setMany',
    input: BATCH_KEYS,
    prepare: (items, workload) =>
      checkAtEnd(
        workload,
        (prefix) => items.setMany(listKeys(prefix, workload.size), SMALL_DOCUMENT),
        async () => {
          const listed = await items.list();
          check(listed.length, workload.callers * workload.size);
        },
      ),
  },
  {
    name: 'list',
    input: BATCH_KEYS,
    async prepare(items, { size }) {
      await items.setMany(listKeys('item', size), SMALL_DOCUMENT);
      return async () => {
        const listed = await items.list();
        check(listed.length, size);
      };
    },
  },
];

export const ITEM_STORE_OPERATIONS = [
  ...defineAdapter<Items>(
    {
      name: 'keyv',
      async open(db, { checkout, prefix }) {
        const { Keyv } = await import('keyv');
        const { RumeurKeyvStore } = await importLibrary<typeof KeyvAdapter>(checkout, './keyv');
        const keyv = new Keyv({
          store: new RumeurKeyvStore(db),
          namespace: prefix.slice(0, -1),
          throwOnErrors: true,
        });
        return {
          get: (key) => keyv.get(key),
          set: (key, value) => keyv.set(key, value),
          delete: (key) => keyv.delete(key),
          getMany: (keys) => keyv.getMany(keys),
          setMany: (keys, value) => keyv.setMany(keys.map((key) => ({ key, value }))),
          list: () => Array.fromAsync(keyv.iterator()),
        };
      },
      openRedis: openHash,
    },
    OPERATIONS,
  ),
  ...defineAdapter(
    {
      name: 'unstorage',
      async open(db, workload) {
        const { rumeurDriver } = await importLibrary<typeof UnstorageAdapter>(
          workload.checkout,
          './unstorage',
        );
        return wrapUnstorage(rumeurDriver(db, { base: workload.prefix }), workload);
      },
      async openRedis(redis, workload) {
        const { default: redisDriver } = await import('unstorage/drivers/redis');
        const [url = ''] = workload.urls;
        await openRedisClient(redis, workload, { db: UNSTORAGE_DATABASE }).flushdb();
        const driver = redisDriver({ url, db: UNSTORAGE_DATABASE, scanCount: SCAN_COUNT }) as Driver;
        return wrapUnstorage(driver, workload);
      },
    },
    OPERATIONS,
  ),
  ...defineAdapter<Items>(
    {
      name: 'level',
      async open(db, { checkout, prefix, atEnd }) {
        const { RumeurLevel } = await importLibrary<typeof LevelAdapter>(checkout, './level');
        const level = new RumeurLevel<string, Document>(db, prefix, { valueEncoding: 'json' });
        await level.open();
        atEnd(() => level.close());
        return {
          get: (key) => level.get(key),
          set: (key, value) => level.put(key, value),
          delete: (key) => level.del(key),
          getMany: (keys) => level.getMany(keys),
          setMany: (keys, value) => level.batch(keys.map((key) => ({ type: 'put', key, value }))),
          list: () => level.iterator().all(),
        };
      },
      openRedis: openHash,
    },
    OPERATIONS,
  ),
];
