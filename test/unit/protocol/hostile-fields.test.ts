import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.js';
import { decodeMessage } from '../../../src/protocol/codec.js';
import { packList } from '../../../src/protocol/codec/msgpack.js';
import { MalformedMessage } from '../../../src/protocol/codec/fields.js';
import {
  MAX_BLOCKS,
  MAX_LISTED_ENTRIES,
  MAX_MEMBER_WRITER_IDS,
  MAX_MEMBERS,
} from '../../../src/protocol/limits.js';
import { forge } from './frame/forge.js';

/*
 * Each message below has exactly one invalid field. The error must name that field, to prove that the message
 * was not rejected for another reason.
 */

const O = 'o'.repeat(21) as WriterId;
const O2 = 'p'.repeat(21) as WriterId;
/** Returns the n-th distinct id. */
const buildId = (n: number): string => n.toString(36).padStart(21, '0');
const hash = new Uint8Array(16);
const short = new Uint8Array(8);

type Change = Readonly<Record<number, unknown>>;
const changed = (valid: readonly unknown[]) => (change: Change) => Object.assign([...valid], change);

const digest = changed([4, 1, ['a', hash, hash], hash]);
const compare = changed([16, 1, 0, 'a', [O, O2], [0, 2, 0, new Uint8Array(16), 1, 0, 5, short]]);
const differ = changed([17, 1, 0, [0, 1, 4094], [[O, [1, 4]], []]]);
const listing = changed([18, 1, 0, 'a', [O, O2], [0, 1, 1, 'k', 5, 1, 1, 1, 'l', 5]]);
const answer = changed([19, 1, 0, [4095], [forge()], 4096]);
const roster = changed([20, true, [O, 1, 0, 0, 0, 0, O2, 2n ** 64n - 1n, 0, 2n ** 64n - 1n, 0, 0]]);
const record = changed([O, 'name', 1, [0, 1], ['a', [0, [1, 4]]], null, 0, 0, 0, 0]);
const members = (change: Change): unknown[] => [21, [O, O2], record(change)];
/** Builds a `members` message whose record has this many writer ids. */
const withWriterIds = (count: number): unknown[] => {
  const indexes = Array.from({ length: count }, (_, i) => i);
  return [21, indexes.map(buildId), record({ 3: indexes, 4: [] })];
};
const chunk = changed([8, 1, 0, [forge()], [O, [1, 0]], false, true, 0, 0n]);

test.each([digest, compare, differ, listing, answer, roster, members, chunk])(
  'accepts the unmodified message %#',
  (message) => {
    expect(decodeMessage(packList(message({}))).type).toBeDefined();
  },
);

describe('the decoder', () => {
  test.each<[string, unknown[], string]>([
    ['a digest without a members hash', digest({}).slice(0, 3), 'a field is missing'],
    ['a members hash of 15 bytes', digest({ 3: new Uint8Array(15) }), 'a hash of 16 bytes'],

    [
      'a block of a writer id that is not in the list',
      compare({ 4: [O] }),
      'writer id index is out of range',
    ],
    [
      'a block with an unknown level',
      compare({ 5: [0, 3, 0, short] }),
      'block level or index is out of range',
    ],
    [
      'a block beyond the safe sequence numbers',
      compare({ 5: [0, 0, 2 ** 49, short] }),
      'block level or index is out of range',
    ],
    [
      'a run of blocks that ends beyond the safe sequence numbers',
      compare({ 5: [0, 0, 2 ** 49 - 1, hash] }),
      'block level or index is out of range',
    ],
    [
      'a truncated block hash',
      compare({ 5: [0, 0, 0, new Uint8Array(12)] }),
      'block hashes have an invalid size',
    ],
    [
      'an empty run of blocks',
      compare({ 5: [0, 0, 0, new Uint8Array()] }),
      'block hashes have an invalid size',
    ],
    ['a duplicate block', compare({ 5: [0, 0, 0, hash, 0, 0, 1, short] }), 'a block is listed twice'],
    ['a truncated run', compare({ 5: [0, 0, 0] }), 'a field is missing'],
    [
      'too many blocks in one run',
      compare({ 5: [0, 0, 0, new Uint8Array(8 * (MAX_BLOCKS + 1))] }),
      'too long',
    ],
    [
      'too many blocks in many runs',
      compare({ 5: Array.from({ length: MAX_BLOCKS + 1 }, (_, i) => [0, 0, 2 * i, short]).flat() }),
      'too long',
    ],

    ['a duplicate index', differ({ 3: [1, 0] }), 'invalid list of indexes'],
    ['an index beyond the block limit', differ({ 3: [MAX_BLOCKS] }), 'invalid list of indexes'],
    ['indexes that add up to an unsafe integer', differ({ 3: [1, 2 ** 53 - 1] }), 'invalid list of indexes'],
    ['too many indexes', differ({ 3: Array.from({ length: MAX_BLOCKS + 1 }, () => 0) }), 'too long'],
    ['a start without a GC watermark', differ({ 4: [[O, [1, 4]]] }), 'a field is missing'],
    ['a start that is a boolean', differ({ 4: true }), 'expected a list'],
    ['a start with an invalid GC watermark', differ({ 4: [[], [O, []]] }), 'invalid version vector'],

    ['an entry listed twice', listing({ 5: [0, 1, 1, 'k', 5, 0, 1, 2, 'l', 5] }), 'a dot is listed twice'],
    [
      'a listed entry with sequence number zero',
      listing({ 5: [0, 0, 1, 'k', 5] }),
      'sequence number must not be zero',
    ],
    ['a listed entry without a key', listing({ 5: [0, 1, 1, '', 5] }), 'invalid key'],
    ['a listed checksum of 33 bits', listing({ 5: [0, 1, 1, 'k', 2 ** 32] }), 'expected a 32-bit integer'],
    [
      'a listing with too many entries',
      listing({ 5: Array.from({ length: MAX_LISTED_ENTRIES + 1 }, (_, i) => [0, i + 1, 1, 'k', 5]).flat() }),
      'too long',
    ],

    ['an answer without the answered count', answer({}).slice(0, 5), 'a field is missing'],
    ['a drop index beyond the listing limit', answer({ 3: [MAX_LISTED_ENTRIES] }), 'invalid list of indexes'],
    ['an answer with a dot twice', answer({ 4: [forge(), forge()] }), 'frames are out of order'],
    ['an answer without its frames', answer({ 4: null }), 'expected a list'],

    [
      'a member twice in a roster',
      roster({ 2: [O, 1, 0, 0, 0, 0, O, 2, 0, 0, 0, 0] }),
      'a member is listed twice',
    ],
    ['a member number that is not a stamp', roster({ 2: [O, '1', 0, 0, 0, 0] }), 'expected a stamp'],
    [
      'a roster with too many members',
      roster({ 2: Array.from({ length: MAX_MEMBERS + 1 }, (_, i) => [buildId(i), 1, 0, 0, 0, 0]).flat() }),
      'too long',
    ],
    ['a record without a name', members({ 1: null }), 'expected a short string'],
    ['a record whose name has terminal escapes', members({ 1: '\u001b[2J' }), 'control characters'],
    ['a record whose address has terminal escapes', members({ 5: '\u001b[2J' }), 'control characters'],
    ['a record without downUpTo', members({ 7: null }), 'expected a stamp'],
    ['a record with a writer id twice', members({ 3: [0, 0] }), 'a writer id is listed twice'],
    ['a record with too many writer ids', withWriterIds(MAX_MEMBER_WRITER_IDS + 1), 'too long'],
    [
      'a record with a writer id that is not in the list',
      members({ 3: [2] }),
      'writer id index is out of range',
    ],
    [
      'a record that covers a writer id twice',
      members({ 4: ['a', [0, [1, 4], 0, [6, 1]]] }),
      'invalid version vector',
    ],
    ['a record with an empty vector row', members({ 4: ['a', [0, []]] }), 'invalid version vector'],
    ['a record with a bucket twice', members({ 4: ['a', [], 'a', []] }), 'a bucket is listed twice'],
    [
      'a truncated record',
      members({})
        .slice(0, 2)
        .concat([record({}).slice(0, 5)]),
      'a field is missing',
    ],
    [
      'too many records',
      [
        21,
        [O, O2],
        Array.from({ length: MAX_MEMBERS + 1 }, (_, i) =>
          record({ 0: buildId(i), 10: null, 11: null, 12: null }),
        ).flat(),
      ],
      'too long',
    ],

    ['a chunk without its claims', chunk({ 4: null }), 'expected a list'],
    ['claims with a writer id twice', chunk({ 4: [O, [1, 0], O, [3, 0]] }), 'invalid version vector'],
    ['a chunk with a frame that is a list', chunk({ 3: [[]] }), 'expected bytes'],
  ])('rejects %s', (_, list, reason) => {
    expect(() => decodeMessage(packList(list))).toThrow(MalformedMessage);
    expect(() => decodeMessage(packList(list))).toThrow(reason);
  });
});

test('accepts messages that are exactly at the limits', () => {
  const many = Array.from({ length: MAX_BLOCKS }, (_, i) => i);
  for (const message of [
    compare({ 5: [0, 0, 0, new Uint8Array(8 * MAX_BLOCKS)] }),
    differ({ 3: many.map((i) => Math.min(i, 1)) }),
    listing({ 5: many.slice(0, MAX_LISTED_ENTRIES).flatMap((i) => [0, i + 1, 1, 'k', 5]) }),
    roster({ 2: many.slice(0, MAX_MEMBERS).flatMap((i) => [buildId(i), 1, 0, 0, 0, 0]) }),
    withWriterIds(MAX_MEMBER_WRITER_IDS),
  ]) {
    expect(decodeMessage(packList(message)).type).toBeDefined();
  }
});
