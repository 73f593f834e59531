/*
 * Bytes as a value are kept as JSON as well, so that nothing but the doors has to know of them: a string with their base64, and a
 * space before it. No other value begins so: white space around what callers write is taken off.
 */
const MARK = ' "';

/** Whether a stored value stands for bytes. */
export const areBytes = (json: string): boolean => json.startsWith(MARK);

/** Browsers have none, and use the slower `btoa` and `atob`. */
const HAS_BUFFER = typeof Buffer === 'function';

export function bytesToJson(bytes: Uint8Array): string {
  const base64 = HAS_BUFFER
    ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
    : btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  return `${MARK}${base64}"`;
}

/** @param json of which `areBytes` holds */
export function bytesFromJson(json: string): Uint8Array {
  const base64 = json.slice(MARK.length, -1);
  // Node.js cuts small buffers out of a large one, which `buffer` would show.
  if (HAS_BUFFER) return Uint8Array.from(Buffer.from(base64, 'base64'));
  return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
}

/** How many there are, without making them. */
export const sizeOfBytes = (json: string): number =>
  ((json.length - MARK.length - 1) / 4) * 3 - (json.endsWith('=="') ? 2 : Number(json.endsWith('="')));

/** Of any realm, a `Buffer` too. */
export const isByteArray = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === '[object Uint8Array]';
