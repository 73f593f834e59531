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
