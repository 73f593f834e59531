import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';

export const equalBytes = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && Buffer.compare(a, b) === 0;

export const utf8 = (text: string): Buffer => Buffer.from(text, 'utf8');

/** Copies a string. Use it on substrings, which would otherwise keep their whole parent string in memory. */
export const copyString = (text: string): string => utf8(text).toString();

export const toHex = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('hex');

/**
 * Returns the first 16 bytes of the SHA-256 hash. Uses the one-shot `hash` function, because
 * garbage-collecting a `Hash` object would cost more than the hashing itself.
 */
export const digest128 = (bytes: Uint8Array): Buffer => hash('sha256', bytes, 'buffer').subarray(0, 16);

const DIGEST_HEX_DIGITS = 32;

/** Returns the `digest128` of a text, in hex. */
export const digestToHex = (text: string): string => hash('sha256', text).slice(0, DIGEST_HEX_DIGITS);

/**
 * Compares two strings in UTF-8 byte order, without encoding them. UTF-16 code units already sort in that
 * order, with one exception: surrogates (used for U+10000 and above) must sort after U+E000 to U+FFFF.
 */
export function compareUtf8(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const x = a.charCodeAt(i);
    const y = b.charCodeAt(i);
    if (x !== y) return codePointRank(x) - codePointRank(y);
  }
  return a.length - b.length;
}

/** Moves the surrogates above all other code units. */
function codePointRank(unit: number): number {
  const firstSurrogate = 0xd800;
  const lastSurrogate = 0xdfff;
  const codeUnitCount = 0x10000;
  const isSurrogate = unit >= firstSurrogate && unit <= lastSurrogate;
  return isSurrogate ? unit + codeUnitCount : unit;
}
