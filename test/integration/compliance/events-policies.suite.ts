import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import type { ConfigInput } from '../../../src/index.ts';
import { MANY_MEMBERS, MEMBERS_OF_EACH_BLOCK } from '../../tools/removed-members.ts';
import { call, collect, connect, callForError, callForValue } from '../../tools/socket-client.ts';
import type { EventsUnderTest } from './events.suite.ts';

/** One bucket of each policy. */
const BUCKETS = {
  default: { policy: 'lww' },
  orders: { policy: 'fww' },
  carts: { policy: 'siblings' },
  visits: { policy: 'counter' },
  tags: { policy: 'set' },
} as const;

const UNSUPPORTED = { code: 'UNSUPPORTED_BY_POLICY' };
const unsupported = (hint: string) => ({ ...UNSUPPORTED, hint: expect.stringContaining(hint) });

type Open = (config: Partial<ConfigInput>) => Promise<EventsUnderTest>;

/** Checks the behaviour of the Socket.IO events for each bucket policy. */
export function describePolicies(title: string, open: Open): void {
  describe(`policies of ${title}`, () => {
    let server: EventsUnderTest;
    let socket: Socket;

    beforeAll(async () => {
      server = await open({ buckets: BUCKETS, limits: { siblings: 4 } });
      socket = await connect(server.url);
    });
    afterAll(async () => {
      socket.disconnect();
      await server.stop();
    });

    const request = (event: string, ...args: unknown[]) => call(socket, event, ...args);
    const value = (event: string, ...args: unknown[]) => callForValue(socket, event, ...args);
    const error = (event: string, ...args: unknown[]) => callForError(socket, event, ...args);
    const writtenAt = expect.any(Number);
    const written = {
      version: expect.stringMatching(/^[\w-]{21}\.\d+$/),
      timestamp: expect.stringMatching(/^[0-9a-f]{16}$/),
    };

    /** Runs `act`, and returns the first `count` changes of the bucket. */
    async function collectChanges(
      bucket: string,
      count: number,
      act: () => Promise<unknown>,
    ): Promise<unknown[]> {
      const { id } = (await value('watch', { bucket })) as { id: string };
      const changes = collect(socket, 'change', count);
      await act();
      const seen = (await changes) as Record<string, unknown>[];
      await value('unwatch', id);
      return seen.map((change) => {
        expect(change).toMatchObject({ id, bucket, ...written });
        const commonFields = ['id', 'bucket', 'version', 'timestamp'];
        const specificFields = Object.entries(change).filter(([name]) => !commonFields.includes(name));
        return Object.fromEntries(specificFields);
      });
    }

    test('the `buckets` event lists each bucket with its policy and key count', async () => {
      await value('set', 'one', 1);
      const expected = Object.entries(BUCKETS).map(([name, bucket]) => [
        name,
        { ...bucket, keys: expect.any(Number) },
      ]);
      expect(await value('buckets')).toEqual(Object.fromEntries(expected));
      expect(await value('buckets', {})).toMatchObject({ default: { keys: 1 } });
    });

    describe('fww', () => {
      const bucket = 'orders';

      test('the first write wins', async () => {
        expect(await value('set', 'n1', { paid: true }, { bucket })).toEqual(written);
        const exists = await error('set', 'n1', { paid: false }, { bucket });
        expect(exists).toMatchObject({ code: 'EXISTS', hint: expect.any(String) });
        expect(await error('delete', 'n1', { bucket })).toMatchObject(UNSUPPORTED);
        expect(await value('get', 'n1', { bucket })).toEqual({ paid: true });
      });

      test('setMany writes nothing when one of its keys exists', async () => {
        await value('set', 'n2', 1, { bucket });
        const rows = [
          ['n3', 1],
          ['n2', 2],
        ];
        expect(await error('setMany', rows, { bucket })).toMatchObject({ code: 'EXISTS' });
        expect(await request('get', 'n3', { bucket })).toMatchObject({ found: false });
      });
    });

    describe('siblings', () => {
      const bucket = 'carts';
      const read = (key: string, options = {}) => request('get', key, { bucket, siblings: true, ...options });
      const readContext = async (key: string): Promise<unknown> => (await read(key)).context;

      test('a write with a context replaces the values that it has seen, and keeps the others as siblings', async () => {
        expect(await read('c1')).toEqual({ ok: true, value: [], context: null, found: false });
        await value('set', 'c1', 'milk', { bucket });
        const context = await readContext('c1');
        expect(context).toEqual(expect.stringMatching(/^[\w-]+$/));
        await value('set', 'c1', 'bread', { bucket, context });
        await value('set', 'c1', 'eggs', { bucket, context });
        expect(await read('c1')).toMatchObject({ value: ['bread', 'eggs'], found: true });
        expect(await value('get', 'c1', { bucket })).toBe('eggs');
        const contextOfBoth = await readContext('c1');
        await value('set', 'c1', ['bread', 'eggs'], { bucket, context: contextOfBoth });
        expect(await read('c1', { raw: true })).toMatchObject({ value: ['["bread","eggs"]'] });
      });

      test('refuses a reply with bytes and deep nesting, which a Socket.IO client cannot decode', async () => {
        await value('set', 'deep', 0, { bucket });
        const context = await readContext('deep');
        const deepJson = `${'['.repeat(98)}1${']'.repeat(98)}`;
        await value('set', 'deep', JSON.parse(deepJson), { bucket, context });
        expect(await read('deep')).toMatchObject({ ok: true });
        await value('set', 'deep', Buffer.from('bytes'), { bucket, context });
        expect(await read('deep')).toMatchObject({ error: { code: 'TOO_LARGE' } });
        await value('delete', 'deep', { bucket });
      });

      test('a write without a context replaces all values that the peer has for the key', async () => {
        await value('set', 'c2', 1, { bucket });
        const context = await readContext('c2');
        await value('set', 'c2', 2, { bucket, context });
        await value('set', 'c2', 3, { bucket, context });
        await value('set', 'c2', 4, { bucket });
        expect(await read('c2')).toMatchObject({ value: [4] });
      });

      test('a delete with a context keeps later writes', async () => {
        await value('set', 'c3', 1, { bucket });
        const context = await readContext('c3');
        await value('set', 'c3', 2, { bucket, context });
        expect(await value('delete', 'c3', { bucket, context })).toEqual({ found: true });
        expect(await read('c3')).toMatchObject({ value: [2] });
        expect(await value('delete', 'c3', { bucket })).toMatchObject({ found: true, ...written });
        expect(await request('get', 'c3', { bucket })).toMatchObject({ found: false });
      });

      test('watches report the newest value and the number of siblings', async () => {
        await value('set', 'c4', 1, { bucket });
        const context = await readContext('c4');
        const changes = await collectChanges(bucket, 3, async () => {
          await value('set', 'c4', 2, { bucket, context });
          await value('set', 'c4', 3, { bucket, context });
          await value('delete', 'c4', { bucket });
        });
        expect(changes).toEqual([
          { key: 'c4', value: 2, writtenAt },
          { key: 'c4', value: 3, siblings: 2, writtenAt },
          { key: 'c4', deleted: true },
        ]);
      });

      test('rejects writes above the sibling limit, even if they are concurrent', async () => {
        await value('set', 'c5', 0, { bucket });
        const context = await readContext('c5');
        const acks = await Promise.all(
          Array.from({ length: 10 }, (_, i) => request('set', 'c5', i, { bucket, context })),
        );
        const codes = acks.filter((ack) => !ack.ok).map((ack) => ack.error?.code);
        expect(new Set(codes)).toEqual(new Set(['LIMIT_REACHED']));
        const acceptedCount = acks.length - codes.length;
        expect((await read('c5')).value).toHaveLength(acceptedCount);
        expect(acceptedCount).toBeLessThanOrEqual(4);
        const contextOfAll = await readContext('c5');
        await value('set', 'c5', 'resolved', { bucket, context: contextOfAll });
        expect(await read('c5')).toMatchObject({ value: ['resolved'] });
      });

      test('rejects a truncated or modified context, and a context in a bucket without siblings', async () => {
        await value('set', 'c6', 0, { bucket });
        const context = String(await readContext('c6'));
        const wrong = [context.slice(1), context.slice(0, -1), `${context}A`, '', 'A'.repeat(100_000), '$%&'];
        for (const text of wrong) {
          const options = { bucket, context: text };
          expect(await error('set', 'c6', 1, options)).toMatchObject({ code: 'ARGUMENT_INVALID' });
          expect(await error('delete', 'c6', options)).toMatchObject({ code: 'ARGUMENT_INVALID' });
        }
        expect(await error('set', 'c6', 1, { context })).toMatchObject(unsupported('"siblings"'));
        expect(await error('get', 'c6', { siblings: true })).toMatchObject(unsupported('"siblings"'));
      });
    });

    describe('counter', () => {
      const bucket = 'visits';

      test('incr and decr return the new value', async () => {
        expect(await value('incr', 'page', { bucket })).toEqual({ value: 1, ...written });
        expect(await value('incr', 'page', 41, { bucket })).toEqual({ value: 42, ...written });
        expect(await value('decr', 'page', { bucket })).toMatchObject({ value: 41 });
        expect(await value('decr', 'page', 50, { bucket })).toMatchObject({ value: -9 });
        expect(await request('get', 'page', { bucket })).toEqual({ ok: true, value: -9, found: true });
        expect(await value('entries', { bucket, prefix: 'pa' })).toEqual([
          { key: 'page', value: -9, by: expect.any(String), writtenAt, ...written },
        ]);
        expect(await value('keys', { bucket })).toEqual(['page']);
      });

      test('counts hundreds of concurrent increments', async () => {
        await Promise.all(Array.from({ length: 300 }, () => value('incr', 'many', 2, { bucket })));
        expect(await value('get', 'many', { bucket })).toBe(600);
      });

      test('a delete resets the counter, and watches report each new value', async () => {
        const changes = await collectChanges(bucket, 4, async () => {
          await value('incr', 'reset', 5, { bucket });
          await value('incr', 'reset', 2, { bucket });
          expect(await value('delete', 'reset', { bucket })).toMatchObject({ found: true });
          await value('incr', 'reset', { bucket });
        });
        expect(changes).toEqual([
          { key: 'reset', value: 5, writtenAt },
          { key: 'reset', value: 7, writtenAt },
          { key: 'reset', deleted: true },
          { key: 'reset', value: 1, writtenAt },
        ]);
      });

      test('rejects `set` on a counter, an overflow of the safe integer range, and `incr` in other buckets', async () => {
        expect(await error('set', 'page', 5, { bucket })).toMatchObject(unsupported('incr'));
        await value('incr', 'edge', Number.MAX_SAFE_INTEGER, { bucket });
        expect(await error('incr', 'edge', { bucket })).toMatchObject({ code: 'VALUE_INVALID' });
        expect(await value('get', 'edge', { bucket })).toBe(Number.MAX_SAFE_INTEGER);
        for (const otherBucket of ['default', 'orders', 'carts', 'tags']) {
          expect(await error('incr', 'page', { bucket: otherBucket })).toMatchObject(
            unsupported('"counter"'),
          );
        }
      });
    });

    describe('set', () => {
      const bucket = 'tags';

      test('sadd, srem and smembers add, remove and list members', async () => {
        expect(await value('smembers', 's1', { bucket })).toEqual([]);
        expect(await request('get', 's1', { bucket })).toMatchObject({ found: false });
        expect(await value('sadd', 's1', 'b', { bucket })).toEqual({ added: 1 });
        expect(await value('sadd', 's1', ['é', 'a', 'b', ''], { bucket })).toEqual({ added: 3 });
        expect(await request('smembers', 's1', { bucket })).toEqual({ ok: true, value: ['', 'a', 'b', 'é'] });
        expect(await value('srem', 's1', ['b', 'none'], { bucket })).toEqual({ removed: 1 });
        expect(await value('srem', 's1', '', { bucket })).toEqual({ removed: 1 });
        expect(await value('smembers', 's1', { bucket })).toEqual(['a', 'é']);
        expect(await request('get', 's1', { bucket })).toEqual({ ok: true, value: ['a', 'é'], found: true });
        expect(await value('sadd', 's1', [], { bucket })).toEqual({ added: 0 });
      });

      test('smembers returns pages', async () => {
        const setMembers = Array.from({ length: 1500 }, (_, i) => String(i).padStart(4, '0'));
        await value('sadd', 's2', setMembers.slice(0, 1000), { bucket });
        await value('sadd', 's2', setMembers.slice(1000), { bucket });
        const first = await request('smembers', 's2', { bucket });
        expect(first).toEqual({ ok: true, value: setMembers.slice(0, 1000), more: true, after: '0999' });
        const rest = await request('smembers', 's2', { bucket, after: '0999', limit: 10_000 });
        expect(rest).toEqual({ ok: true, value: setMembers.slice(1000) });
        expect(await value('get', 's2', { bucket })).toEqual(setMembers);
        expect(await value('delete', 's2', { bucket })).toEqual({ found: true, ...written });
        expect(await value('smembers', 's2', { bucket })).toEqual([]);
        expect(await value('delete', 's2', { bucket })).toEqual({ found: false });
      });

      test('a page with many removed members ends early, possibly empty, and returns where to resume', async () => {
        await value('sadd', 'r', MANY_MEMBERS, { bucket });
        expect(await value('delete', 'r', { bucket })).toMatchObject({ found: true });
        await value('sadd', 'r', 'z', { bucket });
        const first = await request('smembers', 'r', { bucket });
        expect(first).toEqual({ ok: true, value: [], more: true, after: expect.stringMatching(/^\d{5}$/) });
        const rest = await request('smembers', 'r', { bucket, after: first.after });
        expect(rest).toEqual({ ok: true, value: ['z'] });
        for (const event of ['keys', 'entries']) {
          await value('sadd', 'r', MEMBERS_OF_EACH_BLOCK, { bucket });
          await value('srem', 'r', MEMBERS_OF_EACH_BLOCK, { bucket });
          const page = await request(event, { bucket, prefix: 'r' });
          // U+0000 separates the key of a set from its member.
          expect(page).toEqual({ ok: true, value: [], more: true, after: `r\u0000${String(first.after)}` });
          const { after } = page;
          const expected = event === 'keys' ? 'r' : { key: 'r', value: ['z'] };
          expect(await value(event, { bucket, prefix: 'r', after })).toMatchObject([expected]);
        }
        // Unlike the paged events, `get` returns the whole set in one response, however long the scan takes.
        expect(await value('get', 'r', { bucket })).toEqual(['z']);
      });

      test('the `keys` and `entries` events list each set once, even across pages', async () => {
        for (const key of ['k/a', 'k/a\u0001', 'k/ab', 'k/b']) {
          await value('sadd', key, ['x', 'y'], { bucket });
        }
        await value('sadd', 'k/gone', 'x', { bucket });
        await value('srem', 'k/gone', 'x', { bucket });
        const keys = ['k/a', 'k/a\u0001', 'k/ab', 'k/b'];
        expect(await request('keys', { bucket, prefix: 'k/' })).toEqual({ ok: true, value: keys });
        expect(await request('keys', { bucket, prefix: 'k/', limit: 2 })).toEqual({
          ok: true,
          value: keys.slice(0, 2),
          more: true,
          after: keys[1],
        });
        const rows = keys.map((key) => ({
          key,
          value: ['x', 'y'],
          by: expect.any(String),
          writtenAt,
          ...written,
        }));
        expect(await value('entries', { bucket, prefix: 'k/' })).toEqual(rows);
        for (const [i, after] of keys.entries()) {
          expect(await value('entries', { bucket, prefix: 'k/', after })).toEqual(rows.slice(i + 1));
          expect(await value('keys', { bucket, prefix: 'k/', after })).toEqual(keys.slice(i + 1));
        }
        expect(await value('keys', { bucket, prefix: 'k/a\u0000' })).toEqual([]);
        // If `after` points to a member of a set, the set is listed only if it has more members after that
        // one.
        expect(await value('keys', { bucket, prefix: 'k/', after: 'k/a\u0000x' })).toEqual(keys);
        expect(await value('keys', { bucket, prefix: 'k/', after: 'k/a\u0000y' })).toEqual(keys.slice(1));
      });

      test('watches report each added or removed member', async () => {
        const changes = await collectChanges(bucket, 3, async () => {
          await value('sadd', 'w', ['x', 'y'], { bucket });
          await value('srem', 'w', 'x', { bucket });
        });
        expect(changes).toEqual([
          { key: 'w', member: 'x', added: true, writtenAt },
          { key: 'w', member: 'y', added: true, writtenAt },
          { key: 'w', member: 'x', added: false },
        ]);
      });

      test('rejects plain values, U+0000 in keys, an oversized key plus member, and set operations in other buckets', async () => {
        const plainWrites = [
          { key: 's', stored: 1 },
          { key: 's', stored: true },
          { key: 's\u0000m', stored: true },
        ];
        for (const { key, stored } of plainWrites) {
          expect(await error('set', key, stored, { bucket })).toMatchObject(UNSUPPORTED);
          expect(await error('setMany', [[key, stored]], { bucket })).toMatchObject(UNSUPPORTED);
        }
        expect(await error('sadd', 's\u0000m', 'x', { bucket })).toMatchObject({ code: 'KEY_INVALID' });
        expect(await request('get', 's1\u0000a', { bucket })).toMatchObject({ found: false });
        expect(await value('smembers', 's1\u0000a', { bucket })).toEqual([]);
        expect(await value('delete', 's1\u0000a', { bucket })).toEqual({ found: false });
        expect(await value('sadd', 's\u0001', 'a\u0000b', { bucket })).toEqual({ added: 1 });
        expect(await value('smembers', 's\u0001', { bucket })).toEqual(['a\u0000b']);
        expect(await error('sadd', 'k'.repeat(8170), 'm'.repeat(30), { bucket })).toMatchObject({
          code: 'KEY_INVALID',
        });
        expect(await error('sadd', 's', ['fine', '\ud800'], { bucket })).toMatchObject({
          code: 'KEY_INVALID',
        });
        expect(await value('smembers', 's', { bucket })).toEqual([]);
        for (const otherBucket of ['default', 'orders', 'carts', 'visits']) {
          for (const event of ['sadd', 'srem']) {
            expect(await error(event, 'k', 'm', { bucket: otherBucket })).toMatchObject(unsupported('"set"'));
          }
          expect(await error('smembers', 'k', { bucket: otherBucket })).toMatchObject(UNSUPPORTED);
        }
      });
    });

    describe('explain', () => {
      const explain = async (key: string, options = {}): Promise<Record<string, unknown>> =>
        (await value('explain', key, options)) as Record<string, unknown>;
      const self = { id: expect.stringMatching(/^[\w-]{21}$/), name: expect.any(String) };
      const localWrite = {
        ...written,
        time: expect.any(Number),
        writerId: expect.stringMatching(/^[\w-]{21}$/),
        peer: self,
        received: { at: expect.any(Number), via: 'written' },
      };

      test('returns the writer of the current value, and the replaced writes, newest first', async () => {
        for (let i = 0; i < 8; i++) await value('set', 'why', { i });
        expect(await explain('why')).toEqual({
          bucket: 'default',
          key: 'why',
          policy: 'lww',
          writes: [{ value: { i: 7 }, ...localWrite }],
          replaced: [6, 5, 4, 3, 2].map((i) => ({
            preview: `{"i":${i}}`,
            bytes: 7,
            replacedAt: expect.any(Number),
            ...localWrite,
          })),
          more: false,
        });
        await value('delete', 'why');
        expect(await explain('why')).toMatchObject({ writes: [{ deleted: true }] });
        expect(await explain('never')).toMatchObject({ writes: [], replaced: [] });
      });

      test('truncates the preview of a large value at a character boundary', async () => {
        await value('set', 'large', 'é'.repeat(1000));
        await value('set', 'large', 1);
        const { replaced } = (await explain('large')) as { replaced: { preview: string; bytes: number }[] };
        expect(replaced[0]).toMatchObject({ preview: `"${'é'.repeat(99)}`, bytes: 2002 });
      });

      test('decodes values according to the policy', async () => {
        await value('incr', 'c', 5, { bucket: 'visits' });
        await value('incr', 'c', 2, { bucket: 'visits' });
        expect(await explain('c', { bucket: 'visits' })).toMatchObject({
          policy: 'counter',
          writes: [{ value: 7 }],
          replaced: [{ preview: '5' }],
        });
        await value('sadd', 't', ['x', 'y'], { bucket: 'tags' });
        await value('srem', 't', 'x', { bucket: 'tags' });
        expect(await explain('t', { bucket: 'tags', raw: true })).toMatchObject({
          writes: [
            { member: 'x', deleted: true },
            { member: 'y', value: 'true' },
          ],
          replaced: [{ member: 'x', preview: '' }],
        });
      });
    });

    test('checkSync returns whether all peers are in sync', async () => {
      expect(await value('checkSync')).toEqual({ inSync: true });
    });

    test('verify compares nothing on a peer without links, and rejects unknown peers and buckets', async () => {
      expect(await value('verify')).toEqual([]);
      expect(await value('verify', { bucket: 'tags' })).toEqual([]);
      expect(await error('verify', { bucket: 'nowhere' })).toMatchObject({ code: 'BUCKET_UNKNOWN' });
      expect(await error('verify', { peer: 'localhost:9' })).toMatchObject({ code: 'NOT_FOUND' });
      expect(await error('verify', { peer: 'no url' })).toMatchObject({ code: 'ARGUMENT_INVALID' });
    });

    test('the `status` event reports the policy, the tombstones and the peers that block their collection', async () => {
      const { buckets } = (await value('status')) as { buckets: Record<string, unknown> };
      expect(buckets['tags']).toMatchObject({ policy: 'set', tombstones: expect.any(Number) });
      expect(buckets['orders']).toMatchObject({ policy: 'fww', tombstones: 0, gcBlockedBy: [] });
    });

    test('removePeer with evict returns NOT_FOUND for a known address that never connected', async () => {
      await value('addPeer', 'http://127.0.0.1:9');
      for (const url of ['http://127.0.0.1:9', 'http://127.0.0.1:11']) {
        expect(await error('removePeer', url, { evict: true })).toMatchObject({
          code: 'NOT_FOUND',
          message: `no peer has ever connected as '${url}'`,
        });
      }
      expect(await value('removePeer', 'http://127.0.0.1:9')).toBeNull();
      expect(await error('removePeer', 'no url', { evict: true })).toMatchObject({
        code: 'ARGUMENT_INVALID',
      });
    });
  });
}
