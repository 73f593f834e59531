/*
 * A binary value is stored as a space followed by a JSON string in base64. That text is still valid JSON, so
 * only the API layer needs to handle binary values. The leading space is unambiguous, because whitespace is
 * trimmed from all other values before they are stored.
 */
const BYTES_PREFIX = ' "';
/** The prefix and the closing quote. */
const FRAME_LENGTH = 3;
/** Base64 writes each group of three bytes as four characters, and pads the last group with `=`. */
const GROUP_BYTES = 3;
const GROUP_LENGTH = 4;

/** Returns how many bytes fit in a stored text of this length. */
export function getByteCapacity(textLength: number): number {
  const groups = Math.floor((textLength - FRAME_LENGTH) / GROUP_LENGTH);
  return Math.max(0, groups * GROUP_BYTES);
}

/** Returns whether a stored value is binary. */
export const isStoredBytes = (json: string): boolean => json.startsWith(BYTES_PREFIX);

/** Browsers have no `Buffer`, so they fall back to the slower `btoa` and `atob`. */
const HAS_BUFFER = typeof Buffer === 'function';

export function bytesToJson(bytes: Uint8Array): string {
  const base64 = HAS_BUFFER
    ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
    : btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  return `${BYTES_PREFIX}${base64}"`;
}

/** @param json a stored value for which `isStoredBytes` is true */
export function bytesFromJson(json: string): Uint8Array {
  const base64 = json.slice(BYTES_PREFIX.length, -1);
  // Copy the bytes. Node.js allocates small buffers from a shared pool, which `.buffer` would expose.
  if (HAS_BUFFER) return Uint8Array.from(Buffer.from(base64, 'base64'));
  return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
}

/** Returns the length of a binary value without decoding it. */
export function sizeOfBytes(json: string): number {
  const capacity = getByteCapacity(json.length);
  if (json.endsWith('=="')) return capacity - 2;
  if (json.endsWith('="')) return capacity - 1;
  return capacity;
}

/** Detects a `Uint8Array` or a `Buffer`, even from another JavaScript realm, where `instanceof` fails. */
export const isByteArray = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === '[object Uint8Array]';
