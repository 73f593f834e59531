import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { Frame } from '../../protocol/frame/frame.ts';
import { FRAME_LENGTH_OFFSET, readHeaderSize } from '../../protocol/frame/layout.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import { type ChangeMetadata, type Checkpoint, isEmpty } from '../metadata/metadata-records.ts';
import type { FileSystem } from './file-system.ts';

const MAGIC = Buffer.from('RLOG');
const HEADER_BYTES = 32;

// The offsets of the fields in a record's header. See docs/internals/storage.md.
const CHECKSUM_AT = 4;
const LENGTH_AT = 8;
const METADATA_LENGTH_AT = 12;
const FLUSHED_LENGTH_AT = 16;
const TYPE_AT = 24;
/** The checksum covers everything after its own field. */
const CHECKED_FROM = LENGTH_AT;

/** Enough of a frame for `readHeaderSize`. */
const FRAME_PREFIX_BYTES = 64;

// The values of the type field.
const CHECKPOINT = 1;
const CHANGE = 2;

export type RecordContent =
  | { readonly kind: 'checkpoint'; readonly metadata: Checkpoint }
  | { readonly kind: 'change'; readonly metadata: ChangeMetadata; readonly frames: readonly Frame[] };

/** A decoded record, with its position in the file. */
export type LogRecord = RecordContent & {
  readonly at: number;
  readonly length: number;
  /** How many bytes of the file had been flushed when the record was written. */
  readonly flushedLength: number;
};

interface RecordSpan {
  readonly at: number;
  readonly end: number;
  readonly record: LogRecord | undefined;
}

/** What a reader reads and verifies: the headers of a record and of its frames, or the values too. */
export type Verification = 'headers' | 'values';

const NO_FRAMES: readonly Frame[] = [];

/**
 * Encodes the header and metadata of a record. The record's frames are not included: they are written
 * unchanged after the header. Call `sealHeader` on the result before writing it.
 */
export function encodeHeader(content: RecordContent): Buffer {
  const frames = content.kind === 'checkpoint' ? NO_FRAMES : content.frames;
  const hasNoMetadata = content.kind === 'change' && isEmpty(content.metadata);
  const metadata = hasNoMetadata ? '' : JSON.stringify(content.metadata);
  const size = hasNoMetadata ? HEADER_BYTES : HEADER_BYTES + Buffer.byteLength(metadata);
  const bytes = Buffer.alloc(size);
  bytes.set(MAGIC);
  const length = frames.reduce((sum, frame) => sum + frame.length, size);
  bytes.writeUInt32LE(length, LENGTH_AT);
  bytes.writeUInt32LE(size - HEADER_BYTES, METADATA_LENGTH_AT);
  bytes[TYPE_AT] = content.kind === 'checkpoint' ? CHECKPOINT : CHANGE;
  if (!hasNoMetadata) bytes.write(metadata, HEADER_BYTES);
  return bytes;
}

/** Sets the flushed length and the checksum of a header that will be written at offset `at` of this file. */
export function sealHeader(header: Buffer, name: string, at: number, flushedLength: number): Buffer {
  header.writeDoubleLE(flushedLength, FLUSHED_LENGTH_AT);
  header.writeUInt32LE(checksum(header, name, at), CHECKSUM_AT);
  return header;
}

/**
 * Computes the checksum of a record. The checksum also covers the file name and the record's offset. This
 * prevents two kinds of data from being accepted as a record: a stale disk block, and a stored value that
 * imitates a record.
 */
function checksum(header: Buffer, name: string, at: number): number {
  const seed = crc32(`${name} ${at}`);
  return crc32(header.subarray(CHECKED_FROM), seed);
}

/** Reads the records of a file through a read-ahead buffer. Values are read only if they must be verified. */
export class RecordReader {
  readonly #fs: Pick<FileSystem, 'read'>;
  readonly #name: string;
  #buffer: Buffer = Buffer.alloc(0);
  #bufferAt = 0;

  constructor(fs: Pick<FileSystem, 'read'>, name: string) {
    this.#fs = fs;
    this.#name = name;
  }

  /**
   * Returns the record at this offset, or `undefined` if there is no intact record. If only the headers are
   * verified, pass a change record to `unloadFrames` before reading its values.
   */
  read(at: number, verification: Verification): LogRecord | undefined {
    const header = this.#bytes(at, HEADER_BYTES);
    if (header.length < HEADER_BYTES) return undefined;
    if (!header.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
    const length = header.readUInt32LE(LENGTH_AT);
    const metadataLength = header.readUInt32LE(METADATA_LENGTH_AT);
    const flushedLength = header.readDoubleLE(FLUSHED_LENGTH_AT);
    const size = HEADER_BYTES + metadataLength;
    // Check the type byte first. A stored value could imitate a record, but values are JSON text, which never
    // contains a valid type byte. Such a value is therefore rejected here, before it can cause a large read.
    const hasValidType = header[TYPE_AT] === CHECKPOINT || header[TYPE_AT] === CHANGE;
    if (!hasValidType || size > length) return undefined;
    const headerBytes = this.#bytes(at, size);
    if (headerBytes.length < size) return undefined;
    if (checksum(headerBytes, this.#name, at) !== headerBytes.readUInt32LE(CHECKSUM_AT)) return undefined;
    const metadata: unknown =
      metadataLength === 0 ? {} : JSON.parse(headerBytes.toString('utf8', HEADER_BYTES));
    const position = { at, length, flushedLength };
    if (headerBytes[TYPE_AT] === CHECKPOINT) {
      return { kind: 'checkpoint', metadata: metadata as Checkpoint, ...position };
    }
    const checksValues = verification === 'values';
    const frames = this.#frames(at + size, at + length, checksValues);
    return frames && { kind: 'change', metadata: metadata as ChangeMetadata, frames, ...position };
  }

  #frames(from: number, end: number, checksValues: boolean): Frame[] | undefined {
    const frames: Frame[] = [];
    for (let at = from; at < end;) {
      const frame = this.#frame(at, checksValues);
      if (frame === undefined) return undefined;
      frames.push(frame);
      at += frame.length;
    }
    return frames;
  }

  #frame(at: number, checksValues: boolean): Frame | undefined {
    const size = readHeaderSize(this.#bytes(at, FRAME_PREFIX_BYTES));
    if (size === undefined) return undefined;
    const headerBytes = this.#bytes(at, size);
    if (headerBytes.length < size) return undefined;
    const length = headerBytes.readUInt32LE(FRAME_LENGTH_OFFSET);
    const bytes = checksValues ? this.#bytes(at, length) : headerBytes;
    if (checksValues && bytes.length < length) return undefined;
    try {
      const frame = Frame.fromHeader(bytes);
      if (checksValues && !frame.verifyChecksums()) return undefined;
      return frame;
    } catch (error) {
      if (error instanceof MalformedMessage) return undefined;
      throw error;
    }
  }

  /**
   * Yields the records in the first `length` bytes of the file. A corrupt range is yielded as a span without
   * a `record` field. That span ends at the next offset where a record could start.
   */
  *all(length: number, verification: Verification): Iterable<RecordSpan> {
    for (let at = 0; at < length;) {
      const record = this.read(at, verification);
      let end: number;
      if (record) end = at + record.length;
      else end = Math.min(length, this.next(at) ?? length);
      yield { at, end, record };
      at = end;
    }
  }

  /** Returns the offset of the next magic number after `after`, or `undefined` if there is none. */
  next(after: number): number | undefined {
    let at = after + 1;
    for (;;) {
      // Search the current buffer before reading more of the file, because the buffer may contain many more
      // magic numbers.
      const available = this.#bytes(at, MAGIC.length);
      if (available.length < MAGIC.length) return undefined;
      const rest = this.#buffer.subarray(at - this.#bufferAt);
      const found = rest.indexOf(MAGIC);
      if (found >= 0) return at + found;
      // A magic number may begin in the last bytes of the buffer.
      at += rest.length - MAGIC.length + 1;
    }
  }

  #bytes(at: number, length: number): Buffer {
    const start = at - this.#bufferAt;
    if (start < 0 || start + length > this.#buffer.length) {
      this.#buffer = this.#fs.read(this.#name, at, Math.max(READ_AHEAD_BYTES, length));
      this.#bufferAt = at;
      return this.#buffer.subarray(0, length);
    }
    return this.#buffer.subarray(start, start + length);
  }
}

const READ_AHEAD_BYTES = 2 ** 20;
