import type { WriterId } from '../base/ids.ts';

/**
 * The permanent id of one write in a bucket. It is the message id of the broadcast: peers use it to detect
 * duplicates. The public API calls it a version.
 */
export interface Dot {
  readonly writerId: WriterId;
  /** The sequence number. It starts at 1 for each writer id and bucket. */
  readonly seq: number;
}

export const isSameDot = (a: Dot, b: Dot): boolean => a.seq === b.seq && a.writerId === b.writerId;

/** Formats a version as `writerId.seq`. */
export const dotToText = (dot: Dot): string => `${dot.writerId}.${dot.seq}`;

/** The inverse of `dotToText`. Does not validate `text`. */
export function dotFromText(text: string): Dot {
  const writerId = parseDotWriterId(text);
  return { writerId, seq: Number(text.slice(writerId.length + 1)) };
}

/** Extracts only the writer id, which is faster than `dotFromText`. */
export const parseDotWriterId = (text: string): WriterId => text.slice(0, text.indexOf('.')) as WriterId;

/** A writer id and a positive number of up to 16 digits, all of which a rebuilt leader bucket uses. */
const DOT_TEXT = /^[\w-]{21}\.[1-9]\d{0,15}$/;

/** Whether `text` has the format of `dotToText`. */
export const isDotText = (text: string): boolean =>
  DOT_TEXT.test(text) && Number.isSafeInteger(dotFromText(text).seq);
