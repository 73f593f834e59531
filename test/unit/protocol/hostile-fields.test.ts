import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { decodeMessage } from '../../../src/protocol/codec.ts';
import { packList } from '../../../src/protocol/codec/msgpack.ts';
import { MalformedMessage } from '../../../src/protocol/codec/fields.ts';
import {
  MAX_BLOCKS,
  MAX_LISTED_ENTRIES,
  MAX_MEMBER_WRITER_IDS,
  MAX_MEMBERS,
} from '../../../src/protocol/limits.ts';
import { forge } from './frame/forge.ts';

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

/** Returns a function that lists the fields of a valid message in wire order, with some of them replaced. */
function defineFields<Fields extends Record<string, unknown>>(valid: Fields) {
  return (change: Partial<Record<keyof Fields, unknown>>): unknown[] =>
    Object.values({ ...valid, ...change });
}

const digest = defineFields({ type: 4, round: 1, buckets: ['a', hash, hash], membersHash: hash });
/** A run of blocks is a writer index, a level, the first block index and the hashes. */
const compare = defineFields({
  type: 16,
  request: 1,
  n: 0,
  bucket: 'a',
  writerIds: [O, O2],
  runs: [0, 2, 0, new Uint8Array(16), 1, 0, 5, short],
});
const differ = defineFields({ type: 17, request: 1, n: 0, blocks: [0, 1, 4094], start: [[O, [1, 4]], []] });
/** An item is a writer index, a sequence number, a stamp, a key and a checksum. */
const listing = defineFields({
  type: 18,
  request: 1,
  n: 0,
  bucket: 'a',
  writerIds: [O, O2],
  items: [0, 1, 1, 'k', 5, 1, 1, 1, 'l', 5],
});
const answer = defineFields({ type: 19, request: 1, n: 0, drop: [4095], frames: [forge()], answered: 4096 });
/** A member is a peer id, an announcement number and four status stamps. */
const roster = defineFields({
  type: 20,
  full: true,
  members: [O, 1, 0, 0, 0, 0, O2, 2n ** 64n - 1n, 0, 2n ** 64n - 1n, 0, 0],
});
const record = defineFields({
  peer: O,
  name: 'name',
  number: 1,
  writerIndexes: [0, 1],
  vectors: ['a', [0, [1, 4]]],
  url: null,
  evictedUpTo: 0,
  downUpTo: 0,
  bannedAt: 0,
  readmittedAt: 0,
});
const NO_OPTIONAL_FIELDS = [null, null, null, null];
const MEMBERS = 21;
const members = (change: Parameters<typeof record>[0]): unknown[] => [MEMBERS, [O, O2], record(change)];
/** Builds a `members` message whose record has this many writer ids. */
const withWriterIds = (count: number): unknown[] => {
  const indexes = Array.from({ length: count }, (_, i) => i);
  return [MEMBERS, indexes.map(buildId), record({ writerIndexes: indexes, vectors: [] })];
};
const chunk = defineFields({
  type: 8,
  request: 1,
  n: 0,
  frames: [forge()],
  claims: [O, [1, 0]],
  exact: false,
  last: true,
  deferredUntil: 0,
  seenUpTo: 0n,
});

test.each([digest, compare, differ, listing, answer, roster, members, chunk])(
  'accepts the unmodified message %#',
  (message) => {
    const bytes = packList(message({}));
    expect(decodeMessage(bytes).type).toBeDefined();
  },
);

describe('the decoder', () => {
  test.each<[string, unknown[], string]>([
    ['a digest without a members hash', digest({}).slice(0, 3), 'a field is missing'],
    ['a members hash of 15 bytes', digest({ membersHash: new Uint8Array(15) }), 'a hash of 16 bytes'],

    [
      'a block of a writer id that is not in the list',
      compare({ writerIds: [O] }),
      'writer id index is out of range',
    ],
    [
      'a block with an unknown level',
      compare({ runs: [0, 3, 0, short] }),
      'block level or index is out of range',
    ],
    [
      'a block beyond the safe sequence numbers',
      compare({ runs: [0, 0, 2 ** 49, short] }),
      'block level or index is out of range',
    ],
    [
      'a run of blocks that ends beyond the safe sequence numbers',
      compare({ runs: [0, 0, 2 ** 49 - 1, hash] }),
      'block level or index is out of range',
    ],
    [
      'a truncated block hash',
      compare({ runs: [0, 0, 0, new Uint8Array(12)] }),
      'block hashes have an invalid size',
    ],
    [
      'an empty run of blocks',
      compare({ runs: [0, 0, 0, new Uint8Array()] }),
      'block hashes have an invalid size',
    ],
    ['a duplicate block', compare({ runs: [0, 0, 0, hash, 0, 0, 1, short] }), 'a block is listed twice'],
    ['a truncated run', compare({ runs: [0, 0, 0] }), 'a field is missing'],
    [
      'too many blocks in one run',
      compare({ runs: [0, 0, 0, new Uint8Array(8 * (MAX_BLOCKS + 1))] }),
      'too long',
    ],
    [
      'too many blocks in many runs',
      compare({ runs: Array.from({ length: MAX_BLOCKS + 1 }, (_, i) => [0, 0, 2 * i, short]).flat() }),
      'too long',
    ],

    ['a duplicate index', differ({ blocks: [1, 0] }), 'invalid list of indexes'],
    ['an index beyond the block limit', differ({ blocks: [MAX_BLOCKS] }), 'invalid list of indexes'],
    [
      'indexes that add up to an unsafe integer',
      differ({ blocks: [1, 2 ** 53 - 1] }),
      'invalid list of indexes',
    ],
    ['too many indexes', differ({ blocks: Array.from({ length: MAX_BLOCKS + 1 }, () => 0) }), 'too long'],
    ['a start without a GC watermark', differ({ start: [[O, [1, 4]]] }), 'a field is missing'],
    ['a start that is a boolean', differ({ start: true }), 'expected a list'],
    ['a start with an invalid GC watermark', differ({ start: [[], [O, []]] }), 'invalid version vector'],

    [
      'an entry listed twice',
      listing({ items: [0, 1, 1, 'k', 5, 0, 1, 2, 'l', 5] }),
      'a dot is listed twice',
    ],
    [
      'a listed entry with sequence number zero',
      listing({ items: [0, 0, 1, 'k', 5] }),
      'sequence number must not be zero',
    ],
    ['a listed entry without a key', listing({ items: [0, 1, 1, '', 5] }), 'invalid key'],
    [
      'a listed checksum of 33 bits',
      listing({ items: [0, 1, 1, 'k', 2 ** 32] }),
      'expected a 32-bit integer',
    ],
    [
      'a listing with too many entries',
      listing({
        items: Array.from({ length: MAX_LISTED_ENTRIES + 1 }, (_, i) => [0, i + 1, 1, 'k', 5]).flat(),
      }),
      'too long',
    ],

    ['an answer without the answered count', answer({}).slice(0, 5), 'a field is missing'],
    [
      'a drop index beyond the listing limit',
      answer({ drop: [MAX_LISTED_ENTRIES] }),
      'invalid list of indexes',
    ],
    ['an answer with a dot twice', answer({ frames: [forge(), forge()] }), 'frames are out of order'],
    ['an answer without its frames', answer({ frames: null }), 'expected a list'],

    [
      'a member twice in a roster',
      roster({ members: [O, 1, 0, 0, 0, 0, O, 2, 0, 0, 0, 0] }),
      'a member is listed twice',
    ],
    ['a member number that is not a stamp', roster({ members: [O, '1', 0, 0, 0, 0] }), 'expected a stamp'],
    [
      'a roster with too many members',
      roster({
        members: Array.from({ length: MAX_MEMBERS + 1 }, (_, i) => [buildId(i), 1, 0, 0, 0, 0]).flat(),
      }),
      'too long',
    ],
    ['a record without a name', members({ name: null }), 'expected a short string'],
    ['a record whose name has terminal escapes', members({ name: '\u001b[2J' }), 'control characters'],
    ['a record whose address has terminal escapes', members({ url: '\u001b[2J' }), 'control characters'],
    ['a record without downUpTo', members({ downUpTo: null }), 'expected a stamp'],
    ['a record with a writer id twice', members({ writerIndexes: [0, 0] }), 'a writer id is listed twice'],
    ['a record with too many writer ids', withWriterIds(MAX_MEMBER_WRITER_IDS + 1), 'too long'],
    [
      'a record with a writer id that is not in the list',
      members({ writerIndexes: [2] }),
      'writer id index is out of range',
    ],
    [
      'a record that covers a writer id twice',
      members({ vectors: ['a', [0, [1, 4], 0, [6, 1]]] }),
      'invalid version vector',
    ],
    ['a record with an empty vector row', members({ vectors: ['a', [0, []]] }), 'invalid version vector'],
    ['a record with a bucket twice', members({ vectors: ['a', [], 'a', []] }), 'a bucket is listed twice'],
    ['a truncated record', [MEMBERS, [O, O2], record({}).slice(0, 5)], 'a field is missing'],
    [
      'too many records',
      [
        MEMBERS,
        [O, O2],
        Array.from({ length: MAX_MEMBERS + 1 }, (_, i) => [
          ...record({ peer: buildId(i) }),
          ...NO_OPTIONAL_FIELDS,
        ]).flat(),
      ],
      'too long',
    ],

    ['a chunk without its claims', chunk({ claims: null }), 'expected a list'],
    ['claims with a writer id twice', chunk({ claims: [O, [1, 0], O, [3, 0]] }), 'invalid version vector'],
    ['a chunk with a frame that is a list', chunk({ frames: [[]] }), 'expected bytes'],
  ])('rejects %s', (_, list, reason) => {
    expect(() => decodeMessage(packList(list))).toThrow(MalformedMessage);
    expect(() => decodeMessage(packList(list))).toThrow(reason);
  });
});

test('accepts messages that are exactly at the limits', () => {
  const many = Array.from({ length: MAX_BLOCKS }, (_, i) => i);
  // Indexes are delta-encoded, so this list means 0, 1, 2 and so on.
  const consecutiveIndexes = [0, ...Array<number>(MAX_BLOCKS - 1).fill(1)];
  for (const message of [
    compare({ runs: [0, 0, 0, new Uint8Array(8 * MAX_BLOCKS)] }),
    differ({ blocks: consecutiveIndexes }),
    listing({ items: many.slice(0, MAX_LISTED_ENTRIES).flatMap((i) => [0, i + 1, 1, 'k', 5]) }),
    roster({ members: many.slice(0, MAX_MEMBERS).flatMap((i) => [buildId(i), 1, 0, 0, 0, 0]) }),
    withWriterIds(MAX_MEMBER_WRITER_IDS),
  ]) {
    expect(decodeMessage(packList(message)).type).toBeDefined();
  }
});
