/*
 * The container of a backup: a preamble, then compressed blocks. Each block ends with a SHA-256 digest that
 * also covers the previous digest, so a reader detects a changed, missing or reordered block before it
 * decompresses the block. docs/internals/storage.md specifies the layout.
 */
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { brotliCompress, brotliDecompress, constants } from 'node:zlib';
import { RumeurError } from '../../model/base/errors.ts';

/** The format version that this build writes, and the highest that it reads. */
export const BACKUP_FORMAT = 1;
export const BLOCK_KINDS = { header: 1, entries: 2, end: 3 } as const;

const MAGIC = Buffer.from('RUMEURBK');
/** The version follows the magic bytes twice, so that a flipped bit is not mistaken for a newer format. */
const VERSION_AT = MAGIC.length;
const VERSION_COPY_AT = VERSION_AT + 2;
const PREAMBLE_BYTES = VERSION_COPY_AT + 2;
/** A block starts with its kind (1 byte) and its compressed length (4 bytes). */
const PREFIX_BYTES = 5;
const DIGEST_BYTES = 32;
/** The maximum size of a block's content, before and after compression. */
const MAX_BLOCK_BYTES = 128 * 2 ** 20;
/** Most blocks fit into one output buffer of this size, and so need only one task of the thread pool. */
const chunkSize = 128 * 2 ** 10;

export interface BackupBlock {
  readonly kind: number;
  readonly content: Buffer;
}

const PROBLEMS = {
  foreign: ['this is not a Rumeur backup', 'use a file from "backup create"; "import" reads exports'],
  newer: ['the backup has a newer format', 'upgrade Rumeur to the version that wrote the backup'],
  truncated: ['the backup is truncated', 'copy the file again, or use an earlier backup'],
  corrupt: ['the backup is corrupt', 'copy the file again, or use an earlier backup'],
} as const;

export function createInvalidError(reason: keyof typeof PROBLEMS, detail: string): RumeurError {
  const [problem, hint] = PROBLEMS[reason];
  return new RumeurError('BACKUP_INVALID', `${problem}: ${detail}`, { hint, details: { reason } });
}

const chainDigest = (previous: Buffer, prefix: Buffer, stored: Buffer): Buffer =>
  createHash('sha256').update(previous).update(prefix).update(stored).digest();

/** Yields the preamble, the blocks and the end block. */
export async function* encodeBlocks(blocks: AsyncIterable<BackupBlock>): AsyncGenerator<Uint8Array, void> {
  const preamble = Buffer.alloc(PREAMBLE_BYTES);
  preamble.set(MAGIC);
  preamble.writeUInt16LE(BACKUP_FORMAT, VERSION_AT);
  preamble.writeUInt16LE(BACKUP_FORMAT, VERSION_COPY_AT);
  // For the first block, the preamble takes the place of the previous digest.
  let digest: Buffer = preamble;
  const encode = async ({ kind, content }: BackupBlock): Promise<Buffer> => {
    const params = { [constants.BROTLI_PARAM_QUALITY]: 1 };
    const stored = await promisify(brotliCompress)(content, { chunkSize, params });
    if (Math.max(content.length, stored.length) > MAX_BLOCK_BYTES) {
      throw new RumeurError('TOO_LARGE', `a backup block would exceed ${MAX_BLOCK_BYTES} bytes`, {
        hint: 'all siblings of a key must fit into one block: resolve the conflicts of large values',
      });
    }
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt8(kind, 0);
    prefix.writeUInt32LE(stored.length, 1);
    digest = chainDigest(digest, prefix, stored);
    return Buffer.concat([prefix, stored, digest]);
  };
  yield preamble;
  for await (const block of blocks) yield await encode(block);
  yield await encode({ kind: BLOCK_KINDS.end, content: Buffer.alloc(0) });
}

/**
 * Yields the blocks before the end block.
 * @throws RumeurError `BACKUP_INVALID`
 */
export async function* decodeBlocks(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<BackupBlock, void> {
  const input = new ByteReader(bytes[Symbol.asyncIterator]());
  try {
    const preamble = await input.readAtMost(PREAMBLE_BYTES);
    checkPreamble(preamble);
    let digest = preamble;
    for (;;) {
      const where = `the block at byte ${input.offset}`;
      const prefix = await input.read(PREFIX_BYTES);
      const kind = prefix.readUInt8(0);
      const length = prefix.readUInt32LE(1);
      if (length > MAX_BLOCK_BYTES) throw createInvalidError('corrupt', `${where} is too large`);
      const stored = await input.read(length);
      digest = chainDigest(digest, prefix, stored);
      const storedDigest = await input.read(DIGEST_BYTES);
      if (!digest.equals(storedDigest)) {
        throw createInvalidError('corrupt', `${where} has a wrong checksum`);
      }
      if (kind === BLOCK_KINDS.end) break;
      const options = { chunkSize, maxOutputLength: MAX_BLOCK_BYTES };
      const content = await promisify(brotliDecompress)(stored, options).catch(() => {
        throw createInvalidError(
          'corrupt',
          `${where} does not decompress to at most ${MAX_BLOCK_BYTES} bytes`,
        );
      });
      yield { kind, content };
    }
    const trailing = await input.readAtMost(1);
    if (trailing.length > 0) throw createInvalidError('corrupt', 'bytes follow its end');
  } finally {
    await input.source.return?.();
  }
}

function checkPreamble(preamble: Buffer): void {
  // A file that ends within the magic bytes is truncated, not foreign.
  const start = preamble.subarray(0, MAGIC.length);
  const expectedStart = MAGIC.subarray(0, start.length);
  if (!start.equals(expectedStart)) {
    throw createInvalidError('foreign', `it does not start with "${MAGIC.toString()}"`);
  }
  if (preamble.length < PREAMBLE_BYTES) {
    throw createInvalidError('truncated', `it has ${preamble.length} bytes`);
  }
  const format = preamble.readUInt16LE(VERSION_AT);
  if (format === 0 || format !== preamble.readUInt16LE(VERSION_COPY_AT)) {
    throw createInvalidError('corrupt', 'its format version is invalid');
  }
  if (format > BACKUP_FORMAT) {
    throw createInvalidError('newer', `got version ${format}, but this build reads up to ${BACKUP_FORMAT}`);
  }
}

/** Reads pieces of a chosen length from a stream of chunks. */
class ByteReader {
  readonly source: AsyncIterator<Uint8Array, unknown>;
  offset = 0;
  #rest: Uint8Array = Buffer.alloc(0);

  constructor(source: AsyncIterator<Uint8Array, unknown>) {
    this.source = source;
  }

  async read(length: number): Promise<Buffer> {
    const bytes = await this.readAtMost(length);
    if (bytes.length === length) return bytes;
    throw createInvalidError('truncated', `it ends after ${this.offset} bytes, without an end block`);
  }

  /** Returns fewer bytes only at the end of the stream. */
  async readAtMost(length: number): Promise<Buffer> {
    const parts: Uint8Array[] = [];
    const end = this.offset + length;
    while (this.offset < end) {
      if (this.#rest.length === 0) {
        const next = await this.source.next();
        if (next.done === true) break;
        this.#rest = next.value;
      }
      const part = this.#rest.subarray(0, end - this.offset);
      this.#rest = this.#rest.subarray(part.length);
      this.offset += part.length;
      parts.push(part);
    }
    return Buffer.concat(parts);
  }
}
