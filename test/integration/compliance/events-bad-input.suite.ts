import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { ManagerOptions, Socket, SocketOptions } from 'socket.io-client';
import {
  call,
  connect,
  disconnected,
  callForError,
  nextEvent,
  sendRaw,
  callForValue,
} from '../../tools/socket-client.ts';
import { MAX_VALUE_BYTES } from '../../../src/model/base/stored-value.ts';
import { maxMessageBytes } from '../../../src/server/socketio/limits.ts';
import type { EventsUnderTest } from './events.suite.ts';
import { isLong } from '../../tools/long.ts';

/** Returns the JSON text of an array that is nested `levels` deep, such as `[[[]]]`. */
const nested = (levels: number): string => '['.repeat(levels) + ']'.repeat(levels);

const CLIENTS: readonly (readonly [name: string, Partial<ManagerOptions & SocketOptions>])[] = [
  ['a default client', {}],
  ['a client with long polling only', { transports: ['polling'] }],
  ['a client with WebSocket only', { transports: ['websocket'] }],
];

/** Checks that a Socket.IO server rejects each kind of bad input with a specific error, and keeps running. */
export function describeBadInput(title: string, open: () => Promise<EventsUnderTest>): void {
  const clients = isLong ? CLIENTS : CLIENTS.slice(0, 1);
  describe.each(clients)(`bad input to the events of ${title}, from %s`, (_name, options) => {
    let server: EventsUnderTest;
    let socket: Socket;

    beforeAll(async () => {
      server = await open();
      socket = await connect(server.url, options);
      await callForValue(socket, 'set', 'before', 'whole');
    });
    afterAll(async () => {
      // The server must still work after all the bad input.
      const newcomer = await connect(server.url, options);
      expect(await callForValue(newcomer, 'entries')).toMatchObject([{ key: 'before', value: 'whole' }]);
      newcomer.disconnect();
      socket.disconnect();
      await server.stop();
    });

    test.each<[event: string, args: unknown[], expected: string]>([
      ['get', [], 'get(key, options?)'],
      ['get', ['a', {}, 'more'], 'got 3 arguments'],
      ['get', ['a', 'no function'], 'got a string instead of an options object'],
      ['get', ['a', null], 'got null instead of an options object'],
      ['get', ['a', []], 'got an array instead of an options object'],
      ['get', [1], 'a key must be a string, not a number'],
      ['get', [null], 'not null'],
      ['get', [{ toString: 1 }], 'not an object'],
      ['get', ['a', { bucket: 1 }], 'option "bucket" must be a string, not 1'],
      ['get', ['a', { raw: 'yes' }], 'option "raw" must be true or false, not a string'],
      ['set', ['a'], 'set(key, value, options?)'],
      ['set', ['a', 1, 2], 'got a number instead of an options object'],
      ['set', ['a', 1, { raw: true }], 'a raw value must be a string of JSON text, not a number'],
      ['set', ['a', 1, { ttl: 5 }], 'unknown option "ttl"'],
      ['set', ['a', 1, JSON.parse('{"__proto__":{"raw":true}}')], 'unknown option "__proto__"'],
      ['delete', [], 'delete(key, options?)'],
      ['delete', ['a', { raw: true }], 'unknown option "raw"'],
      ['setMany', [], 'setMany([[key, value], ...], options?)'],
      ['setMany', [{ a: 1 }], 'not an object'],
      ['setMany', [[['a', 1], ['b']]], 'pair 1 must be [key, value], not an array of length 1'],
      ['setMany', [['ab']], 'pair 0 must be [key, value], not a string'],
      ['setMany', [[['a', 1, 2]]], 'pair 0 must be [key, value], not an array of length 3'],
      ['keys', ['prefix'], 'keys(options?)'],
      ['keys', [{ limit: 0 }], 'option "limit" must be an integer from 1 to 10000, not 0'],
      ['keys', [{ limit: 10_001 }], 'an integer from 1 to 10000'],
      ['entries', [{ limit: 1.5 }], 'option "limit" must be an integer from 1 to 10000, not 1.5'],
      ['entries', [{ limit: '10' }], 'option "limit" must be an integer from 1 to 10000, not a string'],
      ['keys', [{ prefix: 1 }], 'option "prefix"'],
      ['keys', [{ after: null }], 'option "after" must be a string, not null'],
      ['watch', ['a'], 'watch(options?)'],
      ['watch', [{ prefix: [] }], 'option "prefix" must be a string, not an array'],
      ['get', ['a', { siblings: 1 }], 'option "siblings" must be true or false, not 1'],
      ['set', ['a', 1, { context: 1 }], 'option "context" must be a string, not 1'],
      ['set', ['a', 1, { context: 'not a context' }], 'invalid causal context'],
      ['delete', ['a', { context: '' }], 'invalid causal context'],
      ['incr', [], 'incr(key, by?, options?)'],
      ['incr', ['a', 1, {}, 2], 'got 4 arguments'],
      ['incr', ['a', 1, 2], 'got a number instead of an options object'],
      ['incr', ['a', {}, 1], 'got 3 arguments'],
      ['incr', ['a', 1.5], 'argument by must be an integer, not 1.5'],
      ['incr', ['a', '1'], 'not a string'],
      ['decr', ['a', null], 'not null'],
      ['decr', ['a', 2 ** 53], 'not 9007199254740992'],
      ['sadd', ['a'], 'sadd(key, member or [members], options?)'],
      ['sadd', ['a', 1], 'a set member must be a string, not a number'],
      ['sadd', ['a', ['x', null]], 'not null'],
      ['sadd', ['a', {}], 'a list of members, not an object'],
      ['smembers', ['a', { limit: 0 }], 'option "limit" must be an integer from 1 to 10000, not 0'],
      ['smembers', ['a', { prefix: 'b' }], 'unknown option "prefix"'],
      ['buckets', [1], 'buckets(options?)'],
      ['explain', [], 'explain(key, options?)'],
      ['checkSync', [{ prefix: 'a' }], 'unknown option "prefix"'],
      ['verify', ['http://127.0.0.1:1'], 'verify(options?)'],
      ['verify', [{ peer: 3001 }], 'option "peer" must be a string, not 3001'],
      ['verify', [{ prefix: 'a' }], 'valid options: peer, bucket'],
      ['removePeer', ['x', { evict: 'yes' }], 'option "evict" must be true or false, not a string'],
      ['unwatch', [], 'unwatch(id, options?)'],
      ['unwatch', [1], 'argument id must be a string, not 1'],
      ['addPeer', [], 'addPeer(url, options?)'],
      ['addPeer', [{}], 'not an object'],
      ['removePeer', [], 'removePeer(peer, options?)'],
      ['getPeers', [1], 'getPeers(options?)'],
      ['getPeers', [{ bucket: 'default' }], 'takes no options'],
    ])('rejects %s %j with ARGUMENT_INVALID', async (event, args, expected) => {
      const { code, message, hint } = await callForError(socket, event, ...args);
      expect(code).toBe('ARGUMENT_INVALID');
      expect(`${message} ${hint ?? ''}`).toContain(expected);
    });

    test.each<[event: string, items: string, args: unknown[]]>([
      ['setMany', '[key, value] pairs', [Array.from({ length: 25_001 }, (_, i) => [`k${i}`, 1])]],
      ['srem', 'members', ['a', Array.from({ length: 25_001 }, String)]],
    ])('rejects %s with 25,001 %s', async (event, items, args) => {
      expect(await callForError(socket, event, ...args)).toMatchObject({
        code: 'TOO_LARGE',
        message: `at most 25000 ${items} are allowed in one call, not 25001`,
      });
    });

    test('suggests the closest name for a misspelled option or event', async () => {
      expect(await callForError(socket, 'keys', { perfix: 'a' })).toMatchObject({
        hint: expect.stringContaining('did you mean prefix?'),
      });
      expect(await callForError(socket, 'gett', 'a')).toMatchObject({
        code: 'ARGUMENT_INVALID',
        hint: expect.stringContaining('did you mean get?'),
      });
      const { hint } = await callForError(socket, 'completely different');
      expect(hint).not.toContain('did you mean');
      expect(hint).toContain('the events are get, set, delete');
    });

    test.each(['__proto__', 'constructor', 'toString', 'error', 'connection', '', 'x'.repeat(100_000)])(
      'rejects the event %.20s with ARGUMENT_INVALID',
      async (event) => {
        const { code, message } = await callForError(socket, event, 1);
        expect(code).toBe('ARGUMENT_INVALID');
        expect(message).toContain('unknown event');
        expect(message.length).toBeLessThan(200);
      },
    );

    test.each<[cause: string, key: string]>([
      ['must not be empty', ''],
      ['unpaired surrogate', '\ud800'],
      ['unpaired surrogate', 'a\udc00b'],
      ['8193 bytes', 'k'.repeat(8193)],
      ['8194 bytes', 'é'.repeat(4097)],
    ])('reports "%s" for a bad key in every event that takes a key', async (cause, key) => {
      const error = { code: 'KEY_INVALID', message: expect.stringContaining(cause) };
      expect(await callForError(socket, 'get', key)).toMatchObject(error);
      expect(await callForError(socket, 'set', key, 1)).toMatchObject(error);
      expect(await callForError(socket, 'delete', key)).toMatchObject(error);
      expect(await callForError(socket, 'incr', key)).toMatchObject(error);
      expect(await callForError(socket, 'sadd', key, 'm')).toMatchObject(error);
      expect(await callForError(socket, 'smembers', key)).toMatchObject(error);
      expect(await callForError(socket, 'explain', key)).toMatchObject(error);
      const pairs = [
        ['fine', 1],
        [key, 1],
      ];
      expect(await callForError(socket, 'setMany', pairs)).toMatchObject(error);
      if (key !== '') {
        expect(await callForError(socket, 'keys', { prefix: key })).toMatchObject(error);
        expect(await callForError(socket, 'entries', { after: key })).toMatchObject(error);
        expect(await callForError(socket, 'watch', { prefix: key })).toMatchObject(error);
      }
    });

    test('reports the length and the limit for a key that is too long', async () => {
      const error = await callForError(socket, 'get', 'k'.repeat(9000));
      expect(error.message).toMatch(/9000.*8192/);
    });

    test('rejects an unknown bucket', async () => {
      for (const bucket of ['nowhere', '__proto__', 'constructor', '']) {
        const calls = [
          ['get', 'a', { bucket }],
          ['set', 'a', 1, { bucket }],
          ['delete', 'a', { bucket }],
          ['setMany', [['a', 1]], { bucket }],
          ['setMany', [], { bucket }],
          ['incr', 'a', { bucket }],
          ['sadd', 'a', 'm', { bucket }],
          ['srem', 'a', [], { bucket }],
          ['smembers', 'a', { bucket }],
          ['explain', 'a', { bucket }],
          ['get', 'a', { bucket, siblings: true }],
          ['keys', { bucket }],
          ['entries', { bucket }],
          ['watch', { bucket }],
        ] as const;
        for (const [event, ...args] of calls) {
          expect(await callForError(socket, event, ...args)).toMatchObject({ code: 'BUCKET_UNKNOWN' });
        }
      }
    });

    test.each<[event: string, args: unknown[]]>([
      ['incr', ['a']],
      ['decr', ['a', 5]],
      ['sadd', ['a', 'm']],
      ['srem', ['a', ['m']]],
      ['smembers', ['a']],
      ['get', ['a', { siblings: true }]],
    ])('rejects %s %j with UNSUPPORTED_BY_POLICY in an lww bucket', async (event, args) => {
      expect(await callForError(socket, event, ...args)).toMatchObject({ code: 'UNSUPPORTED_BY_POLICY' });
    });

    test('rejects values that are too large', async () => {
      const large = 'x'.repeat(2 ** 23);
      const { code, message } = await callForError(socket, 'set', 'large', large);
      expect(code).toBe('TOO_LARGE');
      expect(message).toMatch(/8388610.*8388608/);
      expect(await callForError(socket, 'set', 'large', `"${large}"`, { raw: true })).toMatchObject({
        code,
      });
      const pairs = [
        ['fine', 1],
        ['large', large],
      ];
      expect(await callForError(socket, 'setMany', pairs)).toMatchObject({ code });
    });

    test('rejects raw values that are not valid JSON', async () => {
      const invalidTexts = [
        '',
        ' ',
        'undefined',
        '{a:1}',
        '[1,]',
        '"\n"',
        '01',
        '1 2',
        '"\ud800"',
        '\ufeff1',
        nested(5000),
      ];
      for (const text of invalidTexts) {
        expect(await callForError(socket, 'set', 'raw', text, { raw: true })).toMatchObject({
          code: 'VALUE_INVALID',
        });
      }
    });

    const depths = isLong ? [5000, 1_000_000] : [5000];
    test.each(depths)('rejects %d levels of nesting in any argument', async (levels) => {
      const deep = nested(levels);
      const expectFailure = async (event: string, args: string, code: string): Promise<void> => {
        const failure = nextEvent(socket, 'failed');
        // A Socket.IO packet starts with its type, and 2 is an event.
        sendRaw(socket, `2["${event}",${args}]`);
        expect(await failure).toEqual({ event, error: expect.objectContaining({ code }) });
      };
      await expectFailure('set', `"deep",${deep}`, 'VALUE_INVALID');
      await expectFailure('set', `"deep",{"a":[${deep}]}`, 'VALUE_INVALID');
      await expectFailure('setMany', `[["deep",${deep}]]`, 'VALUE_INVALID');
      await expectFailure('set', `${deep},1`, 'ARGUMENT_INVALID');
      await expectFailure('set', `"deep",1,{"raw":${deep}}`, 'ARGUMENT_INVALID');
      await expectFailure('set', `"deep",1,{"deep":${deep}}`, 'ARGUMENT_INVALID');
      await expectFailure('get', `"deep",${deep}`, 'ARGUMENT_INVALID');
    });

    test.each([1, 12, 1000])('rejects %d binary attachments inside an argument', async (count) => {
      const binary = Array.from({ length: count }, () => Buffer.from('bytes'));
      expect(await callForError(socket, 'set', 'binary', binary)).toMatchObject({
        code: 'VALUE_INVALID',
        message: expect.stringContaining(`${count} binary attachment`),
      });
      expect(await callForError(socket, 'setMany', [['binary', { binary }]])).toMatchObject({
        code: 'VALUE_INVALID',
      });
      expect(await callForError(socket, 'set', 'binary', 1, { binary })).toMatchObject({
        code: 'VALUE_INVALID',
      });
      expect(await callForError(socket, 'get', 'binary', { binary })).toMatchObject({
        code: 'ARGUMENT_INVALID',
      });
      expect(await callForError(socket, 'get', binary)).toMatchObject({ code: 'ARGUMENT_INVALID' });
      expect(await callForError(socket, 'nothing', binary)).toMatchObject({ code: 'ARGUMENT_INVALID' });
    });

    test('rejects deep nesting next to an attachment', async () => {
      const failure = nextEvent(socket, 'failed');
      // `51-` starts a binary event with one attachment.
      sendRaw(socket, `51-["set","binary",[{"_placeholder":true,"num":7},${nested(50_000)}]]`);
      sendRaw(socket, Buffer.from('bytes'));
      expect(await failure).toMatchObject({ event: 'set', error: { code: 'VALUE_INVALID' } });
    });

    test('emits `failed` for a bad event that has no ack callback, or a numeric name', async () => {
      const failure = nextEvent(socket, 'failed');
      socket.emit('set', 'a');
      expect(await failure).toEqual({
        event: 'set',
        error: { code: 'ARGUMENT_INVALID', message: expect.stringContaining('set(key, value, options?)') },
      });
      const numbered = nextEvent(socket, 'failed');
      sendRaw(socket, '2[5]');
      expect(await numbered).toMatchObject({ event: '5', error: { code: 'ARGUMENT_INVALID' } });
    });

    test.each([
      ['a huge ack id', `2${'9'.repeat(400)}["get","a"]`],
      ['an event without a payload', '2'],
      ['a payload that is not an array', '2{"a":1}'],
      ['invalid JSON', '2["set",'],
      ['a nested array as the event name', `2[${nested(5000)}]`],
      ['a reserved name', '2["disconnect"]'],
      ['an unknown type', '9["get"]'],
      ['a missing attachment count', '5-["set","a",1]'],
      ['an attachment count of zero', '50-["set","a",1]'],
      ['a huge attachment count', `5${'9'.repeat(30)}-["set","a",1]`],
      ['text instead of an attachment', '51-["set","a",1]'],
      ['an unannounced attachment', Buffer.from('bytes')],
      ['a second connect', '0'],
      ['an unsolicited ack', '31[1]'],
      [
        'a message larger than the buffer',
        `2["set","a","${'x'.repeat(maxMessageBytes({ valueBytes: MAX_VALUE_BYTES }))}"]`,
      ],
    ])('%s affects only its own connection', async (_what, packet) => {
      const attacker = await connect(server.url, options);
      const gone = disconnected(attacker);
      sendRaw(attacker, packet);
      // The server may simply ignore the bad packet. Follow it with a packet that always closes the
      // connection, so that the test can wait for the disconnect.
      sendRaw(attacker, '9');
      await gone;
      expect(await call(socket, 'get', 'before')).toMatchObject({ value: 'whole' });
    });
  });
}
