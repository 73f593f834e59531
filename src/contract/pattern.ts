/** Which values: all that is named must hold. */
export interface InvalidateFilter {
  readonly tag?: string;
  readonly prefix?: string;
  readonly pattern?: string;
}

/** With which characters all keys begin that are meant. What stands before the first star is a prefix too. */
export function getCommonPrefix({ prefix = '', pattern = '*' }: InvalidateFilter): string {
  const [first = ''] = pattern.split('*', 1);
  return prefix.startsWith(first) ? prefix : first;
}

/**
 * Tells which texts a pattern means: `*` stands for any characters, none included, and everything else for itself. In linear time for each
 * text, whatever the pattern.
 */
export function createMatcher(pattern: string): (text: string) => boolean {
  const [first = '', ...parts] = pattern.split('*');
  const last = parts.pop();
  if (last === undefined) return (text) => text === pattern;
  return (text) => {
    if (!text.startsWith(first)) return false;
    let at = first.length;
    for (const part of parts) {
      const found = text.indexOf(part, at);
      if (found < 0) return false;
      at = found + part.length;
    }
    return text.length - last.length >= at && text.endsWith(last);
  };
}
