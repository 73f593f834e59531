import type { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { MalformedMessage } from '../codec/fields.js';

/*
 * How the bytes of a frame are laid out: docs/internals/protocol.md has the table.
 */

/** The first byte of a frame. All other messages are MessagePack lists, which begin otherwise. */
export const FRAME_KIND = 0x01;
/** Where the links are counted that a frame has crossed. */
export const HOPS_OFFSET = 1;
/** Up to the name of the bucket. */
export const FIXED_HEAD_BYTES = 63;
/** The checksum covers the head from here on: all but the kind and the hops, which change on the way. */
export const CHECKSUM_START = 8;
/** A flag: seqs and stamps do not simply count up by one. */
export const LISTED = 1;
/** A flag: the head has a metadata section, before the contexts. */
export const HAS_META = 2;
/** A flag: the head has a table of atomic batches, before the keys. */
export const HAS_BATCHES = 4;
/** A flag for frames that are not listed: all writes have the first stamp. */
export const ONE_STAMP = 8;
/** The metadata section begins with its length in bytes, as a u32. */
export const META_PREFIX = 4;
/** Of each write: where its value ends, and its check. */
export const ROW_BYTES = 8;
/** Of each listed write also: how far its seq is above the first one, and its stamp. */
export const LISTED_ROW_BYTES = 12;
/** Seqs in a frame lie closer together than this. */
export const FRAME_SPAN = 2 ** 32;

/** How many bytes the head of a frame has that begins with these; `undefined` when they are too few to tell, or none. */
export function readHeadSize(bytes: Buffer): number | undefined {
  if (bytes.length <= FIXED_HEAD_BYTES || bytes[0] !== FRAME_KIND) return undefined;
  const [length, valuesAt] = [bytes.readUInt32LE(8), bytes.readUInt32LE(12)];
  return valuesAt > FIXED_HEAD_BYTES && valuesAt <= length ? valuesAt : undefined;
}

export const isHeadValid = (bytes: Buffer, valuesAt: number): boolean =>
  bytes[0] === FRAME_KIND && crc32(bytes.subarray(CHECKSUM_START, valuesAt)) === bytes.readUInt32LE(4);

export const malformed = (what: string): MalformedMessage => new MalformedMessage(`a frame with ${what}`);
