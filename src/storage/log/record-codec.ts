import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { Frame } from '../../protocol/frame/frame.js';
import { readHeadSize } from '../../protocol/frame/layout.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import type { ChangeMetadata, Checkpoint } from '../metadata/metadata-records.js';
import type { FileSystem } from './file-system.js';

/** `RLOG`. */
const MAGIC = Buffer.from('RLOG');
const HEADER_BYTES = 32;
const CHECKED_FROM = 8;
const CHECKPOINT = 1;
const CHANGE = 2;

export type RecordContent =
  | { readonly kind: 'checkpoint'; readonly metadata: Checkpoint }
  | { readonly kind: 'change'; readonly metadata: ChangeMetadata; readonly frames: readonly Frame[] };

/** A record as it was read. */
export type LogRecord = RecordContent & {
  readonly at: number;
  readonly length: number;
  /** How long the file was on the disk when the record was written: all before that place had been flushed. */
  readonly from: number;
};

interface RecordSpan {
  readonly at: number;
  readonly end: number;
  readonly record: LogRecord | undefined;
}

const NO_FRAMES: readonly Frame[] = [];

/** All of it but the frames, whose bytes follow as they are. It counts when it has been sealed. */
export function encodeHeader(content: RecordContent): Buffer {
  const frames = content.kind === 'checkpoint' ? NO_FRAMES : content.frames;
  const hasNoMetadata = content.kind === 'change' && isEmpty(content.metadata);
  const metadata = hasNoMetadata ? '' : JSON.stringify(content.metadata);
  const size = HEADER_BYTES + Buffer.byteLength(metadata);
  const bytes = Buffer.alloc(size);
  bytes.set(MAGIC);
  bytes.writeUInt32LE(
    frames.reduce((sum, frame) => sum + frame.length, size),
    8,
  );
  bytes.writeUInt32LE(size - HEADER_BYTES, 12);
  bytes[24] = content.kind === 'checkpoint' ? CHECKPOINT : CHANGE;
  bytes.write(metadata, HEADER_BYTES);
  return bytes;
}

/** Before the header is written, at this place of this file. @param from see `LogRecord` */
export function sealHeader(header: Buffer, name: string, at: number, from: number): Buffer {
  header.writeDoubleLE(from, 16);
  header.writeUInt32LE(checksum(header, name, at), 4);
  return header;
}

/** Of a header and its place: what a file that is gone has left on the disk, or what a peer has made up, is no record here. */
const checksum = (header: Buffer, name: string, at: number): number =>
  crc32(header.subarray(CHECKED_FROM), crc32(`${name} ${at}`));

function isEmpty(metadata: ChangeMetadata): boolean {
  for (const _ in metadata) return false;
  return true;
}

/** Reads the records of a file, a large piece at a time; values that lie beyond it are passed over. */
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
   * @param checksValues whether the values are looked at too
   * @returns `undefined` where there is no whole record. Its frames have their heads at hand, and no shelf yet
   */
  read(at: number, checksValues: boolean): LogRecord | undefined {
    const header = this.#bytes(at, HEADER_BYTES);
    if (header.length < HEADER_BYTES || !header.subarray(0, 4).equals(MAGIC)) return undefined;
    const [length, metadataLength, from] = [
      header.readUInt32LE(8),
      header.readUInt32LE(12),
      header.readDoubleLE(16),
    ];
    const size = HEADER_BYTES + metadataLength;
    // No value that is JSON has such a byte: of what only looks like a record no more is read.
    const isKnown = header[24] === CHECKPOINT || header[24] === CHANGE;
    if (!isKnown || size > length) return undefined;
    const head = this.#bytes(at, size);
    if (head.length < size || checksum(head, this.#name, at) !== head.readUInt32LE(4)) return undefined;
    const metadata: unknown = metadataLength === 0 ? {} : JSON.parse(head.toString('utf8', HEADER_BYTES));
    const about = { at, length, from };
    if (head[24] === CHECKPOINT) return { kind: 'checkpoint', metadata: metadata as Checkpoint, ...about };
    const frames = this.#frames(at + size, at + length, checksValues);
    return frames && { kind: 'change', metadata: metadata as ChangeMetadata, frames, ...about };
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
    const size = readHeadSize(this.#bytes(at, 64));
    if (size === undefined) return undefined;
    const head = this.#bytes(at, size);
    if (head.length < size) return undefined;
    const length = head.readUInt32LE(8);
    const bytes = checksValues ? this.#bytes(at, length) : head;
    if (checksValues && bytes.length < length) return undefined;
    try {
      const frame = Frame.fromHead(bytes);
      return checksValues && !frame.verifyChecksums() ? undefined : frame;
    } catch (error) {
      if (error instanceof MalformedMessage) return undefined;
      throw error;
    }
  }

  /**
   * What lies in the file up to this length, record by record. Where one is missing `record` is too, up to what looks like the next.
   * @param checksValues as `read`
   */
  *all(length: number, checksValues: boolean): Iterable<RecordSpan> {
    for (let at = 0; at < length;) {
      const record = this.read(at, checksValues);
      const end = record ? at + record.length : Math.min(length, this.next(at) ?? length);
      yield { at, end, record };
      at = end;
    }
  }

  /** Where the next record after this place may begin; `undefined` when nothing looks like one. */
  next(after: number): number | undefined {
    for (let at = after + 1; ;) {
      // In the piece at hand, as far as it goes: there may be many places that look like one.
      if (this.#bytes(at, MAGIC.length).length < MAGIC.length) return undefined;
      const rest = this.#buffer.subarray(at - this.#bufferAt);
      const found = rest.indexOf(MAGIC);
      if (found >= 0) return at + found;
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
