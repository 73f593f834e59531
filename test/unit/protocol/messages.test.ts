import { describe, expect, test } from '@jest/globals';
import { toHex } from '../../../src/model/base/bytes.ts';
import {
  DEFAULT_BUCKET,
  type WriterId,
  type PeerId,
  type PeerSessionId,
} from '../../../src/model/base/ids.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import { STAMP_ZERO, createStamp } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { decodeMessage, encodeMessage } from '../../../src/protocol/codec.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import { NO_STATUS_STAMPS } from '../../../src/protocol/member-records.ts';

const A = 'AAAAAAAAAAAAAAAAAAAAA' as WriterId;
const B = 'BBBBBBBBBBBBBBBBBBBBB' as WriterId;
const NOW = 1_700_000_000_000;
const hash = (byte: number): Uint8Array => new Uint8Array(16).fill(byte);
const vector = new VersionVector([
  [A, [1, 5, 8, 300]],
  [B, [2, 2]],
]);
const context = new VersionVector([
  [A, [300, 300]],
  [B, [2, 2]],
]);
const digest = { bucket: DEFAULT_BUCKET, vectorHash: hash(1), stateHash: hash(2) };
const op = { writerId: A, seq: 301, stamp: createStamp(NOW, 7), key: 'é', value: '42' };
const frame = Frame.of(
  DEFAULT_BUCKET,
  [op, { ...op, seq: 303, stamp: createStamp(NOW, 8), value: null, context }].map(sealEntry),
);
const short = (byte: number): Uint8Array => new Uint8Array(8).fill(byte);
const P = 'PPPPPPPPPPPPPPPPPPPPP' as PeerId;

/** One message of each type, and the bytes that every version of the protocol must produce for it. */
const WIRE: readonly (readonly [PeerMessage, string])[] = [
  [
    {
      type: 'hello',
      protocol: [2, 2],
      cluster: 'rumeur',
      peer: P,
      session: 'SSSSSSSSSSSSSSSSSSSSS' as PeerSessionId,
      name: 'one',
      url: null,
      clock: NOW,
      version: '0.1.0',
      buckets: [{ ...digest, policy: 'lww' }],
      links: 3,
      partialViewPeers: 200,
    },
    '9c01920202a672756d657572b5505050505050505050505050505050505050505050b5535353535353535353535353535353535353535353a36f6e65c0cf0000018bcfe56800a5302e312e3094a764656661756c74a36c7777c41001010101010101010101010101010101c4100202020202020202020202020202020203ccc8',
  ],
  [{ type: 'goodbye', code: 'LEAVING', reason: 'bye' }, '9302a74c454156494e47a3627965'],
  [
    { type: 'push', hops: 1, frame },
    '0101000074ca2aa8a00000009e00000079000000020000000000000000d0724007000068e5cf8b01414141414141414141414141414141414141414141010764656661756c740200000089b0243202000000045d30290000000007000068e5cf8b010200000008000068e5cf8b015b22c3a9222c22c3a9225d9291b542424242424242424242424242424242424242424292c0940092cd012c00019202003432',
  ],
  [
    { type: 'digest', round: 3, buckets: [digest], membersHash: hash(3) },
    '94040393a764656661756c74c41001010101010101010101010101010101c41002020202020202020202020202020202c41003030303030303030303030303030303',
  ],
  [{ type: 'same', round: 3 }, '920503'],
  [
    { type: 'vectors', reply: true, buckets: [[DEFAULT_BUCKET, vector]] },
    '9306c392a764656661756c7494b541414141414141414141414141414141414141414194010403cd0124b5424242424242424242424242424242424242424242920200',
  ],
  [
    {
      type: 'deltaRequest',
      request: 9,
      bucket: DEFAULT_BUCKET,
      vector,
      gcWatermark: new VersionVector(),
      horizon: NOW + 60_000,
      credit: 8,
    },
    '970709a764656661756c7494b541414141414141414141414141414141414141414194010403cd0124b542424242424242424242424242424242424242424292020090cf0000018bcfe6526008',
  ],
  [
    {
      type: 'chunk',
      request: 9,
      n: 0,
      frames: [frame],
      claims: new VersionVector([[B, [3, 4, 6, 6]]]),
      exact: false,
      last: true,
      deferredUntil: 0,
      seenUpTo: STAMP_ZERO,
    },
    '9908090091c4a00100000074ca2aa8a00000009e00000079000000020000000000000000d0724007000068e5cf8b01414141414141414141414141414141414141414141010764656661756c740200000089b0243202000000045d30290000000007000068e5cf8b010200000008000068e5cf8b015b22c3a9222c22c3a9225d9291b542424242424242424242424242424242424242424292c0940092cd012c0001920200343292b54242424242424242424242424242424242424242429403010200c2c300cf0000000000000000',
  ],
  [{ type: 'credit', request: 9, chunks: 1 }, '93090901'],
  [{ type: 'cancel', request: 9, reason: 'no' }, '930a09a26e6f'],
  [{ type: 'repairRequired', request: 9 }, '920b09'],
  [{ type: 'ping', id: 1, clock: NOW }, '930c01cf0000018bcfe56800'],
  [{ type: 'pong', id: 1, clock: NOW }, '930d01cf0000018bcfe56800'],
  [
    { type: 'peers', addresses: [{ url: 'http://a:1', id: P, name: 'a' }] },
    '920e93aa687474703a2f2f613a31b5505050505050505050505050505050505050505050a161',
  ],
  [{ type: 'ack', bytes: 262_144 }, '920fce00040000'],
  [
    {
      type: 'compare',
      request: 4,
      n: 1,
      bucket: DEFAULT_BUCKET,
      blocks: [
        { writerId: A, level: 1, index: 0, sum: short(1) },
        { writerId: A, level: 1, index: 1, sum: short(2) },
        { writerId: A, level: 1, index: 3, sum: short(3) },
        { writerId: B, level: 1, index: 4, sum: short(4) },
      ],
    },
    '96100401a764656661756c7492b5414141414141414141414141414141414141414141b54242424242424242424242424242424242424242429c000100c41001010101010101010202020202020202000103c4080303030303030303010104c4080404040404040404',
  ],
  [
    {
      type: 'differ',
      request: 4,
      n: 0,
      blocks: [0, 1, 300],
      start: { vector, gcWatermark: new VersionVector() },
    },
    '95110400930001cd012b9294b541414141414141414141414141414141414141414194010403cd0124b542424242424242424242424242424242424242424292020090',
  ],
  [
    {
      type: 'listing',
      request: 4,
      n: 2,
      bucket: DEFAULT_BUCKET,
      items: [{ writerId: A, seq: 7, stamp: createStamp(NOW), key: 'k', check: 0x05050505 }],
    },
    '96120402a764656661756c7491b5414141414141414141414141414141414141414141950007cf018bcfe568000000a16bce05050505',
  ],
  [
    { type: 'answer', request: 4, n: 2, drop: [2, 4], frames: [frame], answered: 5 },
    '9613040292020291c4a00100000074ca2aa8a00000009e00000079000000020000000000000000d0724007000068e5cf8b01414141414141414141414141414141414141414141010764656661756c740200000089b0243202000000045d30290000000007000068e5cf8b010200000008000068e5cf8b015b22c3a9222c22c3a9225d9291b542424242424242424242424242424242424242424292c0940092cd012c0001920200343205',
  ],
  [
    {
      type: 'roster',
      full: true,
      members: [{ peer: P, number: createStamp(NOW), ...NO_STATUS_STAMPS, downUpTo: createStamp(NOW) }],
    },
    '9314c396b5505050505050505050505050505050505050505050cf018bcfe56800000000cf018bcfe5680000000000',
  ],
  [
    {
      type: 'members',
      records: [
        {
          peer: P,
          name: 'one',
          url: 'http://one:1',
          number: createStamp(NOW),
          writerIds: [A, B],
          vectors: [[DEFAULT_BUCKET, vector]],
          ...NO_STATUS_STAMPS,
        },
      ],
    },
    '931592b5414141414141414141414141414141414141414141b54242424242424242424242424242424242424242429ab5505050505050505050505050505050505050505050a36f6e65cf018bcfe56800000092000192a764656661756c74940094010403cd012401920200ac687474703a2f2f6f6e653a3100000000',
  ],
];

describe('the wire format', () => {
  test.each(WIRE.map(([message, bytes]) => [message.type, message, bytes] as const))(
    'encodes and decodes %s with the expected bytes',
    (_, message, bytes) => {
      expect(toHex(encodeMessage(message))).toBe(bytes);
      const wireBytes = new Uint8Array(Buffer.from(bytes, 'hex'));
      const decoded = decodeMessage(wireBytes);
      expect(toHex(encodeMessage(decoded))).toBe(bytes);
    },
  );

  test('the examples cover all message types of version 2', () => {
    const messages = WIRE.map(([message]) => message).filter(({ type }) => type !== 'push');
    // The type number follows the one-byte list header.
    const numbers = messages.map((message) => encodeMessage(message)[1]);
    // Type number 3 is obsolete. It formerly identified the `push` message.
    const obsoleteType = 3;
    const allTypes = Array.from({ length: 21 }, (_, i) => i + 1);
    expect(numbers).toEqual(allTypes.filter((type) => type !== obsoleteType));
  });
});
