import { compactJson, splitJson } from '../../src/contract/json-text.js';

/* These helpers work on JSON text, because parsing would round numbers. The input must be valid JSON. */

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\[\]|\{\}|[[\]{},:]/g;
const ONE_LINE = 48;
/** The maximum indentation depth. Deeper levels are not indented any further. */
const MAX_DEPTH = 8;

export function indentJson(json: string): string {
  if (json.length <= ONE_LINE) return json;
  let depth = 0;
  const line = (step: number): string => `\n${'  '.repeat(Math.min(MAX_DEPTH, (depth += step)))}`;
  return compactJson(json).replace(TOKEN, (token) => {
    if (token === '[' || token === '{') return token + line(1);
    if (token === ']' || token === '}') return line(-1) + token;
    if (token === ',') return token + line(0);
    return token === ':' ? ': ' : token;
  });
}

/**
 * Merges JSON arrays. It starts with the first array, and appends each item of the later arrays that is not
 * already present. Returns `undefined` unless all values are arrays.
 */
export function mergeJsonLists(values: readonly string[]): string | undefined {
  if (!values.every((json) => json.startsWith('['))) return undefined;
  const items = values.reduce<string[]>((all, json) => {
    const known = new Set(all);
    return all.concat(splitJson(compactJson(json)).filter((item) => !known.has(item)));
  }, []);
  return `[${items.join(',')}]`;
}

/**
 * Decodes a JSON string for editing in a text area. Returns `undefined` if the value is not a string, or if a
 * text area would alter it, as happens with carriage returns.
 */
export function toPlainText(json: string): string | undefined {
  if (!json.startsWith('"')) return undefined;
  const text = JSON.parse(json) as string;
  return text.isWellFormed() && !/[^\P{Cc}\n\t]/u.test(text) ? text : undefined;
}
