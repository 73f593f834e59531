import type { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { MalformedMessage } from '../codec/fields.js';

/* The byte layout of a frame. docs/internals/protocol.md has the full table. */

/** The first byte of a frame. All other messages are MessagePack arrays, which start with other bytes. */
export const FRAME_KIND = 0x01;
/** The offset of the hop count. */
export const HOPS_OFFSET = 1;
/** The size of the fixed part of the header, which precedes the bucket name. */
export const FIXED_HEADER_BYTES = 63;
/**
 * The offset at which the checksummed part of the header starts. The kind byte and the hop count are
 * excluded, because the hop count changes in transit.
 */
export const CHECKSUM_START = 8;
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
/**
 * The size of the extra row that each write has in a `LISTED` frame. The row holds the write's sequence
 * number (relative to the first in the frame) and its timestamp.
 */
export const LISTED_ROW_BYTES = 12;
/** Any two sequence numbers in one frame must differ by less than this value. */
export const FRAME_SPAN = 2 ** 32;

/**
 * Returns the header size of the frame that starts with these bytes. Returns `undefined` if the bytes are too
 * short or invalid.
 */
export function readHeaderSize(bytes: Buffer): number | undefined {
  if (bytes.length <= FIXED_HEADER_BYTES || bytes[0] !== FRAME_KIND) return undefined;
  const length = bytes.readUInt32LE(8);
  const valuesAt = bytes.readUInt32LE(12);
  return valuesAt > FIXED_HEADER_BYTES && valuesAt <= length ? valuesAt : undefined;
}

export const isHeaderValid = (bytes: Buffer, valuesAt: number): boolean =>
  bytes[0] === FRAME_KIND && crc32(bytes.subarray(CHECKSUM_START, valuesAt)) === bytes.readUInt32LE(4);

export const malformed = (problem: string): MalformedMessage => new MalformedMessage(`frame has ${problem}`);
