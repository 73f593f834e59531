import { CONNECTORS_BUCKET } from './ids.ts';

/** Selects the values to invalidate. A value must match every field that is set. */
export interface InvalidateFilter {
  readonly tag?: string | undefined;
  readonly prefix?: string | undefined;
  readonly pattern?: string | undefined;
}

/** Returns a prefix that all matching keys share: `prefix`, or the pattern up to its first `*`. */
export function getCommonPrefix({ prefix = '', pattern = '*' }: InvalidateFilter): string {
  const [patternPrefix = ''] = pattern.split('*', 1);
  // A key must start with both, so `prefix` is the better bound if it extends the other.
  return prefix.startsWith(patternPrefix) ? prefix : patternPrefix;
}

/**
 * Compiles a pattern in which `*` matches zero or more characters and all other characters match themselves.
 * Matching takes time linear in the text, for any pattern.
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
    const lastPartStart = text.length - last.length;
    return lastPartStart >= at && text.endsWith(last);
  };
}

/** No pattern selects the state of connectors. If it were a source, each checkpoint would cause another. */
export function createBucketFilter(pattern: string): (bucket: string) => boolean {
  const matches = createMatcher(pattern);
  return (bucket) => bucket !== CONNECTORS_BUCKET && matches(bucket);
}
