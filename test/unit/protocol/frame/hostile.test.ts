import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { decodeMessage } from '../../../../src/protocol/codec.ts';
import { packList } from '../../../../src/protocol/codec/msgpack.ts';
import { MalformedMessage } from '../../../../src/protocol/codec/fields.ts';
import { checkStampsRise, validateFrame } from '../../../../src/protocol/frame/validate.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import {
  MAX_CONTEXT_INTERVALS,
  MAX_KEYS_BYTES,
  MAX_MESSAGE_BYTES,
  MAX_OPERATIONS,
  MAX_VALUE_BYTES,
} from '../../../../src/protocol/limits.ts';
import { forge, type FrameParts } from './forge.ts';

/*
 * Each frame below has exactly one defect, and the error must name that defect. The frame must be rejected
 * both as a push and inside another message.
 */

const O = 'o'.repeat(21);
const P = 'p'.repeat(21);

const CHUNK = 8;
const ANSWER = 19;
/** Wraps frames in a `chunk` message whose other fields are valid. */
const packChunk = (frames: unknown[]) => packList([CHUNK, 1, 0, frames, [], false, true, 0, 0n]);

const RECEIVERS: Readonly<Record<string, (frame: Uint8Array) => void>> = {
  push(frame) {
    const message = decodeMessage(frame);
    if (message.type !== 'push') throw new Error('not a push');
    validateFrame(message.frame);
    checkStampsRise(message.frame);
  },
  chunk: (frame) => void decodeMessage(packChunk([frame])),
  answer: (frame) => void decodeMessage(packList([ANSWER, 1, 0, [], [frame], 1])),
};

/** Returns `n` separate intervals in wire form: for each, the distance from the last one, and its span. */
const manyIntervals = (n: number): number[] => [1, 0, ...Array.from({ length: n - 1 }, () => [2, 0]).flat()];
/** Sets the context of the first write. The second write has none. */
const context = (first: unknown, writerIds: readonly unknown[] = [P]): Partial<FrameParts> => ({
  contexts: packList([writerIds, [first, null]]),
});
const listed = (...rows: [above: number, stamp: bigint][]): Partial<FrameParts> => ({ listed: rows });
const value = (first: string | Uint8Array): Partial<FrameParts> => ({ values: [first, null] });

type HostileCase = readonly [defect: string, parts: Partial<FrameParts>, reason: string];

const INVALID_UTF8 = [[0xed, 0xa0, 0x80], [0xc0, 0x80], [0xf5, 0x80, 0x80, 0x80], [0xc3], [0xff, 0xfe]];

const HOSTILE: readonly HostileCase[] = [
  ['with no writes', { count: 0 }, 'an invalid layout'],
  ['with more writes than rows', { count: 3 }, 'keys that are not JSON'],
  ['with more writes than bytes', { count: 1000 }, 'an invalid layout'],
  ['with too many writes', { values: Array<null>(MAX_OPERATIONS + 1).fill(null) }, 'an invalid layout'],
  ['with a length that is too small', { length: 90 }, 'a wrong length'],
  ['with a length that is too large', { length: 0xffff_ffff }, 'a wrong length'],
  ['with values inside its header', { valuesAt: 10 }, 'a wrong length'],
  ['with values after its end', { valuesAt: 0xffff_ffff }, 'a wrong length'],
  ['with contexts after its values', { contextsAt: 0xffff_ffff }, 'an invalid layout'],
  ['with contexts before its rows', { contextsAt: 64 }, 'an invalid layout'],
  ['with an invalid bucket name', { bucket: 'Default' }, 'an invalid writer id or bucket name'],
  ['with an empty bucket name', { bucket: '' }, 'an invalid writer id or bucket name'],
  ['with an invalid writer id', { writerId: 'o' }, 'an invalid writer id or bucket name'],

  ['with sequence number zero', { first: 0 }, 'an invalid sequence number'],
  ['with a negative sequence number', { first: -5 }, 'an invalid sequence number'],
  ['with a fractional sequence number', { first: 1.5 }, 'an invalid sequence number'],
  ['with sequence number NaN', { first: NaN }, 'an invalid sequence number'],
  ['with an infinite sequence number', { first: Infinity }, 'an invalid sequence number'],
  ['with a sequence number beyond 2^53', { first: Number.MAX_SAFE_INTEGER }, 'an invalid sequence number'],
  [
    'with listed sequence numbers beyond 2^53',
    { first: Number.MAX_SAFE_INTEGER, ...listed([0, 1n], [1, 2n]) },
    'an invalid sequence number',
  ],
  ['whose first row skips its first sequence number', listed([1, 1n], [2, 2n]), 'an invalid sequence number'],
  ['with sequence numbers that do not ascend', listed([0, 1n], [0, 2n], [0, 3n]), 'out of order'],
  ['with a duplicate dot', listed([0, 1n], [0, 2n]), 'out of order'],
  ['with stamps beyond 64 bits', { stamp: 2n ** 64n - 1n }, 'an invalid stamp'],

  ['with keys that are not JSON', { keys: '["k","l"' }, 'keys that are not JSON'],
  ['with keys that are not a list', { keys: '{"length":2}' }, 'invalid keys'],
  ['with too few keys', { keys: '["k"]' }, 'invalid keys'],
  ['with too many keys', { keys: '["k","l","m"]' }, 'invalid keys'],
  ['with a key that is not a string', { keys: '["k",1]' }, 'invalid keys'],
  ['with an empty key', { keys: '["k",""]' }, 'invalid keys'],
  ['with a key that is too long', { keys: JSON.stringify(['k', 'é'.repeat(4097)]) }, 'invalid keys'],
  ['with a lone surrogate in a key', { keys: '["k","\\ud800"]' }, 'invalid keys'],
  ...INVALID_UTF8.map((form): HostileCase => [
    `with a key of the bytes ${Buffer.from(form).toString('hex')}`,
    { keys: Buffer.concat([Buffer.from('["k","'), Buffer.from(form), Buffer.from('"]')]) },
    'keys that are not UTF-8',
  ]),
  [
    'with keys that are too long',
    { keys: `["k","l"${' '.repeat(MAX_KEYS_BYTES)}]` },
    'keys that are too long',
  ],

  [
    'with a value that is too large',
    value(`"${'x'.repeat(MAX_VALUE_BYTES)}"`),
    'a value with an invalid size',
  ],
  ['with a value that ends before it begins', { ends: [5, 4] }, 'a value with an invalid size'],
  ['with a value that ends after the frame', { ends: [5, 99] }, 'a value with an invalid size'],
  ['with bytes after its values', { ends: [0, 0], checks: [0, 0] }, 'trailing bytes'],
  ['with a wrong value checksum', { checks: [1, 0] }, 'a wrong checksum'],
  [
    'with a tombstone whose checksum marks a value',
    { values: [null, null], checks: [1, 0] },
    'a wrong checksum',
  ],

  ['with contexts that are not a list', { contexts: Uint8Array.of(0x01) }, 'expected a list'],
  [
    'with contexts whose length header is too large',
    { contexts: Uint8Array.of(0xdd, 255, 255, 255, 255) },
    'too many elements',
  ],
  ['with too few contexts', { contexts: packList([[], [null]]) }, 'the wrong number of contexts'],
  ['with its own writer id in the writer id table', context(null, [O]), 'a writer id is listed twice'],
  ['with a duplicate in the writer id table', context(null, [P, P]), 'a writer id is listed twice'],
  ['with a context that is a boolean', context(false), 'expected a list'],
  [
    'with a context that refers to an unlisted writer id',
    context([2, [1, 0]]),
    'writer id index is out of range',
  ],
  ['with a writer id twice in a context', context([0, [1, 0], 0, [3, 0]]), 'invalid version vector'],
  ['with an empty row in a context', context([0, []]), 'invalid version vector'],
  ['with adjacent intervals in a context', context([0, [1, 0, 1, 0]]), 'invalid list of intervals'],
  ['with a context that starts at zero', context([0, [0, 5]]), 'invalid list of intervals'],
  [
    'with a context of too many intervals in one writer id',
    context([0, manyIntervals(MAX_CONTEXT_INTERVALS + 1)]),
    'too many intervals',
  ],
  [
    'with a context of too many intervals in several writer ids',
    context([0, manyIntervals(MAX_CONTEXT_INTERVALS), 1, [1, 0]]),
    'too many intervals',
  ],
];

describe.each(Object.entries(RECEIVERS))('a frame in the message %s', (_, receive) => {
  test('is accepted if it is valid', () => {
    for (const valid of [{}, listed([0, 1n], [7, 2n]), value(`"${'x'.repeat(MAX_VALUE_BYTES - 2)}"`)]) {
      expect(() => receive(forge(valid))).not.toThrow();
    }
    const largest = VersionVector.fromDots(
      Array.from({ length: MAX_CONTEXT_INTERVALS }, (_one, i) => ({
        writerId: P as WriterId,
        seq: 2 * i + 1,
      })),
    );
    const write = {
      writerId: O as WriterId,
      seq: 1,
      stamp: STAMP_ZERO,
      key: 'k',
      value: null,
      context: largest,
    };
    const { bytes } = Frame.of(DEFAULT_BUCKET, [sealEntry(write)]);
    expect(() => receive(bytes)).not.toThrow();
  });

  test.each(HOSTILE)('is rejected %s', (_what, parts, reason) => {
    const bytes = forge(parts);
    expect(() => receive(bytes)).toThrow(MalformedMessage);
    expect(() => receive(bytes)).toThrow(reason);
  });

  test('is rejected if any checksummed byte was changed in transit', () => {
    const valid = forge(listed([0, 1n], [7, 2n]));
    for (let at = 0; at < valid.length; at++) {
      // Skip the bytes that are not checksummed: the hop count, which changes at every hop, and two reserved
      // bytes.
      if (at >= 1 && at <= 3) continue;
      const changed = Buffer.from(valid);
      changed[at] = (changed[at] as number) ^ 4;
      expect(() => receive(changed)).toThrow(MalformedMessage);
    }
  });

  test('is rejected before the decoder allocates many times the size of the frame', () => {
    const roomForHeaders = 200;
    const objectCount = (MAX_MESSAGE_BYTES - roomForHeaders) / '{},'.length;
    const bytes = forge({ keys: `[${'{},'.repeat(objectCount)}1]` });
    const before = process.memoryUsage().heapUsed;
    expect(() => receive(bytes)).toThrow('keys that are too long');
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(64 * 2 ** 20);
  });
});

test('rejects a push whose stamps do not ascend', () => {
  const push = RECEIVERS['push'] as (frame: Uint8Array) => void;
  for (const second of [5n, 4n]) {
    const bytes = forge(listed([0, 5n], [2, second]));
    expect(() => push(bytes)).toThrow('stamps out of order');
  }
});

describe('frames in one message', () => {
  const receive = (...frames: Uint8Array[]) => decodeMessage(packChunk(frames));
  const frameOf = (writerId: string, first: number): Uint8Array => forge({ writerId, first });

  test('must be in sequence number order for each writer id', () => {
    expect(receive(frameOf(O, 1), frameOf(P, 1), frameOf(O, 3)).type).toBe('chunk');
    for (const wrong of [
      [frameOf(O, 3), frameOf(O, 1)],
      [frameOf(O, 1), frameOf(O, 2)],
      [frameOf(O, 1), frameOf(P, 1), frameOf(O, 1)],
    ]) {
      expect(() => receive(...wrong)).toThrow('frames are out of order');
    }
  });

  test('must not exceed MAX_OPERATIONS writes in total', () => {
    const half = (writerId: string, count: number): Uint8Array =>
      forge({
        writerId,
        values: Array<null>(count).fill(null),
        keys: JSON.stringify(Array(count).fill('k')),
      });
    const largest = MAX_OPERATIONS / 2;
    expect(receive(half(O, largest), half(P, largest)).type).toBe('chunk');
    expect(() => receive(half(O, largest), half(P, largest + 1))).toThrow('too many writes');
  });

  test('must be byte strings', () => {
    expect(() => decodeMessage(packChunk(['frame']))).toThrow('expected bytes');
  });
});
