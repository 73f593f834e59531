import { expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { brotliCompressSync, constants } from 'node:zlib';
import { type BackupBlock, decodeBlocks, encodeBlocks } from '../../../src/backup/format/blocks.js';
import { verifyBackup } from '../../../src/backup/format/read-backup.js';
import type { RumeurError } from '../../../src/index.js';
import { streamBytes } from '../../tools/backup.js';

const GOLDEN = readFileSync(new URL('golden/v1.backup', import.meta.url));

const findProblem = (bytes: Uint8Array): Promise<string> =>
  verifyBackup(streamBytes(bytes)).then(
    () => 'accepted',
    (error: unknown) => {
      const { code, details, message } = error as RumeurError;
      return code === 'BACKUP_INVALID' ? `${String(details?.['reason'])}: ${message}` : String(error);
    },
  );

/** Returns the golden backup with other blocks, and with correct digests. */
async function rewrite(change: (blocks: BackupBlock[]) => BackupBlock[]): Promise<Buffer> {
  const blocks: BackupBlock[] = [];
  for await (const block of decodeBlocks(streamBytes(GOLDEN))) blocks.push(block);
  return buffer(encodeBlocks(Readable.from(change(blocks))));
}

test('a backup is accepted in chunks of any size', async () => {
  const chunks = Array.from(GOLDEN, (byte) => [Buffer.alloc(0), Buffer.of(byte)]).flat();
  expect((await verifyBackup(Readable.from(chunks))).bytes).toBe(GOLDEN.length);
  expect(await findProblem(await rewrite((blocks) => blocks))).toBe('accepted');
});

test('every truncation is rejected', async () => {
  for (let length = 0; length < GOLDEN.length; length++) {
    expect(await findProblem(GOLDEN.subarray(0, length))).toMatch(/^truncated/);
  }
}, 120_000);

test('a flipped bit in any byte is rejected', async () => {
  for (let at = 0; at < GOLDEN.length; at++) {
    for (const bit of at < 64 ? [0, 1, 2, 3, 4, 5, 6, 7] : [at % 8]) {
      const bytes = Buffer.from(GOLDEN);
      bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
      // A larger block length cannot be distinguished from a truncation.
      expect(await findProblem(bytes)).toMatch(at < 8 ? /^foreign/ : /^(corrupt|truncated)/);
    }
  }
}, 120_000);

test('other files, newer formats and trailing bytes are rejected', async () => {
  expect(await findProblem(Buffer.from('{"key":"city","value":"Lyon"}\n'))).toMatch(/^foreign/);
  const newer = Buffer.concat([GOLDEN.subarray(0, 8), Buffer.of(2, 0, 2, 0), GOLDEN.subarray(12)]);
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
])('a backup with correct digests and %s is rejected', async (_name, change, expected) => {
  expect(await findProblem(await rewrite(change))).toMatch(expected);
});

test('decompression stops at the size limit', async () => {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 1 };
  const stored = brotliCompressSync(Buffer.alloc(2 ** 27 + 1), { params });
  const start = Buffer.concat([GOLDEN.subarray(0, 13), Buffer.alloc(4), stored]);
  start.writeUInt32LE(stored.length, 13);
  const bytes = Buffer.concat([start, createHash('sha256').update(start).digest()]);
  expect(await findProblem(bytes)).toMatch(/^corrupt.*does not decompress to at most/);
}, 60_000);
