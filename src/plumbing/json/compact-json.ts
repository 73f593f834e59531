/**
 * Validates JSON in its bytes, by the grammar of RFC 8259. `JSON.parse` would need a decoded text, and
 * would build objects that the peer never uses.
 *
 * Each `skip` function takes the index at which a token starts. It returns the index after the token, or
 * `INVALID`.
 */

const INVALID = -1;

const code = (character: string): number => character.charCodeAt(0);
const QUOTE = code('"');
const BACKSLASH = code('\\');
const COMMA = code(',');
const COLON = code(':');
const OPEN_BRACE = code('{');
const CLOSE_BRACE = code('}');
const OPEN_BRACKET = code('[');
const CLOSE_BRACKET = code(']');
const MINUS = code('-');
const PLUS = code('+');
const POINT = code('.');
const ZERO = code('0');
const NINE = code('9');
const LOWER_E = code('e');
const UPPER_E = code('E');
const LOWER_U = code('u');
/** Lower codes are control characters, which a string must escape. */
const SPACE = code(' ');

const LITERALS = ['true', 'false', 'null'];
const HEX_ESCAPE_DIGITS = 4;
const BYTE_VALUES = 256;

/** Returns a table that has a 1 at the code of each of these characters. */
function createTable(characters: string): Uint8Array {
  const table = new Uint8Array(BYTE_VALUES);
  for (const character of characters) table[code(character)] = 1;
  return table;
}

const SHORT_ESCAPES = createTable('"\\/bfnrt');
const SPACES = createTable(' \t\n\r');
const HEX_DIGITS = createTable('0123456789abcdefABCDEF');

/**
 * Whether the bytes are one JSON value without white space, with at most `maxDepth` levels of nesting. The
 * caller must check that they are UTF-8.
 */
export const isCompactJson = (bytes: Uint8Array, maxDepth: number): boolean =>
  scanJson(bytes, maxDepth, skipNothing);

/** Like `isCompactJson`, with any white space between the tokens and any depth. */
export const isSpacedJson = (bytes: Uint8Array): boolean => scanJson(bytes, Infinity, skipSpaces);

/** Skips what may stand between two tokens. */
type SkipGap = (bytes: Uint8Array, start: number) => number;

const skipNothing: SkipGap = (_bytes, start) => start;

function skipSpaces(bytes: Uint8Array, start: number): number {
  let at = start;
  while (SPACES[bytes[at] ?? 0]) at++;
  return at;
}

function scanJson(bytes: Uint8Array, maxDepth: number, skipGap: SkipGap): boolean {
  // The closing bracket of each open object or array.
  const closers: number[] = [];
  let at = 0;
  for (;;) {
    at = skipGap(bytes, at);
    if (closers.at(-1) === CLOSE_BRACE) at = skipName(bytes, at, skipGap);
    if (at === INVALID) return false;
    const first = bytes[at];
    if (first === OPEN_BRACE || first === OPEN_BRACKET) {
      if (closers.length >= maxDepth) return false;
      const closer = first === OPEN_BRACE ? CLOSE_BRACE : CLOSE_BRACKET;
      closers.push(closer);
      at = skipGap(bytes, at + 1);
      const isEmpty = bytes[at] === closer;
      if (!isEmpty) continue;
    } else {
      at = skipScalar(bytes, at);
      if (at === INVALID) return false;
      at = skipGap(bytes, at);
    }
    while (closers.length > 0 && bytes[at] === closers.at(-1)) {
      closers.pop();
      at = skipGap(bytes, at + 1);
    }
    if (closers.length === 0) return at === bytes.length;
    if (bytes[at] !== COMMA) return false;
    at++;
  }
}

/** Skips the name of a property, and its colon. */
function skipName(bytes: Uint8Array, start: number, skipGap: SkipGap): number {
  if (bytes[start] !== QUOTE) return INVALID;
  const end = skipString(bytes, start);
  if (end === INVALID) return INVALID;
  const colon = skipGap(bytes, end);
  return bytes[colon] === COLON ? skipGap(bytes, colon + 1) : INVALID;
}

function skipScalar(bytes: Uint8Array, start: number): number {
  const first = bytes[start];
  if (first === QUOTE) return skipString(bytes, start);
  if (first === MINUS || isDigit(first)) return skipNumber(bytes, start);
  return skipLiteral(bytes, start);
}

function skipString(bytes: Uint8Array, start: number): number {
  let at = start + 1;
  while (at < bytes.length) {
    const byte = bytes[at] as number;
    if (byte === QUOTE) return at + 1;
    if (byte < SPACE) return INVALID;
    if (byte === BACKSLASH) {
      at = skipEscape(bytes, at);
      if (at === INVALID) return INVALID;
    } else {
      at++;
    }
  }
  return INVALID;
}

function skipEscape(bytes: Uint8Array, start: number): number {
  const kind = bytes[start + 1] ?? 0;
  const afterKind = start + 2;
  if (SHORT_ESCAPES[kind]) return afterKind;
  if (kind !== LOWER_U) return INVALID;
  const end = afterKind + HEX_ESCAPE_DIGITS;
  for (let at = afterKind; at < end; at++) {
    if (!HEX_DIGITS[bytes[at] ?? 0]) return INVALID;
  }
  return end;
}

function skipNumber(bytes: Uint8Array, start: number): number {
  let at = bytes[start] === MINUS ? start + 1 : start;
  // A leading zero is the whole integer part.
  at = bytes[at] === ZERO ? at + 1 : skipDigits(bytes, at);
  if (at !== INVALID && bytes[at] === POINT) at = skipDigits(bytes, at + 1);
  if (at === INVALID) return INVALID;
  if (bytes[at] !== LOWER_E && bytes[at] !== UPPER_E) return at;
  at++;
  if (bytes[at] === PLUS || bytes[at] === MINUS) at++;
  return skipDigits(bytes, at);
}

/** Skips one or more digits. */
function skipDigits(bytes: Uint8Array, start: number): number {
  let at = start;
  while (isDigit(bytes[at])) at++;
  return at > start ? at : INVALID;
}

const isDigit = (byte: number | undefined): boolean => byte !== undefined && byte >= ZERO && byte <= NINE;

function skipLiteral(bytes: Uint8Array, start: number): number {
  for (const literal of LITERALS) {
    let length = 0;
    while (length < literal.length && bytes[start + length] === literal.charCodeAt(length)) length++;
    if (length === literal.length) return start + length;
  }
  return INVALID;
}
