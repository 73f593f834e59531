/** What the readers of all formats know about text. */

export const BYTE_ORDER_MARK = '\uFEFF';

/** The most characters of a line, a row or a JSON item. It fits the escaped form of any value that a peer accepts. */
export const MAX_LINE_LENGTH = 64 * 2 ** 20;

export const describeLongLine = (maxLength = MAX_LINE_LENGTH): string =>
  `longer than ${maxLength} characters`;

export function countOccurrences(text: string, character: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
}

const MAX_QUOTED_CHARACTERS = 80;

/** Shortens input for a message. */
export const shorten = (text: string): string =>
  text.length > MAX_QUOTED_CHARACTERS ? `${text.slice(0, MAX_QUOTED_CHARACTERS)}…` : text;
