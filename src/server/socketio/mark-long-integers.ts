/**
 * Socket.IO parses an event with `JSON.parse`, which rounds a 64-bit id. The decoder therefore replaces each such
 * integer in the text with a copy of a `LongInteger`. A reviver would need a second parse, and would overflow the
 * stack on a deep value. A copy also survives the JSON of a held call.
 */
import { findClosingQuote } from '../../model/base/json-text.ts';
import { formatCopy, isRounded } from '../../contract/long-integer.ts';

/** The heap that one replacement needs: its pieces of text, and the parsed object. */
export const MARK_BYTES = 256;
/**
 * Matches 16 digits that do not follow a decimal point. A text without them needs no scan. V8 searches for the
 * repeated class about ten times as fast as for `\d{16}`.
 */
const LONG_DIGITS = new RegExp(`${'\\d'.repeat(16)}(?<![\\d.]\\d{16})`);

/** Returns the offset of each integer in the packet's arguments that JavaScript would round. */
export function findLongIntegers(frame: string): number[] {
  const offsets: number[] = [];
  if (!LONG_DIGITS.test(frame)) return offsets;
  const tokens = /"|-?\d[\d.eE+-]*/g;
  // The type and the ack id precede the arguments.
  tokens.lastIndex = frame.indexOf('[');
  for (let token = tokens.exec(frame); token !== null; token = tokens.exec(frame)) {
    if (token[0] === '"') tokens.lastIndex = findClosingQuote(frame, token.index) + 1;
    else if (isRounded(token[0])) offsets.push(token.index);
  }
  return offsets;
}

/** @param offsets the result of `findLongIntegers` */
export function markLongIntegers(frame: string, offsets: readonly number[]): string {
  if (offsets.length === 0) return frame;
  const integer = /-?\d+/y;
  let text = '';
  let end = 0;
  for (const offset of offsets) {
    integer.lastIndex = offset;
    const [digits] = integer.exec(frame) as RegExpExecArray;
    text += frame.slice(end, offset) + formatCopy(digits);
    end = offset + digits.length;
  }
  return text + frame.slice(end);
}
