/*
 * The time of a change in a record: a timestamp, and two characters of the writer id that break ties. It is text of
 * a fixed length, so that times compare as strings, and a stored time can omit the start that it shares with another.
 */
import type { WriterId } from '../base/ids.ts';
import { createStamp, MAX_COUNTER, type Stamp, stampMillis } from '../timestamp.ts';

export type RecordTime = string;

/** It precedes every time. */
export const NEVER: RecordTime = '';

const RADIX = 36;
const MILLIS_LENGTH = 9;
const COUNTER_LENGTH = 2;
const WRITER_LENGTH = 2;
export const TIME_LENGTH = MILLIS_LENGTH + COUNTER_LENGTH + WRITER_LENGTH;
const COUNTER_LIMIT = RADIX ** COUNTER_LENGTH;
const MAX_MILLIS = RADIX ** MILLIS_LENGTH - 1;
/** These characters sort after those of every writer id. */
const LAST_WRITER = '~~';

/** Consecutive writes mostly share their millisecond, and formatting it is slow. */
let lastMillis = { millis: -1, text: '' };

function formatTime(millis: number, counter: number, writer: string): RecordTime {
  if (lastMillis.millis !== millis) {
    lastMillis = { millis, text: Math.min(millis, MAX_MILLIS).toString(RADIX).padStart(MILLIS_LENGTH, '0') };
  }
  const counterText = Math.min(counter, COUNTER_LIMIT - 1).toString(RADIX);
  return lastMillis.text + counterText.padStart(COUNTER_LENGTH, '0') + writer;
}

const readCounter = (stamp: Stamp): number => Number(stamp & BigInt(MAX_COUNTER));

export const toRecordTime = (stamp: Stamp, writerId: WriterId): RecordTime =>
  formatTime(stampMillis(stamp), readCounter(stamp), writerId.slice(-WRITER_LENGTH));

/** Returns the latest time that a write with this timestamp can have. */
export const toLatestTime = (stamp: Stamp): RecordTime =>
  formatTime(stampMillis(stamp), readCounter(stamp), LAST_WRITER);

/** Returns milliseconds since 1970. */
export const getTimeMillis = (time: RecordTime): number => parseInt(time.slice(0, MILLIS_LENGTH), RADIX);

const getTimeCounter = (time: RecordTime): number =>
  parseInt(time.slice(MILLIS_LENGTH, -WRITER_LENGTH), RADIX);

export const toStamp = (time: RecordTime): Stamp => createStamp(getTimeMillis(time), getTimeCounter(time));

export const maxTime = (a: RecordTime, b: RecordTime): RecordTime => (a > b ? a : b);

/** Returns `now` if it follows `earlier`, and otherwise the same writer's first time that does. */
export function findTimeAfter(earlier: RecordTime, now: RecordTime): RecordTime {
  if (now > earlier) return now;
  const counter = getTimeCounter(earlier) + 1;
  const millis = getTimeMillis(earlier) + Math.floor(counter / COUNTER_LIMIT);
  return formatTime(millis, counter % COUNTER_LIMIT, now.slice(-WRITER_LENGTH));
}

/** Omits the start that `time` shares with `base`. */
export function shortenTime(time: RecordTime, base: RecordTime): string {
  if (time === base) return '';
  let shared = 0;
  while (time[shared] === base[shared]) shared++;
  return time.slice(shared);
}

/** The inverse of `shortenTime`. */
export const expandTime = (short: string, base: RecordTime): RecordTime =>
  short === '' ? base : base.slice(0, TIME_LENGTH - short.length) + short;
