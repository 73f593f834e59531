/**
 * A hybrid logical clock timestamp (Kulkarni et al., "Logical Physical Clocks", 2014). It is one unsigned
 * 64-bit number: 48 bits of milliseconds since 1970, followed by a 16-bit counter. Its text form is 16 hex
 * digits.
 */
export type Stamp = bigint & { readonly __brand: 'Stamp' };

export const STAMP_ZERO = 0n as Stamp;
const COUNTER_BITS = 16n;
const MAX_MILLIS = 2 ** 48 - 1;
/** The highest logical counter, which fills the low 16 bits of a timestamp. */
export const MAX_COUNTER = 0xffff;

/** Builds a timestamp from milliseconds and a counter. Clamps `millis` to the valid range. */
export function createStamp(millis: number, counter = 0): Stamp {
  const wholeMillis = Math.max(0, Math.floor(millis));
  const clamped = Math.min(wholeMillis, MAX_MILLIS);
  return ((BigInt(clamped) << COUNTER_BITS) | BigInt(counter)) as Stamp;
}

export const stampMillis = (stamp: Stamp): number => Number(stamp >> COUNTER_BITS);

export const maxStamp = (a: Stamp, b: Stamp): Stamp => (a > b ? a : b);

export const stampToText = (stamp: Stamp): string => stamp.toString(16).padStart(16, '0');

export const isStampText = (text: unknown): boolean =>
  typeof text === 'string' && /^[0-9a-f]{16}$/.test(text);

export function stampFromText(text: string): Stamp | undefined {
  return isStampText(text) ? (BigInt(`0x${text}`) as Stamp) : undefined;
}

/**
 * Returns the next timestamp after `last`, given the wall-clock time `now`. If the counter overflows, the
 * millisecond part is incremented.
 */
export function nextStamp(last: Stamp, now: number): Stamp {
  const physical = createStamp(now);
  return physical > last ? physical : ((last + 1n) as Stamp);
}
