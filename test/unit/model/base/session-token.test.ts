import { describe, expect, jest, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { fromAscending, has } from '../../../../src/model/base/intervals.ts';
import {
  addRows,
  formatSession,
  hashText,
  toToken,
  parseSession,
  type Session,
  type SessionRow,
} from '../../../../src/model/base/session-token.ts';
import { BUCKET_ID, MAX_SHARDS, toStoredName } from '../../../../src/model/placement/stored-names.ts';
import { findShard } from '../../../../src/model/base/find-shard.ts';
import { SessionState } from '../../../../src/model/base/sessions/session-state.ts';
import fc from '../../../tools/properties.ts';
import { selectRows } from '../../../../src/client/sessions/select-rows.ts';
import type { OperationName } from '../../../../src/contract/operations/operation-map.ts';

const EMPTY: Session = { cluster: hashText('rumeur'), hasDroppedWrites: false, rows: new Map() };
const NOW = 1_700_000_000_000;
const WRITER = 'a'.repeat(21) as WriterId;
const INVALID = expect.objectContaining({ code: 'SESSION_INVALID' }) as unknown as Error;

const anyWriterId = fc.constantFrom(...['a', '-', '_'].map((letter) => letter.repeat(21) as WriterId));
const anySeq = fc.oneof(fc.integer({ min: 1, max: 8 }), fc.constant(2 ** 53 - 1));
const anyRow: fc.Arbitrary<SessionRow> = fc.record({
  bucket: fc.constantFrom('default', 'a-b_c'),
  shards: fc.constantFrom(undefined, 4),
  writerId: anyWriterId,
  time: fc.constantFrom(NOW, NOW + 1_000),
  isWrite: fc.boolean(),
  seqs: fc.uniqueArray(anySeq, { minLength: 1 }).map((seqs) => fromAscending(seqs.sort((a, b) => a - b))),
});
const anyRows = fc.array(anyRow, { minLength: 1, maxLength: 6 });
const anyToken = anyRows.map((rows) => toToken(addRows(EMPTY, rows)));

const createRow = (bucket: string, more: Partial<SessionRow> = {}): SessionRow => ({
  bucket,
  writerId: WRITER,
  seqs: [1, 9],
  time: NOW,
  isWrite: false,
  ...more,
});

const listBuckets = ({ rows }: Session): string[] => Array.from(rows.values(), ({ bucket }) => bucket);

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

function listShardRows(buckets: number, shards: number, writers: number): SessionRow[] {
  const names = range(buckets).flatMap((i) => range(shards).map((shard) => `b${i}@id.${shard}`));
  const writerIds = range(writers).map((i) => String(i).padEnd(21, 'x') as WriterId);
  return names.flatMap((bucket) => writerIds.map((writerId) => createRow(bucket, { shards, writerId })));
}

describe('a call needs the rows', () => {
  const rows = listShardRows(11, 16, 1);
  const select = (name: OperationName, ...args: unknown[]): string[] =>
    selectRows(rows, { name, args, options: { bucket: 'b1' } }).map(({ bucket }) => bucket);

  test.each<[OperationName, unknown]>([
    ['get', 'key'],
    ['decr', 'key'],
    ['getMany', ['key']],
    ['setMany', [['key', '1']]],
    ['batch', [{ key: 'key' }]],
  ])('of one shard for %s', (name, subject) => {
    expect(select(name, subject)).toEqual([`b1@id.${findShard('key', 16)}`]);
  });

  test('of its whole bucket for a scan', () => {
    expect(select('keys')).toHaveLength(16);
  });
});

describe('a session token', () => {
  test('round-trips, and needs no escaping in a cookie or a URL', async () => {
    await fc.assert(
      fc.property(anyRows, fc.boolean(), (rows, hasDroppedWrites) => {
        const session = addRows({ ...EMPTY, hasDroppedWrites }, rows);
        const token = toToken(session);
        expect(parseSession(token)).toEqual(session);
        expect(encodeURIComponent(token)).toBe(token);
      }),
    );
  });

  test('is rejected if it is truncated or one character differs', async () => {
    await fc.assert(
      fc.property(anyToken, fc.nat(), (token, n) => {
        const at = n % token.length;
        const replacement = token[at] === '1' ? '2' : '1';
        const changed = `${token.slice(0, at)}${replacement}${token.slice(at + 1)}`;
        expect(() => parseSession(token.slice(0, at))).toThrow(INVALID);
        expect(() => parseSession(changed)).toThrow(INVALID);
      }),
    );
  });

  test.each(['.5.1', '.0.1', '.1', '', '.1.zzzzzzzzzzzz', '.1.2.2.3'])(
    'is rejected if it has a correct checksum and the bounds "%s"',
    (bounds) => {
      const text = `3abc!default.${WRITER}${bounds}-1`;
      expect(() => parseSession(`${text}!${hashText(text)}`)).toThrow(INVALID);
    },
  );
});

describe('a token without room for all rows', () => {
  /** Each row is one second newer than the previous one. */
  const createRows = (prefix: string, count: number, more: Partial<SessionRow>): SessionRow[] =>
    range(count).map((i) => createRow(`${prefix}${i}`, { ...more, time: (more.time ?? NOW) + 1_000 * i }));

  test('keeps the writes and the newest reads, and reports nothing', () => {
    const writes = createRows('w', 10, { isWrite: true, time: NOW - 60_000 });
    const onDrop = jest.fn();
    const token = toToken(addRows(EMPTY, [...writes, ...createRows('r', 200, {})]), onDrop);
    const kept = listBuckets(parseSession(token));
    expect(token.length).toBeLessThanOrEqual(2000);
    expect(kept).toEqual(expect.arrayContaining(['w0', 'w9', 'r199']));
    expect(kept).not.toContain('r0');
    expect(onDrop).not.toHaveBeenCalled();
  });

  test('drops the oldest writes, and reports that once for its session', () => {
    const writes = createRows('w', 200, { isWrite: true });
    const onDrop = jest.fn();
    const first = parseSession(toToken(addRows(EMPTY, writes), onDrop));
    toToken(addRows(first, writes), onDrop);
    expect(listBuckets(first)).toContain('w199');
    expect(listBuckets(first)).not.toContain('w0');
    expect(onDrop).toHaveBeenCalledTimes(1);
  });

  test('does not report writes that have ended', () => {
    const ended = createRows('w', 200, { isWrite: true, time: NOW - 900_000 });
    const onDrop = jest.fn();
    const token = toToken(addRows(EMPTY, [...ended, createRow('read')]), onDrop);
    expect(listBuckets(parseSession(token))).toEqual(['read']);
    expect(onDrop).not.toHaveBeenCalled();
  });
});

test('a token has room for about 50 pairs of a shard and a writer', () => {
  const rows = range(45).map((shard) => createRow(`events@k3x9ab12c2008.${shard}`, { shards: 64 }));
  expect(parseSession(toToken(addRows(EMPTY, rows))).rows.size).toBe(rows.length);
});

describe('a row', () => {
  test('keeps only the newest of scattered sequence numbers', () => {
    const scattered = range(1_000).map((i) => createRow('b', { seqs: [2 * i + 1, 2 * i + 1] }));
    const [row] = parseSession(toToken(addRows(EMPTY, scattered))).rows.values();
    expect(row?.seqs).toHaveLength(32);
    expect(has(row?.seqs ?? [], 1_999)).toBe(true);
  });

  test('has the time of its newest write, in any order', () => {
    const older = createRow('b', { seqs: [1, 1], isWrite: true });
    const newer = createRow('b', { seqs: [5, 5], time: NOW + 5_000 });
    const expected = [{ ...newer, seqs: [1, 1, 5, 5], isWrite: true }];
    expect([...addRows(EMPTY, [older, newer]).rows.values()]).toEqual(expected);
    expect([...addRows(EMPTY, [newer, older]).rows.values()]).toEqual(expected);
  });

  test('leaves a session once a later row shows that it has ended', () => {
    const state = new SessionState();
    state.add(EMPTY, [createRow('first')]);
    state.add(EMPTY, [createRow('second', { time: NOW + 500_000 })]);
    expect(listBuckets(state)).toEqual(['first', 'second']);
    state.add(EMPTY, [createRow('third', { time: NOW + 600_000 })]);
    expect(listBuckets(state)).toEqual(['second', 'third']);
  });
});

test.each(['plain', 'placed@id', 'sharded@id.1'])(
  'a row of %s refers to an earlier writer by its index',
  (bucket) => {
    const writerIds = range(1_400).map((i) => String(i).padEnd(21, 'x') as WriterId);
    const earlier = writerIds.map((writerId) => createRow('a', { writerId }));
    const session = addRows(EMPTY, [...earlier, ...earlier.map((row) => ({ ...row, bucket }))]);
    const token = formatSession(session, [...session.rows.values()]);
    expect(token.match(/x{17}/g)).toHaveLength(writerIds.length);
    expect([...parseSession(token).rows]).toEqual([...session.rows]);
  },
);

test('a token is rejected if a row refers to no earlier writer', () => {
  const text = '3!a.~0.1.1-1';
  expect(() => parseSession(`${text}!${hashText(text)}`)).toThrow(INVALID);
});

test('a token can name the last shard of a bucket with any valid id', () => {
  for (let id = 'a'; BUCKET_ID.test(id); id += 'a') {
    const bucket = toStoredName({ name: 'b'.repeat(64), id }, MAX_SHARDS - 1);
    const written = createRow(bucket, { shards: MAX_SHARDS });
    const token = toToken(addRows(parseSession(), [written]));
    expect([...parseSession(token).rows.values()]).toEqual([written]);
  }
});
