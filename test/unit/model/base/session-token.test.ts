import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.js';
import { fromAscending, NO_INTERVALS, subtract } from '../../../../src/model/base/intervals.js';
import {
  addRows,
  ESTIMATE_MARK,
  findUnseen,
  coversBucket,
  hashText,
  createCoarseRow,
  isCoarse,
  isPruned,
  listWitnesses,
  MAX_WIRE_TOKEN_LENGTH,
  toToken,
  parseSession,
  pruneSession,
  type Session,
  type SessionRow,
} from '../../../../src/model/base/session-token.js';
import { BUCKET_ID, MAX_SHARDS, toStoredName } from '../../../../src/model/placement/stored-names.js';
import { findShard } from '../../../../src/model/base/find-shard.js';
import { selectRows, SessionState } from '../../../../src/model/base/sessions/session-state.js';
import fc from '../../../tools/properties.js';

const EMPTY: Session = { cluster: hashText('rumeur'), rows: new Map() };
const PRUNED = createCoarseRow('*', ['~', 'peer1', 'peer2'], [1, 99]);
const INVALID = expect.objectContaining({ code: 'SESSION_INVALID' }) as unknown as Error;

const anyWriterId = fc.constantFrom(...['a', '-', '_'].map((letter) => letter.repeat(21) as WriterId));
const anySeq = fc.oneof(fc.integer({ min: 1, max: 8 }), fc.constant(2 ** 53 - 1));
const anyRow: fc.Arbitrary<SessionRow> = fc.record({
  bucket: fc.constantFrom('default', 'a-b_c'),
  writerId: anyWriterId,
  seqs: fc.uniqueArray(anySeq, { minLength: 1 }).map((seqs) => fromAscending(seqs.sort((a, b) => a - b))),
});
const anyRows = fc.array(anyRow, { minLength: 1, maxLength: 6 });
const anyToken = anyRows.map((rows) => toToken(addRows(EMPTY, rows)));

/** Returns a function that looks up the stable sequence numbers of a row. */
const findIn = (stable: Session) => (row: SessionRow) =>
  stable.rows.get(`${row.bucket}.${row.writerId}`)?.seqs ?? NO_INTERVALS;

function mergeReply(current: Session, sent: Session, received: Session): Session {
  const state = new SessionState();
  state.add(current);
  state.mergeReply(sent, received);
  return state;
}

const roundTrip = (session: Session): Session => parseSession(toToken(session));

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

function listShardRows(buckets: number, shards: number, writers: number): SessionRow[] {
  const names = range(buckets).flatMap((i) => range(shards).map((shard) => `b${i}@id.${shard}`));
  const writerIds = range(writers).map((i) => String(i).padEnd(21, 'x') as WriterId);
  return names.flatMap((bucket) => writerIds.map((writerId) => ({ bucket, shards, writerId, seqs: [1, 9] })));
}

describe('a call needs the rows', () => {
  const rows = listShardRows(11, 16, 1);
  const select = (name: string, ...args: unknown[]): string[] =>
    selectRows(rows, { name, args, options: { bucket: 'b1' } }).map(({ bucket }) => bucket);

  test.each([
    ['get', 'key'],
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
  test('round-trips, and needs no escaping in a cookie or a URL', () => {
    fc.assert(
      fc.property(anyRows, fc.boolean(), (rows, hasPrunedRow) => {
        const session = addRows(EMPTY, hasPrunedRow ? [...rows, PRUNED] : rows);
        const token = toToken(session);
        expect(parseSession(token)).toEqual(session);
        expect(encodeURIComponent(token)).toBe(token);
      }),
    );
  });

  test('is rejected if it is truncated or one character differs', () => {
    fc.assert(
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
      const text = `2abc!default.${'a'.repeat(21)}${bounds}`;
      expect(() => parseSession(`${text}!${hashText(text)}`)).toThrow(INVALID);
    },
  );

  test.each([
    [100, 4, 3, 3],
    [1, 4, 100, 1],
  ])('of %i buckets, %i shards and %i writers has %i coarse rows', (buckets, shards, writers, count) => {
    const rows = listShardRows(buckets, shards, writers);
    const token = toToken(addRows(EMPTY, rows));
    const coarse = [...parseSession(token).rows.values()].filter(isCoarse);
    expect(token.length).toBeLessThan(2000);
    expect(encodeURI(token)).toBe(token);
    expect(coarse).toHaveLength(count);
    expect(coarse.flatMap(listWitnesses)).toHaveLength(writers);
    const isCovered = (bucket: string) => coarse.some((row) => coversBucket(row, bucket));
    const uncovered = rows.filter(({ bucket }) => !isCovered(bucket));
    expect(uncovered).toEqual([]);
  });
});

describe('concurrent replies', () => {
  test('lose only stable writes, in any order, and then mark the session as pruned', () => {
    // `sentAt` picks the earlier state of the session that the call carried. Its reply adds the rows `seen`.
    const anyCall = fc.record({ sentAt: fc.nat(), seen: anyRows, prunes: fc.boolean() });
    fc.assert(
      fc.property(fc.array(anyCall, { maxLength: 8 }), anyRows, (calls, stableRows) => {
        const findStable = findIn(addRows(EMPTY, stableRows));
        const states = [EMPTY];
        for (const { sentAt, seen, prunes } of calls) {
          const sent = states[sentAt % states.length] as Session;
          const extended = addRows(sent, seen);
          const received = prunes ? pruneSession(extended, PRUNED, findStable) : extended;
          states.push(mergeReply(states.at(-1) as Session, sent, received));
        }
        const last = states.at(-1) as Session;
        const all = addRows(
          EMPTY,
          calls.flatMap(({ seen }) => seen),
        );
        const isMarkedPruned = [...last.rows.values()].some(isPruned);
        for (const row of all.rows.values()) {
          const mayBeLost = isMarkedPruned ? findStable(row) : [];
          const lost = findUnseen(last, row);
          expect(subtract(lost, mayBeLost)).toEqual([]);
        }
        // The session also contains nothing that no reply has added.
        const allowed = addRows(all, [PRUNED]);
        for (const row of last.rows.values()) expect(findUnseen(allowed, row)).toEqual([]);
      }),
    );
  });

  test('remove the rows that a peer has pruned', () => {
    fc.assert(
      fc.property(anyRows, (rows) => {
        const sent = addRows(EMPTY, rows);
        const received = pruneSession(sent, PRUNED, findIn(sent));
        const merged = mergeReply(sent, sent, received);
        expect([...merged.rows.values()]).toEqual([PRUNED]);
      }),
    );
  });
});

test.each(['sequential', 'concurrent'])('pruning bounds a row that every %s reply extends', (kind) => {
  const writerId = 'a'.repeat(21) as WriterId;
  let session = EMPTY;
  // The session makes every tenth write, and all earlier writes are stable by then.
  for (let seq = 10; seq <= 1000; seq += 10) {
    const extended = addRows(session, [{ bucket: 'default', writerId, seqs: [seq, seq] }]);
    const findStable = (row: SessionRow) => (isPruned(row) ? [] : [1, seq - 1]);
    const received = pruneSession(extended, PRUNED, findStable);
    session = kind === 'sequential' ? received : mergeReply(session, session, received);
  }
  const rows = [...session.rows.values()];
  expect(rows.filter(isPruned)).toEqual([PRUNED]);
  expect(rows.filter((row) => !isPruned(row))).toMatchObject([{ seqs: [1000, 1000] }]);
});

test('a coarse token keeps its pruned row and all of its writers, also if it is shortened twice', () => {
  const first = roundTrip(addRows(EMPTY, [PRUNED, ...listShardRows(1, 4, 300)]));
  const second = roundTrip(addRows(first, listShardRows(100, 4, 1)));
  const [pruned, coarse] = second.rows.values();
  expect(pruned).toEqual(PRUNED);
  expect(listWitnesses(coarse as SessionRow)).toHaveLength(300);
});

describe('the timestamp of a row', () => {
  const toStamp = (time: number): string => `-${String(time).padStart(12, '0')}`;
  const listStamps = ({ rows }: Session): unknown[] => [...rows.values()].map(({ stamp }) => stamp);

  test.each([
    ['exact', 1, 2, [4, 3, 2, 1]],
    ['coarse for each writer', 100, 2, [400, 399]],
    ['coarse for each of 50 writers', 1, 50, range(50).map((i) => 100 - i)],
    ['coarse for all writers', 1, 100, [200]],
  ])(
    'is the latest of the rows that it represents in a token that is %s',
    (_, buckets, writers, expected) => {
      const rows = listShardRows(buckets, 2, writers);
      const falling = rows.map((row, i) => ({ ...row, stamp: toStamp(rows.length - i) }));
      expect(listStamps(roundTrip(addRows(EMPTY, falling)))).toEqual(expected.map(toStamp));
      expect(listStamps(roundTrip(addRows(EMPTY, falling.toReversed())))).toEqual(
        expected.map(toStamp).reverse(),
      );
    },
  );

  test.each([
    [40, 40],
    [100, 0],
  ])('is an estimate in %d rows, of which %d stay exact', (count, exactCount) => {
    const known = listShardRows(1, 256, 1).map((row) => ({ ...row, stamp: toStamp(1) }));
    const writerId = 'e'.repeat(21) as WriterId;
    const stamp = toStamp(2) + ESTIMATE_MARK;
    const estimated = listShardRows(1, count, 1).map((row) => ({ ...row, writerId, stamp }));
    const session = roundTrip(addRows(EMPTY, [...known, ...estimated]));
    expect([...session.rows.values()].filter((row) => !isCoarse(row))).toHaveLength(exactCount);
    expect(new Set(listStamps(session))).toEqual(new Set([toStamp(1), stamp]));
  });

  test('does not fall when older writes are added or removed', () => {
    const older = { bucket: 'b', writerId: 'a'.repeat(21) as WriterId, seqs: [1, 1], stamp: toStamp(1) };
    const state = new SessionState();
    state.add(EMPTY, [{ ...older, seqs: [5, 5], stamp: toStamp(5) }, older]);
    state.remove([older]);
    expect(listStamps(state)).toEqual([toStamp(5)]);
  });
});

test('the writers of many shards do not become witnesses for other buckets', () => {
  const exact = { bucket: 'default', writerId: 'a'.repeat(21) as WriterId, seqs: [1, 1] };
  const { rows } = roundTrip(addRows(EMPTY, [exact, ...listShardRows(2, 256, 3)]));
  const listCovering = (bucket: string) => [...rows.values()].filter((row) => coversBucket(row, bucket));
  expect(listCovering('default')).toEqual([exact]);
  expect(listCovering('b1@id.7').flatMap(listWitnesses)).toHaveLength(3);
});

test.each(['plain', 'placed@id', 'sharded@id.1'])(
  'a row of %s refers to an earlier writer by its index',
  (bucket) => {
    const writerIds = range(1_400).map((i) => String(i).padEnd(21, 'x') as WriterId);
    const earlier = writerIds.map((writerId) => ({ bucket: 'a', writerId, seqs: [1, 9] }));
    const session = addRows(EMPTY, [...earlier, ...earlier.map((row) => ({ ...row, bucket }))]);
    const token = toToken(session, MAX_WIRE_TOKEN_LENGTH);
    expect(token.match(/x{17}/g)).toHaveLength(writerIds.length);
    expect([...parseSession(token).rows]).toEqual([...session.rows]);
  },
);

test.each([
  ['no earlier writer', '!a.~0.1.1'],
  ['a list of witnesses, which could be long', `!*.${'w'.repeat(25)}.1.1!a.~0.1.1`],
])('a token is rejected if a row refers to %s', (_, rows) => {
  const text = `2${rows}`;
  expect(() => parseSession(`${text}!${hashText(text)}`)).toThrow(INVALID);
});

test('the bucket of a coarse row does not absorb a short id', () => {
  const session = addRows(EMPTY, [createCoarseRow('b@*', ['abcde'], [2 ** 30, 2 ** 30])]);
  expect(roundTrip(session)).toEqual(session);
});

test('a token with too many writers names a witness that never answers', () => {
  const { rows } = roundTrip(addRows(EMPTY, listShardRows(1, 1, 500)));
  expect([...rows.values()].flatMap(listWitnesses)).toEqual(['-----']);
});

test('a token can name the last shard of a bucket with any valid id', () => {
  for (let id = 'a'; BUCKET_ID.test(id); id += 'a') {
    const bucket = toStoredName({ name: 'b'.repeat(64), id }, MAX_SHARDS - 1);
    const written = { bucket, shards: MAX_SHARDS, writerId: 'w'.repeat(21) as WriterId, seqs: [1, 2] };
    const token = toToken(addRows(parseSession(), [written]));
    expect([...parseSession(token).rows.values()]).toEqual([written]);
  }
});
