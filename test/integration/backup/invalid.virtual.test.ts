import { expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { brotliCompressSync, constants } from 'node:zlib';
import { nanoid } from 'nanoid';
import { type BackupBlock, decodeBlocks, encodeBlocks } from '../../../src/backup/format/blocks.ts';
import { verifyBackup } from '../../../src/backup/format/read-backup.ts';
import type { RumeurError } from '../../../src/index.ts';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { sealEntry } from '../../../src/model/entry.ts';
import { createStamp } from '../../../src/model/timestamp.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { streamBytes } from '../../tools/backup.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const GOLDEN = readFileSync(new URL('golden/v1.backup', import.meta.url));
const MAGIC_BYTES = 8;
/** The first block follows the magic bytes and the version fields. */
const FIRST_BLOCK_OFFSET = 12;
/** A block starts with one byte for its kind, and four for its length. */
const FIRST_LENGTH_OFFSET = FIRST_BLOCK_OFFSET + 1;

async function findProblem(bytes: Uint8Array): Promise<string> {
  try {
    await verifyBackup(streamBytes(bytes));
    return 'accepted';
  } catch (error) {
    const { code, details, message } = error as RumeurError;
    if (code !== 'BACKUP_INVALID') return String(error);
    return `${String(details?.['reason'])}: ${message}`;
  }
}

/** Returns the golden backup with other blocks, and with correct digests. */
async function rewrite(change: (blocks: BackupBlock[]) => BackupBlock[]): Promise<Buffer> {
  const blocks: BackupBlock[] = [];
  for await (const block of decodeBlocks(streamBytes(GOLDEN))) blocks.push(block);
  const changed = Readable.from(change(blocks));
  return buffer(encodeBlocks(changed));
}

function buildBlock(value: string): BackupBlock {
  const entry = sealEntry({ key: 'k', writerId: nanoid<WriterId>(), seq: 1, stamp: createStamp(1), value });
  return { kind: 2, content: Frame.of('default' as BucketName, [entry]).bytes };
}

test('a backup is accepted in chunks of any size', async () => {
  const chunks = Array.from(GOLDEN, (byte) => [Buffer.alloc(0), Buffer.of(byte)]).flat();
  const verified = await verifyBackup(Readable.from(chunks));
  expect(verified.bytes).toBe(GOLDEN.length);
  const unchanged = await rewrite((blocks) => blocks);
  expect(await findProblem(unchanged)).toBe('accepted');
});

test('every truncation is rejected', async () => {
  for (let length = 0; length < GOLDEN.length; length++) {
    expect(await findProblem(GOLDEN.subarray(0, length))).toMatch(/^truncated/);
  }
}, 120_000);

test('a flipped bit in any byte is rejected', async () => {
  for (let at = 0; at < GOLDEN.length; at++) {
    // Flip every bit near the start of the file, and one bit of each later byte.
    const bits = at < 64 ? [0, 1, 2, 3, 4, 5, 6, 7] : [at % 8];
    for (const bit of bits) {
      const bytes = Buffer.from(GOLDEN);
      const flipped = bytes.readUInt8(at) ^ (1 << bit);
      bytes.writeUInt8(flipped, at);
      // A larger block length cannot be distinguished from a truncation.
      const expected = at < MAGIC_BYTES ? /^foreign/ : /^(corrupt|truncated)/;
      expect(await findProblem(bytes)).toMatch(expected);
    }
  }
}, 120_000);

test('other files, newer formats and trailing bytes are rejected', async () => {
  expect(await findProblem(Buffer.from('{"key":"city","value":"Lyon"}\n'))).toMatch(/^foreign/);
  const version2 = Buffer.of(2, 0, 2, 0);
  const newer = Buffer.concat([
    GOLDEN.subarray(0, MAGIC_BYTES),
    version2,
    GOLDEN.subarray(FIRST_BLOCK_OFFSET),
  ]);
  expect(await findProblem(newer)).toMatch(/^newer.*version 2/);
  expect(await findProblem(Buffer.concat([GOLDEN, GOLDEN]))).toMatch(/^corrupt/);
});

test.each<[string, (blocks: BackupBlock[]) => BackupBlock[], RegExp]>([
  ['a missing block', (blocks) => blocks.toSpliced(1, 1), /do not match its hash/],
  ['a repeated block', (blocks) => [...blocks, ...blocks.slice(-1)], /do not match its hash/],
  ['buckets out of order', (blocks) => [...blocks, ...blocks.slice(1, 2)], /do not match the buckets/],
  ['no header', (blocks) => blocks.slice(1), /no header/],
  ['an invalid header', () => [{ kind: 1, content: Buffer.from('{}') }], /header is invalid/],
  ['an unknown block', (blocks) => [...blocks, { kind: 9, content: Buffer.of(1) }], /kind 9/],
  ['an invalid frame', (blocks) => [...blocks, { kind: 2, content: Buffer.alloc(99, 1) }], /frame has/],
  ['a value that is not JSON', (blocks) => [...blocks, buildBlock('1,"ok":false')], /not JSON/],
])('a backup with correct digests and %s is rejected', async (_name, change, expected) => {
  const changed = await rewrite(change);
  expect(await findProblem(changed)).toMatch(expected);
});

test('decompression stops at the size limit', async () => {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 1 };
  const oversized = Buffer.alloc(2 ** 27 + 1);
  const stored = brotliCompressSync(oversized, { params });
  const start = Buffer.concat([GOLDEN.subarray(0, FIRST_LENGTH_OFFSET), Buffer.alloc(4), stored]);
  start.writeUInt32LE(stored.length, FIRST_LENGTH_OFFSET);
  const digest = createHash('sha256').update(start).digest();
  const bytes = Buffer.concat([start, digest]);
  expect(await findProblem(bytes)).toMatch(/^corrupt.*does not decompress to at most/);
}, 60_000);
