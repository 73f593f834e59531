import type { WriterId } from '../base/ids.js';

/**
 * The permanent id of one write in a bucket. Peers use it to detect duplicates. The public API calls it a
 * version.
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
  const [writerId = '', seq] = text.split('.');
  return { writerId: writerId as WriterId, seq: Number(seq) };
}

/** Extracts only the writer id, which is faster than `dotFromText`. */
export const parseDotWriterId = (text: string): WriterId => text.slice(0, text.indexOf('.')) as WriterId;

/** Whether `text` has the format of `dotToText`. A rebuilt leader bucket uses all 16 digits. */
export const isDotText = (text: string): boolean =>
  /^[\w-]{21}\.[1-9]\d{0,15}$/.test(text) && Number.isSafeInteger(dotFromText(text).seq);
