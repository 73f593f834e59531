import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import fc, { anyCharacter, scaleRuns } from '../../tools/properties.ts';
import type { ManagerOptions, Socket, SocketOptions } from 'socket.io-client';
import { compareUtf8 } from '../../../src/model/base/compare-utf8.ts';
import { call, collect, connect, callForError, nextEvent, callForValue } from '../../tools/socket-client.ts';
import { isLong } from '../../tools/long.ts';

/** A running Socket.IO server with default limits and an empty `default` bucket. */
export interface EventsUnderTest {
  readonly url: string;
  stop(): Promise<void>;
}

const CLIENTS: readonly (readonly [name: string, Partial<ManagerOptions & SocketOptions>])[] = [
  ['a default client', {}],
  ['a client with WebSocket only', { transports: ['websocket'] }],
];

/** Checks the behaviour of the Socket.IO events for well-behaved clients. */
export function describeEvents(title: string, open: () => Promise<EventsUnderTest>): void {
  const clients = isLong ? CLIENTS : CLIENTS.slice(0, 1);
  describe.each(clients)(`events of ${title}, for %s`, (_name, options) => {
    let server: EventsUnderTest;
    let socket: Socket;

    beforeAll(async () => {
      server = await open();
      socket = await connect(server.url, options);
    });
    afterAll(async () => {
      socket.disconnect();
      await server.stop();
    });

    const value = (event: string, ...args: unknown[]): Promise<unknown> =>
      callForValue(socket, event, ...args);

    test('sets, gets and deletes a key', async () => {
      expect(await call(socket, 'get', 'city')).toEqual({ ok: true, value: null, found: false });
      expect(await value('delete', 'city')).toEqual({
        found: false,
        version: expect.any(String),
        timestamp: expect.any(String),
      });
      const written = {
        version: expect.stringMatching(/^[\w-]{21}\.\d+$/),
        timestamp: expect.stringMatching(/^[0-9a-f]{16}$/),
      };
      expect(await call(socket, 'set', 'city', 'Lyon')).toEqual({ ok: true, value: written });
      expect(await call(socket, 'get', 'city')).toEqual({ ok: true, value: 'Lyon', found: true });
      expect(await call(socket, 'set', 'city', null, {})).toEqual({ ok: true, value: written });
      expect(await call(socket, 'get', 'city', { bucket: 'default' })).toEqual({
        ok: true,
        value: null,
        found: true,
      });
      expect(await value('delete', 'city')).toEqual({ found: true, ...written });
      expect(await call(socket, 'get', 'city')).toEqual({ ok: true, value: null, found: false });
    });

    test('a call without an ack callback takes effect, and emits nothing on success', async () => {
      const failures: unknown[] = [];
      socket.on('failed', (body) => failures.push(body));
      await value('watch', { prefix: 'no ack' });
      const change = nextEvent(socket, 'change');
      socket.emit('set', 'no ack', 1);
      expect(await change).toMatchObject({ key: 'no ack', value: 1 });
      expect(failures).toEqual([]);
      socket.off('failed');
    });

    test('setMany writes all or nothing', async () => {
      const pairs = [
        ['many/a', 1],
        ['many/b', { x: [2] }],
      ];
      expect(await value('setMany', pairs)).toEqual({
        count: 2,
        results: Array(2).fill({ version: expect.any(String), timestamp: expect.any(String) }),
      });
      expect(await value('get', 'many/b')).toEqual({ x: [2] });
      expect(await value('setMany', [])).toEqual({ count: 0, results: [] });
      const largestBatch = Array.from({ length: 1000 }, (_, i) => [`thousand/${i}`, i]);
      expect(await value('setMany', largestBatch)).toEqual({ count: 1000, results: expect.any(Array) });
      const error = await callForError(socket, 'setMany', [
        ['many/c', 1],
        ['', 2],
      ]);
      expect(error).toMatchObject({ code: 'KEY_INVALID', message: expect.stringContaining('pair 1') });
      expect(await call(socket, 'get', 'many/c')).toMatchObject({ found: false });
    });

    test('the `keys` and `entries` events return pages in byte order', async () => {
      const names = ['page/a', 'page/b', 'page/é', 'page/\uffee', 'page/𝄞'];
      const pairs = names.map((name, i) => [name, { i }]);
      await value('setMany', pairs.reverse());
      expect(await call(socket, 'keys', { prefix: 'page/' })).toEqual({ ok: true, value: names });
      expect(await call(socket, 'keys', { prefix: 'page/', limit: 5 })).toEqual({ ok: true, value: names });
      const first = await call(socket, 'keys', { prefix: 'page/', limit: 2 });
      expect(first).toEqual({ ok: true, value: names.slice(0, 2), more: true, after: 'page/b' });
      const rest = await call(socket, 'entries', { prefix: 'page/', after: 'page/b', limit: 10_000 });
      const row = (key: string, i: number): object => ({
        key,
        value: { i },
        by: expect.any(String),
        writtenAt: expect.any(Number),
        version: expect.any(String),
        timestamp: expect.any(String),
      });
      expect(rest).toEqual({ ok: true, value: names.map(row).slice(2) });
      await value(
        'setMany',
        Array.from({ length: 1000 }, (_, i) => [`pages/${i}`, i]),
      );
      await value('set', 'pages/one more', 1);
      const page = await call(socket, 'keys', { prefix: 'pages/' });
      expect(page).toMatchObject({ ok: true, more: true });
      expect(page.value).toHaveLength(1000);
    });

    test('every watch reports a change exactly once until `unwatch`, even if prefixes overlap', async () => {
      const { id: wide } = (await value('watch')) as { id: string };
      const { id: narrow } = (await value('watch', { prefix: 'w/' })) as { id: string };
      const seen: unknown[] = [];
      socket.on('change', (change) => seen.push(change));
      const { version, timestamp } = (await value('set', 'w/1', [1])) as {
        version: string;
        timestamp: string;
      };
      await value('set', 'other', 2);
      await value('delete', 'w/1');
      const writtenAt = expect.any(Number);
      const commonFields = { bucket: 'default', version: expect.any(String), timestamp: expect.any(String) };
      await value('unwatch', wide);
      await value('set', 'w/2', 3);
      await value('unwatch', narrow);
      await value('set', 'w/3', 4);
      const changesByWatch = (id: string): unknown[] =>
        seen.filter((change) => (change as { id: string }).id === id);
      expect(changesByWatch(wide)).toEqual([
        { id: wide, ...commonFields, key: 'w/1', value: [1], version, timestamp, writtenAt },
        { id: wide, ...commonFields, key: 'other', value: 2, writtenAt },
        { id: wide, ...commonFields, key: 'w/1', deleted: true },
      ]);
      expect(changesByWatch(narrow)).toEqual([
        { id: narrow, ...commonFields, key: 'w/1', value: [1], version, timestamp, writtenAt },
        { id: narrow, ...commonFields, key: 'w/1', deleted: true },
        { id: narrow, ...commonFields, key: 'w/2', value: 3, writtenAt },
      ]);
      socket.off('change');
      expect(await callForError(socket, 'unwatch', narrow)).toMatchObject({ code: 'NOT_FOUND' });
    });

    test('raw values keep every digit, in both directions', async () => {
      const text = '{"price": 1.10, "big": 123456789012345678901234567890, "huge": 1e400}';
      await value('set', 'raw/1', ` \n${text}\t`, { raw: true });
      expect(await call(socket, 'get', 'raw/1', { raw: true })).toEqual({
        ok: true,
        value: text,
        found: true,
      });
      expect(await value('get', 'raw/1')).toEqual(JSON.parse(text));
      const changes = collect(socket, 'change', 2);
      const { id } = (await value('watch', { prefix: 'raw/2', raw: true })) as { id: string };
      await value('setMany', [['raw/2', '1.0']], { raw: true });
      await value('delete', 'raw/2');
      expect(await changes).toEqual([
        {
          id,
          bucket: 'default',
          key: 'raw/2',
          value: '1.0',
          writtenAt: expect.any(Number),
          version: expect.any(String),
          timestamp: expect.any(String),
        },
        {
          id,
          bucket: 'default',
          key: 'raw/2',
          deleted: true,
          version: expect.any(String),
          timestamp: expect.any(String),
        },
      ]);
      expect(await value('entries', { prefix: 'raw/', raw: true })).toMatchObject([
        { key: 'raw/1', value: text },
      ]);
      expect(await call(socket, 'get', 'raw/none', { raw: true })).toEqual({
        ok: true,
        value: null,
        found: false,
      });
    });

    test('any JSON value survives a round trip', async () => {
      const json = fc.jsonValue({ maxDepth: 6, stringUnit: anyCharacter });
      await fc.assert(
        fc.property(json, async (sent) => {
          await value('set', 'any value', sent);
          const received = await value('get', 'any value');
          expect(JSON.stringify(received)).toBe(JSON.stringify(sent));
        }),
        { numRuns: scaleRuns(100) },
      );
    });

    test('values may contain prototype property names and lone surrogates', async () => {
      const text =
        '{"__proto__":{"constructor":[1]},"constructor":2,"hasOwnProperty":3,"toJSON":4,"toString":null,"\\ud800":"\\udfff"}';
      await value('set', 'members', JSON.parse(text));
      const received = await value('get', 'members');
      expect(JSON.stringify(received)).toBe(text);
      const [row] = (await value('entries', { prefix: 'members' })) as [{ value: unknown }];
      expect(JSON.stringify(row.value)).toBe(text);
    });

    test('an object that looks like an attachment placeholder is stored as a value', async () => {
      const placeholder = { _placeholder: true, num: 0 };
      await value('set', 'placeholder', placeholder);
      expect(await value('get', 'placeholder')).toEqual(placeholder);
    });

    test('any well-formed Unicode is a valid key, and keys sort in byte order', async () => {
      const prefix = 'unicode/';
      const names = new Set([
        '__proto__',
        'constructor',
        'hasOwnProperty',
        ' ',
        '\u0000',
        '\ufffe',
        '\u{10ffff}',
      ]);
      const anyName = fc.string({ unit: anyCharacter, minLength: 1, maxLength: 20 });
      const randomNames = await fc.sample(anyName, { numRuns: 200 });
      for (const name of randomNames) {
        names.add(name);
      }
      const sorted = [...names].map((name) => prefix + name).sort(compareUtf8);
      await value(
        'setMany',
        sorted.map((name) => [name, name]),
      );
      await value('set', '__proto__', 'bare');
      expect(await value('get', '__proto__')).toBe('bare');
      expect(await value('keys', { prefix })).toEqual(sorted);
      const rows = (await value('entries', { prefix })) as { key: string; value: unknown }[];
      expect(rows.map((row) => row.value)).toEqual(sorted);
      const after = sorted[100];
      expect(await value('keys', { prefix, after })).toEqual(sorted.slice(101));
    });

    test('accepts keys and values of the maximum size', async () => {
      const key = 'é'.repeat(512);
      // The two quotes of the JSON text count towards the limit.
      const maxLength = 2 ** 20 - 2;
      await value('set', key, 'x'.repeat(maxLength));
      expect(await value('get', key)).toHaveLength(maxLength);
      const [row] = (await value('entries', { prefix: key })) as [{ key: string }];
      expect(row.key).toBe(key);
      await value('delete', key);
    });

    test('adds, lists and removes peers, and returns the status', async () => {
      expect(await value('addPeer', 'http://127.0.0.1:9')).toBeNull();
      const peers = (await value('getPeers')) as object[];
      // The first dial may or may not have failed yet.
      expect(peers.map((row) => ({ ...row, failure: undefined }))).toContainEqual({
        url: 'http://127.0.0.1:9',
        id: null,
        name: null,
        state: expect.stringMatching(/^(connecting|down)$/),
        rttMs: null,
        direction: null,
        discoveredVia: 'added',
      });
      expect(await value('removePeer', 'http://127.0.0.1:9')).toBeNull();
      const remainingPeers = await value('getPeers');
      expect(JSON.stringify(remainingPeers)).not.toContain('127.0.0.1:9"');
      expect(await callForError(socket, 'removePeer', 'http://127.0.0.1:10')).toMatchObject({
        code: 'NOT_FOUND',
      });
      expect(await callForError(socket, 'addPeer', 'not a url')).toMatchObject({ code: 'ARGUMENT_INVALID' });
      expect(await value('status', {})).toMatchObject({
        id: expect.stringMatching(/^[\w-]{21}$/),
        cluster: expect.any(String),
        readOnly: false,
        buckets: { default: { keys: expect.any(Number), hash: expect.stringMatching(/^[0-9a-f]{32}$/) } },
        peers: expect.any(Array),
      });
    });
  });
}
