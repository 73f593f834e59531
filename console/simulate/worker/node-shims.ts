/*
 * Browser replacements for the Node.js modules that the core imports. The build substitutes this file for
 * them.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { Buffer } from 'buffer';
import crc from 'crc-32';
import ip from 'ipaddr.js';

/**
 * The `Buffer` polyfill throws on the `base64url` encoding, but that encoding is needed only for writes with
 * tags.
 */
export { Buffer };

const MAX_ASCII = 0x7f;
const IP_VERSION = { none: 0, v4: 4, v6: 6 };

export const isAscii = (bytes: Uint8Array): boolean => bytes.every((byte) => byte <= MAX_ASCII);

/** Checks for valid UTF-8 by decoding and re-encoding the bytes, which changes any invalid sequence. */
export function isUtf8(bytes: Uint8Array): boolean {
  if (isAscii(bytes)) return true;
  const decoded = Buffer.from(bytes).toString();
  return Buffer.compare(Buffer.from(decoded), bytes) === 0;
}

export function hash(algorithm: string, data: string | Uint8Array, encoding = 'hex'): Buffer | string {
  const isKnownEncoding = encoding === 'buffer' || encoding === 'hex';
  if (algorithm !== 'sha256' || !isKnownEncoding) {
    throw new TypeError(
      `${algorithm} with encoding ${encoding} is not supported in the browser: add it to console/simulate/worker/node-shims.ts`,
    );
  }
  const bytes = typeof data === 'string' ? Buffer.from(data) : data;
  const digest = Buffer.from(sha256(bytes));
  return encoding === 'hex' ? digest.toString('hex') : digest;
}

export function crc32(data: string | Uint8Array, sum = 0): number {
  const bytes = typeof data === 'string' ? Buffer.from(data) : data;
  // The package returns a signed integer, and Node.js an unsigned one.
  return crc.buf(bytes, sum) >>> 0;
}

export const isIP = (text: string): number => {
  if (ip.IPv4.isValidFourPartDecimal(text)) return IP_VERSION.v4;
  if (ip.IPv6.isValid(text)) return IP_VERSION.v6;
  return IP_VERSION.none;
};

export const setImmediate = (): Promise<void> => new Promise((resolve) => setTimeout(resolve));
