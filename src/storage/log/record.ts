import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { Frame } from '../../protocol/frame/frame.js';
import { headSize } from '../../protocol/frame/layout.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import type { ChangeNote, HeadNote } from '../state/metadata-records.js';
import type { Port } from './file-system.js';

/** `RLOG`. */
const MAGIC = Buffer.from('RLOG');
const HEADER = 32;
const CHECKED_FROM = 8;
const HEAD = 1;
const CHANGE = 2;

export type Said =
  | { readonly kind: 'head'; readonly note: HeadNote }
  | { readonly kind: 'change'; readonly note: ChangeNote; readonly frames: readonly Frame[] };

/** A record as it was read. */
export type LogRecord = Said & {
  readonly at: number;
  readonly length: number;
  /** How long the file was on the disk when the record was written: all before that place had been flushed. */
  readonly from: number;
};

interface Found {
  readonly at: number;
  readonly end: number;
  readonly record: LogRecord | undefined;
}

const NO_FRAMES: readonly Frame[] = [];

/** All of it but the frames, whose bytes follow as they are. It counts when it has been sealed. */
export function encodeHeader(said: Said): Buffer {
  const frames = said.kind === 'head' ? NO_FRAMES : said.frames;
  const isSilent = said.kind === 'change' && isEmpty(said.note);
  const note = isSilent ? '' : JSON.stringify(said.note);
  const size = HEADER + Buffer.byteLength(note);
  const bytes = Buffer.alloc(size);
  bytes.set(MAGIC);
  bytes.writeUInt32LE(
    frames.reduce((sum, frame) => sum + frame.length, size),
    8,
  );
  bytes.writeUInt32LE(size - HEADER, 12);
  bytes[24] = said.kind === 'head' ? HEAD : CHANGE;
  bytes.write(note, HEADER);
  return bytes;
}

/** Before the header is written, at this place of this file. @param from see `LogRecord` */
export function seal(header: Buffer, name: string, at: number, from: number): Buffer {
  header.writeDoubleLE(from, 16);
  header.writeUInt32LE(checksum(header, name, at), 4);
  return header;
}

/** Of a header and its place: what a file that is gone has left on the disk, or what a peer has made up, is no record here. */
const checksum = (header: Buffer, name: string, at: number): number =>
  crc32(header.subarray(CHECKED_FROM), crc32(`${name} ${at}`));

function isEmpty(note: ChangeNote): boolean {
  for (const _ in note) return false;
  return true;
}

/** Reads the records of a file, a large piece at a time; values that lie beyond it are passed over. */
export class RecordReader {
  readonly #port: Pick<Port, 'read'>;
  readonly #name: string;
  #piece: Buffer = Buffer.alloc(0);
  #pieceAt = 0;

  constructor(port: Pick<Port, 'read'>, name: string) {
    this.#port = port;
    this.#name = name;
  }

  /**
   * @param isThorough whether the values are looked at too
   * @returns `undefined` where there is no whole record. Its frames have their heads at hand, and no shelf yet
   */
  read(at: number, isThorough: boolean): LogRecord | undefined {
    const header = this.#bytes(at, HEADER);
    if (header.length < HEADER || !header.subarray(0, 4).equals(MAGIC)) return undefined;
    const [length, noteLength, from] = [
      header.readUInt32LE(8),
      header.readUInt32LE(12),
      header.readDoubleLE(16),
    ];
    const size = HEADER + noteLength;
    // No value that is JSON has such a byte: of what only looks like a record no more is read.
    const isKnown = header[24] === HEAD || header[24] === CHANGE;
    if (!isKnown || size > length) return undefined;
    const head = this.#bytes(at, size);
    if (head.length < size || checksum(head, this.#name, at) !== head.readUInt32LE(4)) return undefined;
    const note: unknown = noteLength === 0 ? {} : JSON.parse(head.toString('utf8', HEADER));
    const about = { at, length, from };
    if (head[24] === HEAD) return { kind: 'head', note: note as HeadNote, ...about };
    const frames = this.#frames(at + size, at + length, isThorough);
    return frames && { kind: 'change', note: note as ChangeNote, frames, ...about };
  }

  #frames(from: number, end: number, isThorough: boolean): Frame[] | undefined {
    const frames: Frame[] = [];
    for (let at = from; at < end;) {
      const frame = this.#frame(at, isThorough);
      if (frame === undefined) return undefined;
      frames.push(frame);
      at += frame.length;
    }
    return frames;
  }

  #frame(at: number, isThorough: boolean): Frame | undefined {
    const size = headSize(this.#bytes(at, 64));
    if (size === undefined) return undefined;
    const head = this.#bytes(at, size);
    if (head.length < size) return undefined;
    const length = head.readUInt32LE(8);
    const bytes = isThorough ? this.#bytes(at, length) : head;
    if (isThorough && bytes.length < length) return undefined;
    try {
      const frame = Frame.ofHead(bytes);
      return isThorough && !frame.isSound() ? undefined : frame;
    } catch (error) {
      if (error instanceof MalformedMessage) return undefined;
      throw error;
    }
  }

  /**
   * What lies in the file up to this length, record by record. Where one is missing `record` is too, up to what looks like the next.
   * @param isThorough as `read`
   */
  *all(length: number, isThorough: boolean): Iterable<Found> {
    for (let at = 0; at < length;) {
      const record = this.read(at, isThorough);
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
      const rest = this.#piece.subarray(at - this.#pieceAt);
      const found = rest.indexOf(MAGIC);
      if (found >= 0) return at + found;
      at += rest.length - MAGIC.length + 1;
    }
  }

  #bytes(at: number, length: number): Buffer {
    const start = at - this.#pieceAt;
    if (start < 0 || start + length > this.#piece.length) {
      this.#piece = this.#port.read(this.#name, at, Math.max(PIECE, length));
      this.#pieceAt = at;
      return this.#piece.subarray(0, length);
    }
    return this.#piece.subarray(start, start + length);
  }
}

const PIECE = 2 ** 20;
