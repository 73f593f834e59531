import { Buffer } from 'node:buffer';

/*
 * Bytes as a value are kept as JSON as well, so that nothing but the doors has to know of them: a string with their base64, and a
 * space before it. No other value begins so: white space around what callers write is taken off.
 */
const MARK = ' "';

/** Whether a stored value stands for bytes. */
export const areBytes = (json: string): boolean => json.startsWith(MARK);

export const bytesToJson = ({ buffer, byteOffset, byteLength }: Uint8Array): string =>
  `${MARK}${Buffer.from(buffer, byteOffset, byteLength).toString('base64')}"`;

/** @param json of which `areBytes` holds */
export const bytesFromJson = (json: string): Uint8Array =>
  // Node.js cuts small buffers out of a large one, which `buffer` would show.
  Uint8Array.from(Buffer.from(json.slice(MARK.length, -1), 'base64'));

/** How many there are, without making them. */
export const sizeOfBytes = (json: string): number =>
  ((json.length - MARK.length - 1) / 4) * 3 - (json.endsWith('=="') ? 2 : Number(json.endsWith('="')));

/** Of any realm, a `Buffer` too. */
export const isByteArray = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === '[object Uint8Array]';
