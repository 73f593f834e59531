import { compactJson, splitJson } from '../../src/model/base/json-text.ts';

/* These helpers work on JSON text, because parsing would round numbers. The input must be valid JSON. */

/** A quoted string, in which a backslash escapes the next character. */
const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/;
const EMPTY_ARRAY_OR_OBJECT = /\[\]|\{\}/;
const PUNCTUATION = /[[\]{},:]/;
const TOKEN = new RegExp(`${STRING.source}|${EMPTY_ARRAY_OR_OBJECT.source}|${PUNCTUATION.source}`, 'g');
const MAX_UNINDENTED_LENGTH = 48;
/** The maximum indentation depth. Deeper levels are not indented any further. */
const MAX_DEPTH = 8;

export function indentJson(json: string): string {
  if (json.length <= MAX_UNINDENTED_LENGTH) return json;
  let depth = 0;
  const newLine = (): string => '\n' + '  '.repeat(Math.min(MAX_DEPTH, depth));
  return compactJson(json).replace(TOKEN, (token) => {
    if (token === '[' || token === '{') {
      depth++;
      return token + newLine();
    }
    if (token === ']' || token === '}') {
      depth--;
      return newLine() + token;
    }
    if (token === ',') return token + newLine();
    return token === ':' ? ': ' : token;
  });
}

/**
 * Merges JSON arrays. It starts with the first array, and appends each item of the later arrays that is not
 * already present. Returns `undefined` unless all values are arrays.
 */
export function mergeJsonLists(values: readonly string[]): string | undefined {
  if (!values.every((json) => json.startsWith('['))) return undefined;
  let items: string[] = [];
  for (const json of values) {
    const present = new Set(items);
    const added = splitJson(compactJson(json)).filter((item) => !present.has(item));
    items = items.concat(added);
  }
  return `[${items.join(',')}]`;
}

/**
 * Decodes a JSON string for editing in a text area. Returns `undefined` if the value is not a string, or if a
 * text area would alter it, as happens with carriage returns.
 */
export function toPlainText(json: string): string | undefined {
  if (!json.startsWith('"')) return undefined;
  const text = JSON.parse(json) as string;
  // Line feeds and tabs are the only control characters that a text area keeps.
  const hasControlCharacter = /(?![\n\t])\p{Cc}/u.test(text);
  return text.isWellFormed() && !hasControlCharacter ? text : undefined;
}
