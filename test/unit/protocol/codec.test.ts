import { describe, expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../tools/properties.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { packList } from '../../../src/protocol/codec/msgpack.ts';
import { MalformedMessage } from '../../../src/protocol/codec/fields.ts';
import { validateFrame } from '../../../src/protocol/frame/validate.ts';
import { MAX_MESSAGE_BYTES } from '../../../src/protocol/limits.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { message, MESSAGES, toPlainData } from './arbitrary.ts';

/** The type numbers of the messages that these tests build by hand. */
const TYPE = {
  hello: 1,
  goodbye: 2,
  obsoletePush: 3,
  digest: 4,
  vectors: 6,
  chunk: 8,
  ping: 12,
  peers: 14,
  listing: 18,
};
const O = 'o'.repeat(21) as WriterId;

describe('messages', () => {
  test.each(Object.entries(MESSAGES))('%s round-trips', async (type, arbitrary) => {
    await fc.assert(
      fc.property(arbitrary, (sent) => {
        const bytes = encodeMessage(sent);
        const read = decodeMessage(bytes);
        expect(read.type).toBe(type);
        expect(toPlainData(read)).toEqual(toPlainData(sent));
        expect(encodeMessage(read)).toEqual(bytes);
      }),
    );
  });

  test('ignores extra fields from later versions', () => {
    const extended = packList([TYPE.ping, 1, 2, 3, true, 'new', [[]]]);
    expect(decodeMessage(extended)).toEqual({
      type: 'ping',
      id: 1,
      clock: 2,
      newHops: 3,
      wantsRelayed: true,
    });
  });

  test('truncates a long reason at a character boundary', () => {
    const read = decodeMessage(encodeMessage({ type: 'goodbye', code: 'X', reason: 'é'.repeat(1000) }));
    expect(read).toEqual({ type: 'goodbye', code: 'X', reason: 'é'.repeat(512) });
  });
});

describe('text fields', () => {
  test('rejects a name with control characters, which could forge log lines', async () => {
    const [hello] = await fc.sample(MESSAGES.hello, { numRuns: 1 });
    const forged = { ...hello, name: 'x\u001b[2J\nready' };
    const bytes = encodeMessage(forged as Parameters<typeof encodeMessage>[0]);
    expect(() => decodeMessage(bytes)).toThrow(/control characters/);
  });

  test('converts a reason to one printable line', () => {
    const bytes = encodeMessage({ type: 'goodbye', code: 'X', reason: 'two\nlines\u001b' });
    expect(decodeMessage(bytes)).toEqual({ type: 'goodbye', code: 'X', reason: 'two lines ' });
  });
});

/** Asserts that the bytes either decode or throw `MalformedMessage`. */
function decodeOrRefuse(bytes: Uint8Array): void {
  try {
    const read = decodeMessage(bytes);
    if (read.type === 'push') validateFrame(read.frame);
  } catch (error) {
    expect(error).toBeInstanceOf(MalformedMessage);
  }
}

describe('hostile bytes', () => {
  test('random bytes decode or throw MalformedMessage', async () => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), decodeOrRefuse), {
      numRuns: scaleRuns(2000),
    });
  });

  test('random bytes after a valid prefix decode or throw MalformedMessage', async () => {
    const listHeader = fc.constantFrom(0x92, 0x95, 0x98, 0x9a, 0xdc);
    const typeNumber = fc.integer({ min: 1, max: 21 });
    const head = fc.tuple(listHeader, typeNumber);
    await fc.assert(
      fc.property(head, fc.uint8Array({ maxLength: 100 }), (start, rest) =>
        decodeOrRefuse(new Uint8Array([...start, ...rest])),
      ),
      { numRuns: scaleRuns(2000) },
    );
  });

  test('rejects a truncated or extended message', async () => {
    await fc.assert(
      fc.property(message, (sent) => {
        const bytes = encodeMessage(sent);
        // The step grows with the length, so that long messages stay cheap.
        for (let end = 0; end < bytes.length; end += 1 + Math.floor(end / 16)) {
          expect(() => decodeMessage(bytes.subarray(0, end))).toThrow(MalformedMessage);
        }
        expect(() => decodeMessage(new Uint8Array([...bytes, 0xc0]))).toThrow(MalformedMessage);
      }),
    );
  });

  test('a message with flipped bits decodes or throws MalformedMessage', async () => {
    await fc.assert(
      fc.property(message, fc.array(fc.nat(), { minLength: 1, maxLength: 4 }), (sent, flips) => {
        const bytes = Uint8Array.from(encodeMessage(sent));
        for (const flip of flips) {
          const at = Math.floor(flip / 8) % bytes.length;
          const bit = 1 << (flip % 8);
          bytes[at] = (bytes[at] as number) ^ bit;
        }
        decodeOrRefuse(bytes);
      }),
      { numRuns: scaleRuns(1000) },
    );
  });

  test('rejects oversized length headers, single or nested, without allocating for them', () => {
    // MessagePack headers: 0x90 to 0x9f, 0xdc and 0xdd begin a list, 0xdb a string, and 0xc6 binary data.
    const huge = [0xdd, 0xff, 0xff, 0xff, 0xff];
    const attacks = [
      huge,
      [0x92, 0x08, ...huge],
      Array.from({ length: 100 }, () => huge).flat(),
      [0xdc, 0xff, 0xff],
      [0x92, 0x02, 0xdb, 0xff, 0xff, 0xff, 0xff],
      [0x92, 0x02, 0xc6, 0xff, 0xff, 0xff, 0xff],
      new Array<number>(1_000_000).fill(0x91),
      new Array<number>(1_000_000).fill(0x90),
    ].map((bytes) => new Uint8Array(bytes));
    const before = process.memoryUsage().heapUsed;
    const started = performance.now();
    for (const attack of attacks) {
      expect(() => decodeMessage(attack)).toThrow(MalformedMessage);
    }
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(64 * 2 ** 20);
    expect(performance.now() - started).toBeLessThan(5000);
  });

  test('rejects a message with too many elements before it allocates them', () => {
    const bytes = new Uint8Array(MAX_MESSAGE_BYTES);
    // The header of a list with about 17 million elements.
    bytes.set([0xdd, 0x01, 0x0f, 0xff, 0xfb]);
    expect(() => decodeMessage(bytes)).toThrow('nested too deeply or have too many elements');
    expect(() => decodeMessage(new Uint8Array(MAX_MESSAGE_BYTES + 1))).toThrow('too large');
  });

  // 0x93 0x0c begins a ping: a list of three elements, of which the first is the type number.
  test.each([
    ['a map', [0x81, 0x01, 0x01]],
    ['a map as a field', [0x93, 0x0c, 0x80, 0x01]],
    ['an extension', [0x93, 0x0c, 0xd4, 0x01, 0x00, 0x01]],
    ['a timestamp', [0x93, 0x0c, 0xd6, 0xff, 0, 0, 0, 0, 0x01]],
    ['a negative number', [0x93, 0x0c, 0xff, 0x01]],
    ['a signed number', [0x93, 0x0c, 0xd0, 0x05, 0x01]],
    ['a 32-bit float', [0x93, 0x0c, 0xca, 0x3f, 0x80, 0, 0, 0x01]],
    ['a fraction', [0x93, 0x0c, 0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0, 0x01]],
    ['NaN', [0x93, 0x0c, 0xcb, 0x7f, 0xf8, 0, 0, 0, 0, 0, 0, 0x01]],
    ['infinity', [0x93, 0x0c, 0xcb, 0x7f, 0xf0, 0, 0, 0, 0, 0, 0, 0x01]],
    ['a number beyond 2^53', [0x93, 0x0c, 0xcf, 0, 0x20, 0, 0, 0, 0, 0, 0, 0x01]],
    ['text for a number', [0x93, 0x0c, 0xa1, 0x31, 0x01]],
    ['a type of zero', [0x93, 0x00, 0x01, 0x01]],
    ['an unknown type', [0x93, 0x7f, 0x01, 0x01]],
    ['a type that is a list', [0x91, 0x91, 0x0c]],
    ['an empty message', []],
    ['an empty list', [0x90]],
    ['a value that is not a list', [0x0c]],
    ['the reserved byte 0xc1', [0x92, 0x05, 0xc1]],
    ['excessive nesting', [0x92, 0x05, 0x91, 0x91, 0x91, 0x91, 0x91, 0x91, 0x91, 0x91, 0x01]],
  ])('rejects %s', (_, bytes) => {
    expect(() => decodeMessage(new Uint8Array(bytes))).toThrow(MalformedMessage);
  });

  test.each<[string, unknown[]]>([
    ['a push of version 3', [TYPE.obsoletePush, 1, 'default', O, 1, 1, new Uint8Array()]],
    ['an invalid writer id', [TYPE.vectors, false, ['default', ['o', [1, 0]]]]],
    ['an invalid bucket name', [TYPE.vectors, false, ['Default', []]]],
    ['a vector with a writer id twice', [TYPE.vectors, false, ['default', [O, [1, 0], O, [3, 0]]]]],
    ['a vector with an empty row', [TYPE.vectors, false, ['default', [O, []]]]],
    ['a vector with half an interval', [TYPE.vectors, false, ['default', [O, [1]]]]],
    ['a vector with adjacent intervals', [TYPE.vectors, false, ['default', [O, [1, 0, 1, 0]]]]],
    ['a vector that starts at zero', [TYPE.vectors, false, ['default', [O, [0, 5]]]]],
    ['a vector beyond 2^53', [TYPE.vectors, false, ['default', [O, [1, Number.MAX_SAFE_INTEGER]]]]],
    ['a duplicate bucket', [TYPE.vectors, false, ['default', [], 'default', []]]],
    [
      'a duplicate bucket in a digest',
      [TYPE.digest, 1, Array.from({ length: 2 }, () => ['a', new Uint8Array(16), new Uint8Array(16)]).flat()],
    ],
    ['a hash of 15 bytes', [TYPE.digest, 1, ['a', new Uint8Array(15), new Uint8Array(16)]]],
    ['a list with a truncated row', [TYPE.digest, 1, ['a', new Uint8Array(16)]]],
    ['a name that is too long', [TYPE.goodbye, 'x'.repeat(1025), '']],
    ['too many addresses', [TYPE.peers, Array.from({ length: 1025 }, () => ['u', O, 'n']).flat()]],
    ['a number instead of a boolean', [TYPE.vectors, 1, []]],
  ])('rejects %s', (_, list) => {
    expect(() => decodeMessage(packList(list))).toThrow(MalformedMessage);
  });

  test('rejects strings that are not valid UTF-8', () => {
    const valid = encodeMessage({ type: 'cancel', request: 1, reason: 'abcd' });
    const forms = [
      [0xed, 0xa0, 0x80, 0x41],
      [0xc0, 0x80, 0x41, 0x41],
      [0xf5, 0x80, 0x80, 0x80],
      [0x41, 0x41, 0x41, 0xc3],
      [0xff, 0xfe, 0x41, 0x41],
    ];
    for (const form of forms) {
      const bytes = valid.slice();
      bytes.set(form, bytes.length - 4);
      expect(() => decodeMessage(bytes)).toThrow('string is not valid UTF-8');
    }
    const surrogate = [TYPE.listing, 1, 0, 'a', [O], [0, 1, 1, '\ud800', 5]];
    expect(() => decodeMessage(packList(surrogate))).toThrow(MalformedMessage);
  });

  test('decodes a huge list of claims in linear time', () => {
    const started = performance.now();
    // Pairs of a gap of 2 and a length of 0.
    const gaps = Array.from({ length: 300_000 }, (_, i) => (i % 2 === 0 ? 2 : 0));
    const bytes = packList([TYPE.chunk, 1, 0, [], [O, gaps], false, true, 0, 0n]);
    expect(decodeMessage(bytes).type).toBe('chunk');
    expect(performance.now() - started).toBeLessThan(3000);
  });
});

test.each([2, 99])('names the versions if a hello of protocol %i has other fields', (version) => {
  const hello = packList([TYPE.hello, [version, version], 'rumeur']);
  expect(() => decodeMessage(hello)).toThrow(`supports protocol versions ${version} to ${version}`);
});
