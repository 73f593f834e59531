import { Buffer } from 'node:buffer';
import { MAX_TEXT_BYTES } from '../limits.js';

/** Control characters and line breaks: in a log they could forge lines or steer a terminal. */
const UNPRINTABLE = /[\p{Cc}\u2028\u2029]/gu;

export const isPrintable = (text: string): boolean => text.search(UNPRINTABLE) < 0;

/** As much of a text for people as a text field may hold, in one printable line. */
export function clipText(long: string): string {
  const text = long.toWellFormed().replace(UNPRINTABLE, ' ');
  if (Buffer.byteLength(text) <= MAX_TEXT_BYTES) return text;
  return Buffer.from(text)
    .subarray(0, MAX_TEXT_BYTES)
    .toString()
    .replace(/\ufffd+$/, '');
}
