import { invalidArgument, RumeurError, toRumeurError } from '../model/base/errors.ts';
import { MAX_KEY_BYTES } from '../model/base/ids.ts';
import { isInternalRecordKey } from '../model/base/idempotency-key-prefix.ts';
import { MAX_LIST, MIN_ATTACHED_LENGTH } from './limits.ts';
import { parseExactly, stringifyExactly } from './long-integer.ts';
import {
  isBinaryText,
  bytesFromJson,
  bytesToJson,
  isByteArray,
  getByteCapacity,
  markBinary,
  type StoredValue,
} from '../model/base/stored-value.ts';
import { checkJson, invalidValue, valueTooDeep, valueTooLarge, type ValueLimits } from './json-validation.ts';
import { describeType } from '../plumbing/describe-type.ts';
import { isRecord } from '../model/base/is-json.ts';

export type { ValueLimits } from './json-validation.ts';

const MAX_UTF8_BYTES_PER_CODE_UNIT = 3;

// The character codes that the scans of JSON text look for.
const TAB = 9;
const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;
const SPACE = 32;
const QUOTE = 34;
const OPEN_BRACKET = 91;
const BACKSLASH = 92;
const CLOSE_BRACKET = 93;
const OPEN_BRACE = 123;
const CLOSE_BRACE = 125;

/**
 * Validates a key.
 * @throws `ARGUMENT_INVALID` if it is not a string, `KEY_INVALID` if it is empty, too long or malformed
 */
export function checkKey(key: unknown, maxBytes = MAX_KEY_BYTES): asserts key is string {
  checkString(key, 'a key');
  if (key === '') throw new RumeurError('KEY_INVALID', 'key must not be empty');
  if (isInternalRecordKey(key)) {
    throw new RumeurError('KEY_INVALID', 'a key must not start with U+10FFFF twice', {
      hint: 'that prefix is reserved for idempotency records; choose another key',
    });
  }
  checkKeyPart(key, 'the key', maxBytes);
}

/** Validates a part of a key, such as a prefix. Unlike a key, it may be empty. */
export function checkKeyPart(text: unknown, what: string, maxBytes = MAX_KEY_BYTES): asserts text is string {
  checkString(text, what);
  if (!text.isWellFormed()) {
    throw new RumeurError('KEY_INVALID', `${what} contains an unpaired surrogate`, {
      hint: 'check for a string that was split inside a character',
    });
  }
  const bytes = measureUtf8(text, maxBytes);
  if (bytes > maxBytes) {
    const message = `${what} is ${bytes} bytes of UTF-8; the limit is ${maxBytes}`;
    throw new RumeurError('KEY_INVALID', message, {
      hint: 'shorten it',
    });
  }
}

/** Converts an iterable to an array. @throws `ARGUMENT_INVALID`, `TOO_LARGE` */
export function parseList<T>(items: Iterable<T>, what: string, maxItems?: number): T[];
export function parseList(items: unknown, what: string, maxItems?: number): unknown[];
export function parseList(items: unknown, what: string, maxItems = MAX_LIST): unknown[] {
  if (typeof items !== 'object' || items === null || !(Symbol.iterator in items)) {
    throw invalidArgument(`expected a list of ${what}, not ${describeType(items)}`);
  }
  const list: unknown[] = [];
  for (const item of items as Iterable<unknown>) {
    if (list.length >= maxItems) {
      // Another iterable may be endless.
      const count = Array.isArray(items) ? items.length : (items as Partial<Set<unknown>>).size;
      const found = count === undefined ? '' : `, not ${count}`;
      throw new RumeurError('TOO_LARGE', `at most ${maxItems} ${what} are allowed in one call${found}`, {
        hint: 'split the list across several calls',
      });
    }
    list.push(item);
  }
  return list;
}

/** Runs `check` for one item of a batch. If it throws, the item's index is added to the error message. */
export function checkItem<T>(noun: string, index: number, check: () => T): T {
  try {
    return check();
  } catch (thrown) {
    if (!(thrown instanceof RumeurError)) throw thrown;
    const { code, message, hint } = thrown;
    throw new RumeurError(code, `${noun} ${index}: ${message}; nothing was written`, {
      hint,
      cause: thrown,
    });
  }
}

/** Returns the UTF-8 length of a string. Falls back to `TextEncoder` in browsers, which have no `Buffer`. */
const utf8Length = (text: string): number =>
  typeof Buffer === 'function' ? Buffer.byteLength(text) : new TextEncoder().encode(text).length;

/** @throws `ARGUMENT_INVALID` */
export function checkString(text: unknown, what: string): asserts text is string {
  if (typeof text === 'string') return;
  throw invalidArgument(`${what} must be a string, not ${describeType(text)}`);
}

/** @throws `ARGUMENT_INVALID` unless `options` is an object whose fields all have valid names */
export function checkOptionNames(options: unknown, validNames: readonly string[]): void {
  const hint = `valid options: ${validNames.join(', ')}`;
  if (!isRecord(options)) throw invalidArgument('the options must be an object', hint);
  const name = Object.keys(options).find((given) => !validNames.includes(given));
  if (name !== undefined) throw invalidArgument(`unknown option "${name}"`, hint);
}

/**
 * Encodes a JSON or binary value as the text that is stored.
 * @throws `VALUE_INVALID`, with a path such as `$.a[3].b`, if JSON cannot represent the value exactly or it
 *   is nested too deeply; `TOO_LARGE`
 */
export function encodeValue(value: unknown, limits: ValueLimits): string {
  if (isByteArray(value)) return encodeBytes(value, limits);
  try {
    checkJson(value, limits);
    return checkSize(stringifyExactly(value), limits);
  } catch (cause) {
    if (cause instanceof RumeurError) throw cause;
    // The value's own `toJSON` or one of its getters threw, or the stack overflowed.
    throw invalidValue(`the value cannot be read: ${String(cause)}`, { cause });
  }
}

/** Like `encodeValue`, but a large binary value stays binary. */
export function encodeStoredValue(value: unknown, limits: ValueLimits): StoredValue {
  if (!isByteArray(value) || value.length < MIN_ATTACHED_LENGTH) return encodeValue(value, limits);
  checkBinarySize(value.length, limits);
  return markBinary(value);
}

function encodeBytes(bytes: Uint8Array, limits: ValueLimits): string {
  checkBinarySize(bytes.length, limits);
  return bytesToJson(bytes);
}

/**
 * @throws `TOO_LARGE` if a binary value exceeds three quarters of `limits.valueBytes`, because its text uses 4
 *   characters per 3 bytes
 */
export function checkBinarySize(length: number, limits: ValueLimits): void {
  const maxBytes = getByteCapacity(limits.valueBytes);
  if (length <= maxBytes) return;
  throw new RumeurError('TOO_LARGE', `the value is ${length} bytes; the limit is ${maxBytes}`, {
    hint: 'split the value across several keys, or raise limits.valueBytes on every peer',
  });
}

function checkSize(text: string, limits: ValueLimits): string {
  const bytes = measureUtf8(text, limits.valueBytes);
  if (bytes > limits.valueBytes) throw valueTooLarge(`${bytes}`, limits);
  return text;
}

/**
 * Returns the UTF-8 size of a text, for comparison with `limit`. If the text is too short to exceed the
 * limit, the function skips measuring and returns `text.length`.
 */
export const measureUtf8 = (text: string, limit: number): number =>
  MAX_UTF8_BYTES_PER_CODE_UNIT * text.length > limit ? utf8Length(text) : text.length;

/**
 * Encodes JSON text or bytes from a caller. Only surrounding whitespace is removed, so numbers keep their
 * precision.
 * @param checkGrammar throws unless its argument is JSON
 * @throws `ARGUMENT_INVALID` if it is not a string; `VALUE_INVALID` if it is not JSON or is nested too
 *   deeply; `TOO_LARGE`
 */
export function encodeRaw(
  text: unknown,
  limits: ValueLimits,
  checkGrammar: (json: string) => unknown = JSON.parse,
): string {
  if (isByteArray(text)) return encodeBytes(text, limits);
  if (typeof text !== 'string') {
    throw invalidArgument(`a raw value must be a string of JSON text, not ${describeType(text)}`);
  }
  const json = trimJson(text);
  if (!json.isWellFormed()) {
    throw invalidValue('the JSON text contains an unpaired surrogate', {
      hint: 'write it as an escape, such as \\ud83d',
    });
  }
  checkSize(json, limits);
  checkSyntax(json, limits, checkGrammar);
  return json;
}

/** @throws `VALUE_INVALID` if the text is not JSON or is nested too deeply */
function checkSyntax(json: string, limits: ValueLimits, checkGrammar: (json: string) => unknown): void {
  // Check the depth before parsing, so the result does not depend on how the parser handles deep nesting.
  // Each level takes at least one character, so a short text needs no scan.
  if (json.length > limits.valueDepth && measureDepth(json) > limits.valueDepth) {
    throw valueTooDeep('', limits);
  }
  try {
    checkGrammar(json);
  } catch (cause) {
    throw invalidValue(`the text is not JSON: ${toRumeurError(cause).message}`, { cause });
  }
}

/** Decodes stored text. @throws `INTERNAL` if a faulty peer sent text that is not JSON */
export function decodeValue(text: string): unknown {
  if (isBinaryText(text)) return bytesFromJson(text);
  try {
    return parseExactly(text);
  } catch (cause) {
    const hint = 'to repair the value, set or delete the key';
    throw new RumeurError('INTERNAL', 'the stored value is not JSON', { hint, cause });
  }
}

/**
 * Trims only the whitespace that JSON allows. `String.prototype.trim` would also remove characters that JSON
 * forbids, such as a byte order mark, and so hide invalid input.
 */
function trimJson(text: string): string {
  let from = 0;
  let to = text.length;
  while (from < to && isJsonSpace(text.charCodeAt(from))) from++;
  while (to > from && isJsonSpace(text.charCodeAt(to - 1))) to--;
  return text.slice(from, to);
}

const isJsonSpace = (code: number): boolean =>
  code === SPACE || code === LINE_FEED || code === CARRIAGE_RETURN || code === TAB;

/** Returns the deepest nesting of brackets outside strings. The text need not be valid JSON. */
export function measureDepth(text: string): number {
  let depth = 0;
  let deepest = 0;
  let inString = false;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (inString) {
      if (code === BACKSLASH) i++;
      else if (code === QUOTE) inString = false;
    } else if (code === QUOTE) {
      inString = true;
    } else if (code === OPEN_BRACKET || code === OPEN_BRACE) {
      depth++;
      deepest = Math.max(deepest, depth);
    } else if (code === CLOSE_BRACKET || code === CLOSE_BRACE) {
      depth--;
    }
  }
  return deepest;
}
