import type { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { toSmallInteger } from '../../model/base/intervals.ts';
import { MalformedMessage } from '../codec/fields.ts';

/* The byte layout of a frame. docs/internals/protocol.md has the full table. */

/** The first byte of a frame. All other messages are MessagePack arrays, which start with other bytes. */
export const FRAME_KIND = 0x01;

// The offsets of the fixed header fields. Numbers are little-endian.
export const HOPS_OFFSET = 1;
export const CHECKSUM_OFFSET = 4;
export const FRAME_LENGTH_OFFSET = 8;
export const VALUES_AT_OFFSET = 12;
export const KEYS_END_OFFSET = 16;
export const COUNT_OFFSET = 20;
export const FIRST_SEQ_OFFSET = 24;
export const FIRST_STAMP_OFFSET = 32;
export const WRITER_ID_OFFSET = 40;
export const FLAGS_OFFSET = 61;
export const BUCKET_LENGTH_OFFSET = 62;

/** The size of the fixed part of the header, which precedes the bucket name. */
export const FIXED_HEADER_BYTES = 63;
/**
 * The offset at which the checksummed part of the header starts. The kind byte and the hop count are
 * excluded, because the hop count changes in transit.
 */
const CHECKSUM_START = 8;
/** Flag: the sequence numbers or timestamps are not consecutive, so the header lists them for each write. */
export const LISTED = 1;
/** A flag: the header has a metadata section, before the contexts. */
export const HAS_META = 2;
/** A flag: the header has a table of atomic batches, before the keys. */
export const HAS_BATCHES = 4;
/** Flag: all writes have the same timestamp. Used only without `LISTED`. */
export const ONE_STAMP = 8;
/** The metadata section begins with its length in bytes, as a u32. */
export const META_PREFIX = 4;
/**
 * The size of one header row. Each write has a row that holds the end offset of its value and its checksum.
 */
export const ROW_BYTES = 8;
export const ROW_CHECKSUM_OFFSET = 4;
/**
 * The size of the extra row that each write has in a `LISTED` frame. The row holds the write's sequence
 * number (relative to the first in the frame) and its timestamp.
 */
export const LISTED_ROW_BYTES = 12;
export const ROW_STAMP_OFFSET = 4;
/** Any two sequence numbers in one frame must differ by less than this value. */
export const FRAME_SPAN = 2 ** 32;

/**
 * Returns the header size of the frame that starts with these bytes. Returns `undefined` if the bytes are too
 * short or invalid.
 */
export function readHeaderSize(bytes: Buffer): number | undefined {
  if (bytes.length <= FIXED_HEADER_BYTES || bytes[0] !== FRAME_KIND) return undefined;
  const length = bytes.readUInt32LE(FRAME_LENGTH_OFFSET);
  const valuesAt = bytes.readUInt32LE(VALUES_AT_OFFSET);
  return valuesAt > FIXED_HEADER_BYTES && valuesAt <= length ? valuesAt : undefined;
}

export function readFirstSeq(header: Buffer): number {
  const seq = header.readDoubleLE(FIRST_SEQ_OFFSET);
  return Number.isInteger(seq) ? toSmallInteger(seq) : seq;
}

export const computeHeaderChecksum = (bytes: Buffer, valuesAt: number): number =>
  crc32(bytes.subarray(CHECKSUM_START, valuesAt));

export const isHeaderValid = (bytes: Buffer, valuesAt: number): boolean =>
  bytes[0] === FRAME_KIND && computeHeaderChecksum(bytes, valuesAt) === bytes.readUInt32LE(CHECKSUM_OFFSET);

const BYTE_BITS = 8;

const readUint16 = (bytes: Uint8Array, at: number): number =>
  (bytes[at] as number) | ((bytes[at + 1] as number) << BYTE_BITS);

/** Reads a little-endian u32 without the argument checks of `readUInt32LE`, which cost more than the read. */
export function readUint32(bytes: Uint8Array, at: number): number {
  const low = readUint16(bytes, at);
  const high = readUint16(bytes, at + 2);
  // The last shift makes the result unsigned.
  return ((high << 16) | low) >>> 0;
}

export const malformed = (problem: string): MalformedMessage => new MalformedMessage(`frame has ${problem}`);
