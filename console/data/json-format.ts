import { splitJson } from '../../src/contract/json-parts.js';

/* JSON stays text here: JavaScript would round its numbers. All of it is known to be valid. */

const STRING_OR_SPACE = /("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g;
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\[\]|\{\}|[[\]{},:]/g;
const ONE_LINE = 48;
/** Deeper levels are not indented further: spaces would be most of the text. */
const MAX_DEPTH = 8;

export const compactJson = (json: string): string => json.replace(STRING_OR_SPACE, '$1');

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

/** The first list, and of each further one the items that are new; `undefined` unless all are lists. */
export function mergeJsonLists(values: readonly string[]): string | undefined {
  if (!values.every((json) => json.startsWith('['))) return undefined;
  const items = values.reduce<string[]>((all, json) => {
    const known = new Set(all);
    return all.concat(splitJson(compactJson(json)).filter((item) => !known.has(item)));
  }, []);
  return `[${items.join(',')}]`;
}

/** Of a string that a text field shows and gives back as it is: it would change a carriage return. */
export function toPlainText(json: string): string | undefined {
  if (!json.startsWith('"')) return undefined;
  const text = JSON.parse(json) as string;
  return text.isWellFormed() && !/[^\P{Cc}\n\t]/u.test(text) ? text : undefined;
}
