import type { Database, ErrorCode } from '../../../src/index.ts';

export const LIMITS = { valueBytes: 4096, valueDepth: 8 };

/** An untyped `Database` method, as a JavaScript caller sees it. It accepts any arguments. */
type Method = (...args: unknown[]) => MethodResult;
/** A result that a test can use as a promise, as a stream or as a bucket. */
type MethodResult = Promise<unknown> & { next(): Promise<unknown> } & Untyped;
/** A `Database` whose methods accept any arguments. */
type Untyped = Record<Exclude<keyof Database, 'locks'>, Method> & { locks: { request: Method } };

const cyclic: Record<string, unknown> = {};
cyclic['self'] = cyclic;
/** A string that is larger than any message that the peer accepts. */
const HUGE = 'x'.repeat(2 ** 21);
const MANY = Array.from({ length: 25_001 }, (_, i) => `k${i}`);
const work = (): number => 0;

export const BAD_INPUT: [input: string, code: ErrorCode, call: (db: Untyped) => Promise<unknown>][] = [
  ['no key', 'ARGUMENT_INVALID', (db) => db.get()],
  ['a number as key', 'ARGUMENT_INVALID', (db) => db.get(5)],
  ['a date as key', 'ARGUMENT_INVALID', (db) => db.set(new Date(), 1)],
  ['a cyclic key', 'ARGUMENT_INVALID', (db) => db.get(cyclic)],
  ['a function as key', 'ARGUMENT_INVALID', (db) => db.delete(work)],
  ['bytes as key', 'ARGUMENT_INVALID', (db) => db.get(new Uint8Array(1))],
  ['an empty key', 'KEY_INVALID', (db) => db.set('', 1)],
  ['half a surrogate pair as key', 'KEY_INVALID', (db) => db.set('\ud83d', 1)],
  ['a key above the limit', 'KEY_INVALID', (db) => db.set('k'.repeat(8193), 1)],
  ['a huge key', 'KEY_INVALID', (db) => db.get(HUGE)],
  ['a value as loader', 'ARGUMENT_INVALID', (db) => db.getOrSet('k', 1)],
  ['an unknown option of getOrSet', 'ARGUMENT_INVALID', (db) => db.getOrSet('k', work, { ttl: 1 })],
  ['a loaded Map', 'VALUE_INVALID', (db) => db.getOrSet('unloaded', () => new Map())],
  [
    'a lock bucket without a leader',
    'UNSUPPORTED_BY_POLICY',
    (db) => db.getOrSet('unloaded', work, { lockBucket: 'users' }),
  ],
  ['no value', 'VALUE_INVALID', (db) => db.set('k')],
  ['NaN in a value', 'VALUE_INVALID', (db) => db.set('k', [NaN])],
  ['a bigint', 'VALUE_INVALID', (db) => db.set('k', 1n)],
  ['a Map', 'VALUE_INVALID', (db) => db.set('k', new Map())],
  ['a cyclic value', 'VALUE_INVALID', (db) => db.set('k', cyclic)],
  ['bytes inside a value', 'VALUE_INVALID', (db) => db.set('k', [new Uint8Array(1)])],
  ['a value nested too deeply', 'VALUE_INVALID', (db) => db.set('k', [[[[[[[[[]]]]]]]]])],
  ['a value above the limit of the peer', 'TOO_LARGE', (db) => db.set('k', 'é'.repeat(2048))],
  ['a huge value', 'TOO_LARGE', (db) => db.set('k', HUGE)],
  ['too many bytes', 'TOO_LARGE', (db) => db.set('k', new Uint8Array(4000))],
  ['null as options', 'ARGUMENT_INVALID', (db) => db.set('k', 1, null)],
  ['a string as options', 'ARGUMENT_INVALID', (db) => db.get('k', 'users')],
  ['a misspelled option', 'ARGUMENT_INVALID', (db) => db.set('k', 1, { buckte: 'users' })],
  ['an option of another method', 'ARGUMENT_INVALID', (db) => db.delete('k', { tags: ['t'] })],
  ['an option that only Socket.IO events have', 'ARGUMENT_INVALID', (db) => db.get('k', { raw: true })],
  ['a function as option', 'ARGUMENT_INVALID', (db) => db.set('k', 1, { bucket: work })],
  ['NaN as ifVersion', 'ARGUMENT_INVALID', (db) => db.set('k', 1, { ifVersion: NaN })],
  ['a negative TTL', 'ARGUMENT_INVALID', (db) => db.set('k', 1, { ttlMs: -1 })],
  ['a negative timeout', 'ARGUMENT_INVALID', (db) => db.set('k', 1, { timeoutMs: -1e9 })],
  ['a signal that is not an AbortSignal', 'ARGUMENT_INVALID', (db) => db.get('k', { signal: true })],
  ['an unknown bucket', 'BUCKET_UNKNOWN', (db) => db.get('k', { bucket: 'nope' })],
  ['an unknown typed bucket', 'BUCKET_UNKNOWN', (db) => db.bucket('nope').set('k', 1)],
  ['a second bucket', 'ARGUMENT_INVALID', (db) => db.bucket('users').get('k', { bucket: 'hits' })],
  ['a value for a counter', 'UNSUPPORTED_BY_POLICY', (db) => db.set('k', 1, { bucket: 'hits' })],
  ['siblings of a plain bucket', 'UNSUPPORTED_BY_POLICY', (db) => db.siblings('k')],
  ['a fractional increment', 'ARGUMENT_INVALID', (db) => db.bucket('hits').incr('k', 0.5)],
  ['options in place of an increment', 'ARGUMENT_INVALID', (db) => db.incr('k', { bucket: 'hits' })],
  ['a number as member', 'ARGUMENT_INVALID', (db) => db.bucket('tags').sadd('k', ['a', 1])],
  ['a batch that is not an array', 'ARGUMENT_INVALID', (db) => db.batch(5)],
  ['25,001 pairs', 'TOO_LARGE', (db) => db.setMany(MANY.map((key) => [key, 1]))],
  ['a pair without a value', 'ARGUMENT_INVALID', (db) => db.setMany([['a', 1], ['b']])],
  [
    'a bad value in a later pair',
    'VALUE_INVALID',
    (db) =>
      db.setMany([
        ['a', 1],
        ['b', undefined],
      ]),
  ],
  [
    'a bad key in a later change',
    'KEY_INVALID',
    (db) =>
      db.batch([
        { key: 'a', value: 1 },
        { key: '', value: 1 },
      ]),
  ],
  [
    'a change that writes and deletes',
    'ARGUMENT_INVALID',
    (db) => db.batch([{ key: 'a', value: 1, deleted: true }]),
  ],
  ['a string in place of keys', 'ARGUMENT_INVALID', (db) => db.getMany('abc')],
  ['an empty key among keys', 'KEY_INVALID', (db) => db.getMany(['a', ''])],
  ['25,001 keys', 'TOO_LARGE', (db) => db.getMany(MANY)],
  ['clear without a selector', 'ARGUMENT_INVALID', (db) => db.clear()],
  ['invalidate with an empty prefix', 'ARGUMENT_INVALID', (db) => db.invalidate({ prefix: '' })],
  ['a limit of 0', 'ARGUMENT_INVALID', (db) => db.keys({ limit: 0 }).next()],
  ['a number as prefix', 'ARGUMENT_INVALID', (db) => db.keys({ prefix: 1 }).next()],
  ['members of a plain bucket', 'UNSUPPORTED_BY_POLICY', (db) => db.smembers('k').next()],
  ['a watch of an unknown bucket', 'BUCKET_UNKNOWN', (db) => db.watch({ bucket: 'nope' }).next()],
  ['a misspelled option of a watch', 'ARGUMENT_INVALID', (db) => db.watch({ prefx: 'a' }).next()],
  ['a malformed cursor', 'ARGUMENT_INVALID', (db) => db.changes({ since: 'yesterday' }).next()],
  ['an empty pattern', 'KEY_INVALID', (db) => db.subscribe('').next()],
  ['no message', 'VALUE_INVALID', (db) => db.publish('topic')],
  ['an empty lock name', 'ARGUMENT_INVALID', (db) => db.locks.request('', work)],
  ['a lock without a callback', 'ARGUMENT_INVALID', (db) => db.locks.request('job', {})],
  ['an unknown lock mode', 'ARGUMENT_INVALID', (db) => db.locks.request('job', { mode: 'mine' }, work)],
  ['a misspelled option of a lock', 'ARGUMENT_INVALID', (db) => db.locks.request('job', { ttl: 1 }, work)],
  [
    'a lock in a plain bucket',
    'UNSUPPORTED_BY_POLICY',
    (db) => db.locks.request('job', { bucket: 'users' }, work),
  ],
  ['a malformed URL', 'ARGUMENT_INVALID', (db) => db.addPeer('ftp://host')],
  ['an unknown peer', 'NOT_FOUND', (db) => db.removePeer('unknown-peer')],
  ['tokens without security', 'INVALID_STATE', (db) => db.tokens()],
  ['a malformed version', 'ARGUMENT_INVALID', (db) => db.trace('v1')],
  ['quorum recovery without consent', 'ARGUMENT_INVALID', (db) => db.recoverQuorum({ bucket: 'locks' })],
];
