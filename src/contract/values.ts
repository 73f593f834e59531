import { RumeurError } from '../model/base/errors.js';
import { MAX_KEY_BYTES } from '../model/base/ids.js';
import { isIdempotencyRecordKey } from '../model/base/reserved-keys.js';
import { MAX_LIST } from './limits.js';
import { areBytes, bytesFromJson, bytesToJson, isByteArray } from './bytes-value.js';
import { checkJson, describe, invalid, tooDeep, tooLarge, type ValueLimits } from './json.js';

export type { ValueLimits } from './json.js';

export type KeyLimits = Pick<ValueLimits, 'keyBytes'>;

/** What any key may have: a limit that was lowered is for new ones, and keeps nobody from those that there are. */
const ANY_KEY = { keyBytes: MAX_KEY_BYTES };

/**
 * @param limits of a key that is to be written; without them it may be any that was ever allowed
 * @throws `ARGUMENT_INVALID` for what is no string, `KEY_EMPTY`, `KEY_INVALID` (lone surrogates), `KEY_TOO_LONG`
 */
export function checkKey(key: unknown, limits: KeyLimits = ANY_KEY): asserts key is string {
  checkString(key, 'a key');
  if (key === '') throw new RumeurError('KEY_EMPTY', 'a key has at least one character');
  if (isIdempotencyRecordKey(key)) {
    throw new RumeurError('KEY_INVALID', 'a key must not start with U+10FFFF twice', {
      hint: 'that prefix is reserved for idempotency records; choose another key',
    });
  }
  checkKeyPart(key, 'the key', limits);
}

/** The same for a part of a key, such as a prefix: it may be empty. */
export function checkKeyPart(
  text: unknown,
  what: string,
  limits: KeyLimits = ANY_KEY,
): asserts text is string {
  checkString(text, what);
  if (!text.isWellFormed()) {
    throw new RumeurError('KEY_INVALID', `${what} holds half of a surrogate pair`, {
      hint: 'keys are well-formed Unicode: a character was cut in two somewhere',
    });
  }
  const bytes = sizeOf(text, limits.keyBytes);
  if (bytes > limits.keyBytes) {
    const message = `${what} has ${bytes} bytes of UTF-8, the limit is ${limits.keyBytes}`;
    throw new RumeurError('KEY_TOO_LONG', message, {
      hint: limits.keyBytes < MAX_KEY_BYTES ? 'shorten it, or raise limits.keyBytes' : 'shorten it',
    });
  }
}

/** What may be any iterable, of up to 1,000 items. @throws `ARGUMENT_INVALID` */
export function listOf(given: unknown, what: string): unknown[] {
  if (typeof given !== 'object' || given === null || !(Symbol.iterator in given))
    throw new RumeurError('ARGUMENT_INVALID', `expected a list of ${what}, not ${describe(given)}`);
  const list: unknown[] = [];
  for (const item of given as Iterable<unknown>) {
    if (list.length < MAX_LIST) list.push(item);
    else
      throw new RumeurError('ARGUMENT_INVALID', `at most ${MAX_LIST} ${what} at once`, {
        hint: 'write several lists',
      });
  }
  return list;
}

/** Runs the check of one item of a batch, and adds the item's position to its error. */
export function inItem<T>(noun: string, index: number, check: () => T): T {
  try {
    return check();
  } catch (thrown) {
    if (!(thrown instanceof RumeurError)) throw thrown;
    const { code, message, hint } = thrown;
    throw new RumeurError(code, `${noun} ${index}: ${message}; nothing was written`, {
      ...(hint === undefined ? {} : { hint }),
      cause: thrown,
    });
  }
}

/** Browsers have no `Buffer`. */
export const utf8Length = (text: string): number =>
  typeof Buffer === 'function' ? Buffer.byteLength(text) : new TextEncoder().encode(text).length;

/** @throws `ARGUMENT_INVALID` */
export function checkString(text: unknown, what: string): asserts text is string {
  if (typeof text === 'string') return;
  throw new RumeurError('ARGUMENT_INVALID', `${what} is a string, not ${describe(text)}`);
}

/**
 * A value as it is stored: its JSON text, or that of its bytes.
 * @throws `VALUE_INVALID`, with the path of the culprit (`$.a[3].b`), for what JSON does not carry exactly or
 * what is nested too deep; `VALUE_TOO_LARGE`
 */
export function encodeValue(value: unknown, limits: ValueLimits): string {
  if (isByteArray(value)) return encodeBytes(value, limits);
  try {
    checkJson(value, limits);
    return checkSize(stringify(value), limits);
  } catch (cause) {
    if (cause instanceof RumeurError) throw cause;
    // A `toJSON` or a getter of its own.
    throw invalid(`the value cannot be read: ${String(cause)}`, { cause });
  }
}

/** @throws `VALUE_TOO_LARGE` for more than three quarters of the limit, as four characters stand for three bytes */
function encodeBytes(bytes: Uint8Array, limits: ValueLimits): string {
  const most = Math.max(0, Math.floor((limits.valueBytes - 3) / 4) * 3);
  if (bytes.length <= most) return bytesToJson(bytes);
  throw new RumeurError('VALUE_TOO_LARGE', `the value has ${bytes.length} bytes, the limit is ${most}`, {
    hint: 'spread it over several keys, or raise limits.valueBytes on every peer',
  });
}

function checkSize(text: string, limits: ValueLimits): string {
  const bytes = sizeOf(text, limits.valueBytes);
  if (bytes > limits.valueBytes) throw tooLarge(`${bytes}`, limits);
  return text;
}

/** The size of a text in UTF-8, if it may be above the limit: no character takes more than three bytes for each of its units. */
const sizeOf = (text: string, limit: number): number =>
  3 * text.length > limit ? utf8Length(text) : text.length;

/**
 * JSON text that a caller wrote, or bytes: nothing of it changes, so every digit survives; only white space
 * around it goes.
 * @throws `ARGUMENT_INVALID` for what is no string, `VALUE_INVALID` for what is not JSON or nested too deep,
 * `VALUE_TOO_LARGE`
 */
export function encodeRaw(text: unknown, limits: ValueLimits): string {
  if (isByteArray(text)) return encodeBytes(text, limits);
  if (typeof text !== 'string') {
    throw new RumeurError('ARGUMENT_INVALID', `a raw value is JSON text in a string, not ${describe(text)}`);
  }
  const json = trimJson(text);
  if (!json.isWellFormed()) {
    throw invalid('the JSON text holds half of a surrogate pair', {
      hint: 'write it as an escape, such as \\ud83d',
    });
  }
  checkSize(json, limits);
  // Before the parser, so that nothing depends on how the parser takes deep nesting.
  if (textDepth(json) > limits.valueDepth) throw tooDeep('', limits);
  parse(json);
  return json;
}

/** Stored JSON text, known to be JSON. @throws `INTERNAL` as `decodeValue` */
export function checkedText(text: string): string {
  decodeValue(text);
  return text;
}

function stringify(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch (cause) {
    // V8 writes JSON recursively: a very high limits.valueDepth lets through what it has no stack for.
    if (!(cause instanceof RangeError)) throw cause;
    throw invalid('the value is nested deeper than this process can write', { cause });
  }
}

function parse(text: string): void {
  try {
    JSON.parse(text);
  } catch (cause) {
    throw invalid(`the text is not JSON: ${cause instanceof Error ? cause.message : String(cause)}`, {
      cause,
    });
  }
}

/** The value of stored text. @throws `INTERNAL` when a peer has sent us what is no JSON */
export function decodeValue(text: string): unknown {
  if (areBytes(text)) return bytesFromJson(text);
  try {
    return JSON.parse(text);
  } catch (cause) {
    const hint = 'read it with { raw: true } to see it; set or delete the key to repair it';
    throw new RumeurError('INTERNAL', 'the stored value is not JSON', { hint, cause });
  }
}

/** `trim` would also take what JSON does not allow around a value, such as a byte order mark. */
function trimJson(text: string): string {
  let from = 0;
  let to = text.length;
  while (from < to && isJsonSpace(text.charCodeAt(from))) from++;
  while (to > from && isJsonSpace(text.charCodeAt(to - 1))) to--;
  return text.slice(from, to);
}

const isJsonSpace = (code: number): boolean =>
  code === 0x20 || code === 0x0a || code === 0x0d || code === 0x09;

/** How deep the brackets outside strings go; the text need not be sound. */
function textDepth(text: string): number {
  let depth = 0;
  let deepest = 0;
  let inString = false;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (inString) {
      if (code === 0x5c) i++;
      else if (code === 0x22) inString = false;
    } else if (code === 0x22) inString = true;
    else if (code === 0x5b || code === 0x7b) deepest = Math.max(deepest, ++depth);
    else if (code === 0x5d || code === 0x7d) depth--;
  }
  return deepest;
}
