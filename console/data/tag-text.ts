/* The text of the field for tags: a list with commas. A tag that such a list would alter is a JSON string. */
import { RumeurError } from '../../src/model/base/errors.ts';
import { isJson } from '../../src/model/base/is-json.ts';

const NEEDS_QUOTES = /[,"\p{Cc}]|^\s|\s$/u;
/** The text up to the next comma that is not inside a leading quoted string. */
const ITEM = /\s*(?:"(?:[^"\\]|\\.)*")?[^,]*/g;

export const formatTags = (tags: readonly string[]): string =>
  tags.map((tag) => (NEEDS_QUOTES.test(tag) ? JSON.stringify(tag) : tag)).join(', ');

function parseTag(item: string): string {
  if (!item.startsWith('"')) return item;
  if (isJson(item)) return JSON.parse(item) as string;
  throw new RumeurError('ARGUMENT_INVALID', `the tag ${item} has a stray quote`, {
    hint: 'separate tags with commas, and put a tag that has a comma in double quotes',
  });
}

/** @throws RumeurError */
export function parseTags(text: string): string[] {
  const items = Array.from(text.matchAll(ITEM), ([item]) => item.trim());
  return [...new Set(items.filter(Boolean).map(parseTag))];
}
