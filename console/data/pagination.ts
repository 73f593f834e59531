import type { Reply } from '../../src/contract/operation.ts';

/** The maximum number of empty pages that one fetch skips. A page is empty if all its keys were deleted. */
const MAX_EMPTY_PAGES = 8;

/** Returns the first non-empty page after `after`, giving up after `MAX_EMPTY_PAGES`. */
export async function fetchNonEmptyPage<T>(
  after: string | undefined,
  fetchPage: (after: string | undefined) => Promise<Reply<T[]>>,
): Promise<Reply<T[]>> {
  let page = await fetchPage(after);
  for (let skipped = 0; skipped < MAX_EMPTY_PAGES; skipped++) {
    if (page.value.length > 0 || page.after === undefined) break;
    page = await fetchPage(page.after);
  }
  return page;
}

export interface Prefixes {
  readonly found: readonly string[];
  /** Whether later keys may have further prefixes. */
  readonly hasMore: boolean;
}

/**
 * Suggests prefixes that narrow a search. Each suggestion extends `prefix` up to the next `:` or `/` in a
 * key. After finding a suggestion, the scan skips all other keys that start with that suggestion.
 * @param limit the maximum number of suggestions, and of requests
 */
export async function listPrefixes(
  fetchKeys: (cursor: { from?: string; after?: string }) => Promise<Reply<string[]>>,
  prefix: string,
  limit: number,
): Promise<Prefixes> {
  const getPrefix = (key: string): string | undefined => {
    const end = key.slice(prefix.length).search(/[:/]/);
    return end < 0 ? undefined : key.slice(0, prefix.length + end + 1);
  };
  const found = new Set<string>();
  let cursor = {};
  let hasMore = true;
  for (let requests = 0; hasMore && requests < limit && found.size <= limit; requests++) {
    const { value: keys, after } = await fetchKeys(cursor);
    const prefixes = keys.map(getPrefix);
    for (const suggestion of prefixes) {
      if (suggestion) found.add(suggestion);
    }
    hasMore = after !== undefined;
    const last = prefixes.at(-1);
    cursor = last ? { from: getPrefixEnd(last) } : { after };
  }
  return { found: [...found].slice(0, limit), hasMore: hasMore || found.size > limit };
}

/** Returns the smallest string that sorts after all strings with this prefix. */
function getPrefixEnd(prefix: string): string {
  const lastCode = prefix.charCodeAt(prefix.length - 1);
  return prefix.slice(0, -1) + String.fromCharCode(lastCode + 1);
}
