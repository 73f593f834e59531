/** Reads of single keys, and of the state of a peer. */
import type { Redis } from 'ioredis';
import type { Database } from '../../../../src/index.ts';
import { CONNECTIONS, withOwnClients, withOwnRedisClients } from '../callers/own-connections.ts';
import {
  checkDocument,
  checkSmallDocument,
  parseJson,
  SMALL_DOCUMENT,
  times,
  toValueKey,
  VALUE_BYTES,
  VALUES,
} from '../fixtures.ts';
import { check, type Operation, type Prepare } from '../operation.ts';

const SHARDED_KEYS = 100;

const get: Prepare<Database> =
  (db, { size }) =>
  async (_, i) =>
    checkDocument(await db.get(toValueKey(size, i)), size);

const getFromRedis: Prepare<Redis> =
  (redis, { size }) =>
  async (_, i) =>
    checkDocument(parseJson(await redis.get(toValueKey(size, i))), size);

export const READ_OPERATIONS: readonly Operation[] = [
  {
    name: 'get',
    input: VALUE_BYTES,
    fixture: VALUES,
    library: get,
    http:
      (http, { size }) =>
      async (_, i) => {
        const { value } = await http.get(`/key/${toValueKey(size, i)}`);
        checkDocument(value, size);
      },
    redis: getFromRedis,
  },
  {
    name: 'entry',
    input: VALUE_BYTES,
    fixture: VALUES,
    library:
      (db, { size }) =>
      async (_, i) => {
        const entry = await db.entry(toValueKey(size, i));
        checkDocument(entry?.value, size);
      },
    redis:
      (redis, { size }) =>
      async (_, i) => {
        const key = toValueKey(size, i);
        const [text] = await Promise.all([redis.get(key), redis.pttl(key)]);
        checkDocument(parseJson(text), size);
      },
  },
  {
    name: 'has',
    input: VALUE_BYTES,
    fixture: VALUES,
    library:
      (db, { size }) =>
      async (_, i) =>
        check(await db.has(toValueKey(size, i)), true),
    redis:
      (redis, { size }) =>
      async (_, i) =>
        check(await redis.exists(toValueKey(size, i)), 1),
  },
  {
    name: 'getOrSet, a hit',
    input: VALUE_BYTES,
    fixture: VALUES,
    library:
      (db, { size }) =>
      async (_, i) =>
        checkDocument(await db.getOrSet(toValueKey(size, i), () => null), size),
    redis: getFromRedis,
  },
  {
    name: 'get in a session from a token',
    fixture: VALUES,
    async library(db, { size, prefix }) {
      const writer = db.session();
      await writer.set(prefix, SMALL_DOCUMENT);
      const token = writer.sessionToken();
      return async (_, i) => checkDocument(await db.session(token).get(toValueKey(size, i)), size);
    },
    redis: getFromRedis,
  },
  {
    name: 'get among 16 shards',
    buckets: ['sharded'],
    fixture: VALUES,
    async library(db) {
      const sharded = db.bucket<unknown>('sharded');
      await Promise.all(times(SHARDED_KEYS, (i) => sharded.set(`value${i}`, SMALL_DOCUMENT)));
      return async (_, i) => checkSmallDocument(await sharded.get(`value${i % SHARDED_KEYS}`));
    },
    redis: getFromRedis,
  },
  {
    name: 'get, a connection each',
    callers: [CONNECTIONS],
    fixture: VALUES,
    client: withOwnClients(get),
    redis: withOwnRedisClients(getFromRedis),
  },
  {
    name: 'status',
    library: (db) => async () => {
      const { buckets } = await db.status();
      check('default' in buckets, true);
    },
    http: (http) => async () => check('buckets' in (await http.get('/status')), true),
    redis: (redis) => async () => {
      const info = await redis.info();
      check(info.includes('role:master'), true);
    },
  },
  {
    name: 'getPeers',
    library: (db) => async () => {
      const peers = await db.getPeers();
      check(peers.length, 2);
    },
    http: (http) => async () => check(Array.isArray(await http.get('/peers')), true),
    redis: (redis) => async () => {
      const [role] = await redis.role();
      check(role, 'master');
    },
  },
  {
    name: 'buckets',
    library: (db) => async () => check('default' in (await db.buckets()), true),
    http: (http) => async () => check('default' in (await http.get('/buckets')), true),
    redis: (redis) => async () => {
      const info = await redis.info('keyspace');
      check(info.startsWith('# Keyspace'), true);
    },
  },
];
