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

export const isAscii = (bytes: Uint8Array): boolean => bytes.every((byte) => byte < 0x80);

/** Checks for valid UTF-8 by decoding and re-encoding the bytes, which changes any invalid sequence. */
export const isUtf8 = (bytes: Uint8Array): boolean =>
  isAscii(bytes) || Buffer.compare(Buffer.from(Buffer.from(bytes).toString()), bytes) === 0;

export function hash(algorithm: string, bytes: Uint8Array, encoding: string): Buffer {
  if (algorithm !== 'sha256' || encoding !== 'buffer') {
    throw new TypeError(
      `${algorithm} with encoding ${encoding} is not supported in the browser: add it to console/simulate/worker/node-shims.ts`,
    );
  }
  return Buffer.from(sha256(bytes));
}

export const crc32 = (data: string | Uint8Array, sum = 0): number =>
  crc.buf(typeof data === 'string' ? Buffer.from(data) : data, sum) >>> 0;

export const isIP = (text: string): number => {
  if (ip.IPv4.isValidFourPartDecimal(text)) return 4;
  if (ip.IPv6.isValid(text)) return 6;
  return 0;
};

export const setImmediate = (): Promise<void> => new Promise((resolve) => setTimeout(resolve));
