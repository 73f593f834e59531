import type { OriginId } from '../base/ids.js';

/** Names one write of a bucket for ever: the message ID by which duplicates are recognised. */
export interface Dot {
  readonly origin: OriginId;
  /** 1, 2, 3, ... for each origin and bucket. */
  readonly seq: number;
}

export const isSameDot = (a: Dot, b: Dot): boolean => a.seq === b.seq && a.origin === b.origin;

/** `origin.seq`. */
export const dotToText = (dot: Dot): string => `${dot.origin}.${dot.seq}`;

/** @param text as `dotToText` makes it */
export function dotFromText(text: string): Dot {
  const [origin = '', seq] = text.split('.');
  return { origin: origin as OriginId, seq: Number(seq) };
}

/** The origin alone, for who goes through many. */
export const parseDotOrigin = (text: string): OriginId => text.slice(0, text.indexOf('.')) as OriginId;

/** Whether `dotToText` may have made it. */
export const isDotText = (text: string): boolean => /^[\w-]{21}\.[1-9]\d{0,14}$/.test(text);
