/*
 * A value has two forms, which convert into each other without loss.
 *
 * |        | bytes, in frames and attachments | text, wherever code inspects a value       |
 * |--------|----------------------------------|--------------------------------------------|
 * | JSON   | its text in UTF-8                | its text                                   |
 * | binary | a zero byte, and then its bytes  | a space, and then a JSON string in base64  |
 *
 * Both marks are unambiguous, because JSON has no zero byte, and its text is trimmed before it is stored.
 */

/** A value in either form. A large value keeps the form in which it arrives, because converting it is costly. */
export type StoredValue = string | Uint8Array;

/** The size of the largest value that peers accept from each other. */
export const MAX_VALUE_BYTES = 8 * 2 ** 20;

/** The first of the stored bytes of a binary value. */
export const BINARY_MARK = 0;
/** The start of the text of a binary value. */
const BINARY_PREFIX = ' "';
/** The prefix and the closing quote. */
const WRAPPER_LENGTH = 3;
/** Base64 writes each group of three bytes as four characters, and pads the last group with `=`. */
const GROUP_BYTES = 3;
const GROUP_LENGTH = 4;

/** Returns how many bytes fit in a stored text of this length. */
export function getByteCapacity(textLength: number): number {
  const groups = Math.floor((textLength - WRAPPER_LENGTH) / GROUP_LENGTH);
  return Math.max(0, groups * GROUP_BYTES);
}

/** Returns whether a text encodes a binary value. */
export const isBinaryText = (json: string): boolean => json.startsWith(BINARY_PREFIX);

/** Browsers have no `Buffer`, so they fall back to the slower `btoa` and `atob`. */
const HAS_BUFFER = typeof Buffer === 'function';

/** Returns a view of the same memory. */
const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export function bytesToJson(bytes: Uint8Array): string {
  const base64 = HAS_BUFFER
    ? asBuffer(bytes).toString('base64')
    : btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  return `${BINARY_PREFIX}${base64}"`;
}

/**
 * Returns a `Buffer` in Node.js.
 * @param json a stored value for which `isBinaryText` is true
 */
export function bytesFromJson(json: string): Uint8Array {
  const base64 = json.slice(BINARY_PREFIX.length, -1);
  // `Buffer.from` takes small buffers from a shared pool, which `.buffer` would expose.
  if (HAS_BUFFER) return Buffer.alloc(Buffer.byteLength(base64, 'base64'), base64, 'base64');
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

export function toValueText(value: StoredValue): string {
  if (typeof value === 'string') return value;
  if (value[0] === BINARY_MARK) return bytesToJson(value.subarray(1));
  return HAS_BUFFER ? asBuffer(value).toString() : new TextDecoder().decode(value);
}

export function toValueBytes(value: StoredValue): Uint8Array {
  if (typeof value !== 'string') return value;
  if (!isBinaryText(value)) return HAS_BUFFER ? Buffer.from(value) : new TextEncoder().encode(value);
  return markBinary(bytesFromJson(value));
}

/** Returns a copy of a binary value in its stored form. */
export function markBinary(content: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(1 + content.length);
  bytes[0] = BINARY_MARK;
  bytes.set(content, 1);
  return bytes;
}

/** The inverse of `markBinary`. It returns a copy, which is a `Buffer` in Node.js. */
export function unmarkBinary(stored: Uint8Array): Uint8Array {
  const content = new Uint8Array(stored.subarray(1));
  return HAS_BUFFER ? asBuffer(content) : content;
}

/** Returns the size of a value in a frame. */
export function measureValueBytes(value: StoredValue): number {
  if (typeof value !== 'string') return value.length;
  if (isBinaryText(value)) return 1 + sizeOfBytes(value);
  return HAS_BUFFER ? Buffer.byteLength(value) : toValueBytes(value).length;
}
