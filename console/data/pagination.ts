import type { Answer, Client } from '../base/client.js';

/** A page may hold deleted keys only: so many of those are gone through at one look. */
const MAX_EMPTY_PAGES = 8;
const MAX_PREFIXES = 12;

/** The first page behind `after` that has rows, if one is near. */
export async function fetchNonEmptyPage<T>(
  after: string | undefined,
  ask: (after: string | undefined) => Promise<Answer<T[]>>,
): Promise<Answer<T[]>> {
  let page = await ask(after);
  for (let left = MAX_EMPTY_PAGES; left > 0 && page.value.length === 0 && page.after !== undefined; left--)
    page = await ask(page.after);
  return page;
}

/** The first few ways in which keys go on from `prefix`, up to a `:` or `/`. It leaps over the keys of each one that it has found. */
export async function listPrefixes(client: Client, bucket: string, prefix: string): Promise<string[]> {
  const getPrefix = (key: string): string | undefined => {
    const end = key.slice(prefix.length).search(/[:/]/);
    return end < 0 ? undefined : key.slice(0, prefix.length + end + 1);
  };
  const found = new Set<string>();
  for (let leaps = 0, rest = {}; leaps < MAX_PREFIXES && found.size < MAX_PREFIXES; leaps++) {
    const { value: keys, after } = await client.ask<string[]>('keys', {
      bucket,
      prefix,
      limit: 100,
      ...rest,
    });
    const prefixes = keys.map(getPrefix);
    for (const one of prefixes) if (one) found.add(one);
    if (after === undefined) break;
    const last = prefixes.at(-1);
    rest = last ? { from: getPrefixEnd(last) } : { after };
  }
  return [...found].slice(0, MAX_PREFIXES);
}

/** The least text above all that begin so. */
const getPrefixEnd = (prefix: string): string =>
  prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
