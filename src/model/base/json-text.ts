/**
 * Reads JSON as text, because `JSON.parse` rounds numbers, reorders properties and drops duplicate properties.
 *
 * A parameter named `json` must be valid JSON, which the caller checks first. No scan recurses, so deep
 * nesting cannot overflow the stack.
 */
import { tryParseJson } from './is-json.ts';
import { isBinaryText } from './stored-value.ts';

/** The name of an object's property, and the JSON text of its value. */
export type JsonProperty = readonly [name: string, value: string];

/** Splits an array into the texts of its items, or an object into the texts of its properties. */
export function splitJson(json: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let begin = 0;
  for (let i = 0; i < json.length; i++) {
    const char = json[i];
    if (char === '"') {
      i = findClosingQuote(json, i);
    } else if (char === '[' || char === '{') {
      depth++;
      if (depth === 1) begin = i + 1;
    } else if (char === ']' || char === '}') {
      if (depth === 1) parts.push(json.slice(begin, i));
      depth--;
    } else if (char === ',' && depth === 1) {
      parts.push(json.slice(begin, i));
      begin = i + 1;
    }
  }
  const isEmpty = parts.length === 1 && parts[0]?.trim() === '';
  return isEmpty ? [] : parts;
}

/** Returns the properties of an object in order, including duplicates. */
export const listProperties = (json: string): JsonProperty[] =>
  splitJson(json).map((property) => [readName(property), readValue(property)]);

export const formatProperty = (name: string, value: string): string => `${JSON.stringify(name)}:${value}`;

/** Returns the JSON text of an object's property. If several properties have the name, the last one wins. */
export function getPropertyText(json: string, name: string): string | undefined {
  for (const property of splitJson(json).reverse()) {
    if (readName(property) === name) return readValue(property);
  }
  return undefined;
}

/** @param property a part that `splitJson` returns for an object */
export const readName = (property: string): string => readString(property, property.indexOf('"'));

function readValue(property: string): string {
  const nameEnd = findClosingQuote(property, property.indexOf('"'));
  const colon = property.indexOf(':', nameEnd);
  return property.slice(colon + 1);
}

/** Names the type of a stored value, as in `an array`. */
export function describeJsonType(text: string): string {
  if (isBinaryText(text)) return 'binary data';
  if (text.startsWith('{')) return 'an object';
  if (text.startsWith('[')) return 'an array';
  if (text.startsWith('"')) return 'a string';
  if (text === 'null') return 'null';
  return text === 'true' || text === 'false' ? 'a boolean' : 'a number';
}

/** Removes the white space between tokens. */
export function compactJson(json: string): string {
  let compact = '';
  let copiedUpTo = 0;
  for (let i = 0; i < json.length; i++) {
    const char = json[i];
    if (char === '"') {
      i = findClosingQuote(json, i);
    } else if (char === ' ' || char === '\n' || char === '\r' || char === '\t') {
      compact += json.slice(copiedUpTo, i);
      copiedUpTo = i + 1;
    }
  }
  return compact + json.slice(copiedUpTo);
}

/** Like `compactJson`, for unchecked input. @throws SyntaxError if `text` is not JSON */
export function validateAndCompact(text: string): string {
  JSON.parse(text);
  return compactJson(text);
}

/** Returns the first name that occurs twice in one object, at any depth. */
export const findDuplicateName = (json: string): string | undefined => findDuplicate(json)?.name;

/** Like `findDuplicateName`, with the position of the second occurrence. */
export function findDuplicate(
  json: string,
): { readonly name: string; readonly position: number } | undefined {
  const namesOfOpenObjects: Set<string>[] = [];
  let lastStringBegin = 0;
  for (let i = 0; i < json.length; i++) {
    const char = json[i];
    if (char === '"') {
      lastStringBegin = i;
      i = findClosingQuote(json, i);
    } else if (char === '{') {
      namesOfOpenObjects.push(new Set());
    } else if (char === '}') {
      namesOfOpenObjects.pop();
    } else if (char === ':') {
      const name = readString(json, lastStringBegin);
      const names = namesOfOpenObjects.at(-1);
      if (names?.has(name)) return { name, position: lastStringBegin };
      names?.add(name);
    }
  }
  return undefined;
}

/** Returns the first number that JavaScript would print differently, such as `1.10` or `1e5`, unless it matches `ignored`. */
export function findInexactNumber(json: string, ignored?: RegExp): string | undefined {
  const quoteOrNumber = /"|-?\d[\d.eE+-]*/g;
  for (let match = quoteOrNumber.exec(json); match; match = quoteOrNumber.exec(json)) {
    const [token] = match;
    if (token === '"') {
      // Continue the search after the string.
      quoteOrNumber.lastIndex = findClosingQuote(json, match.index) + 1;
      continue;
    }
    const printed = String(Number(token));
    if (printed !== token && !ignored?.test(token)) return token;
  }
  return undefined;
}

/** Like `compactJson`, but returns `undefined` unless a client reads `text` without loss. */
export function compactIfLossless(text: string): string | undefined {
  const value = tryParseJson(text);
  if (value === undefined) return undefined;
  // Most input needs no scan.
  if (stringifiesTo(value, text)) return text;
  // Clients keep the digits of a long integer. By itself, it is more often a code than a number.
  const ignored = typeof value === 'object' ? /^-?\d{16,}$/ : undefined;
  if (findInexactNumber(text, ignored) !== undefined) return undefined;
  if (findDuplicateName(text) !== undefined) return undefined;
  return compactJson(text);
}

/** Whether `JSON.stringify` returns exactly `text`. It does not if deep nesting overflows its stack. */
export function stringifiesTo(value: unknown, text: string): boolean {
  try {
    return JSON.stringify(value) === text;
  } catch {
    return false;
  }
}

export function readString(json: string, openingQuote: number): string {
  const closingQuote = findClosingQuote(json, openingQuote);
  const content = json.slice(openingQuote + 1, closingQuote);
  const hasEscapes = content.includes('\\');
  return hasEscapes ? (JSON.parse(`"${content}"`) as string) : content;
}

/** Returns the length of the text if the string is not closed, so that every scan ends. */
export function findClosingQuote(json: string, openingQuote: number): number {
  let quote = json.indexOf('"', openingQuote + 1);
  while (quote >= 0 && isEscaped(json, quote)) quote = json.indexOf('"', quote + 1);
  return quote < 0 ? json.length : quote;
}

function isEscaped(json: string, index: number): boolean {
  let backslashes = 0;
  while (json[index - 1 - backslashes] === '\\') backslashes++;
  return backslashes % 2 === 1;
}
