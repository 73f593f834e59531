import { getOrCreate } from './collections.ts';
import { createMatcher } from './wildcard-pattern.ts';

/** The items that have the same pattern. */
interface Group<T> {
  readonly matches: (text: string) => boolean;
  readonly items: Set<T>;
}

/** The patterns whose heads are equally long, and whose tails are too. */
interface Shape<T> {
  readonly headLength: number;
  readonly tailLength: number;
  /** By head and tail, and then by pattern. */
  readonly byEnds: Map<string, Map<string, Group<T>>>;
}

/** Returns the text of a pattern before its first `*`, and after its last one. */
function findEnds(pattern: string): { head: string; tail: string; shapeKey: string } {
  const [head = '', ...rest] = pattern.split('*');
  const tail = rest.at(-1) ?? '';
  return { head, tail, shapeKey: `${head.length} ${tail.length}` };
}

/**
 * Finds the items whose wildcard pattern matches a text. A lookup visits each distinct pair of lengths of a head and
 * a tail, and tests only the patterns that start and end like the text.
 */
export class PatternIndex<T extends { readonly pattern: string }> {
  readonly #shapes = new Map<string, Shape<T>>();

  add(item: T): void {
    const { pattern } = item;
    const { head, tail, shapeKey } = findEnds(pattern);
    const { byEnds } = getOrCreate(this.#shapes, shapeKey, () => ({
      headLength: head.length,
      tailLength: tail.length,
      byEnds: new Map(),
    }));
    const groups = getOrCreate(byEnds, head + tail, () => new Map());
    const group = getOrCreate(groups, pattern, () => ({
      matches: createMatcher(pattern),
      items: new Set<T>(),
    }));
    group.items.add(item);
  }

  delete(item: T): void {
    const { pattern } = item;
    const { head, tail, shapeKey } = findEnds(pattern);
    const byEnds = this.#shapes.get(shapeKey)?.byEnds;
    const groups = byEnds?.get(head + tail);
    const items = groups?.get(pattern)?.items;
    items?.delete(item);
    if (items?.size === 0) groups?.delete(pattern);
    if (groups?.size === 0) byEnds?.delete(head + tail);
    if (byEnds?.size === 0) this.#shapes.delete(shapeKey);
  }

  *match(text: string): Iterable<T> {
    for (const { headLength, tailLength, byEnds } of this.#shapes.values()) {
      const tailStart = text.length - tailLength;
      if (tailStart < headLength) continue;
      const groups = byEnds.get(text.slice(0, headLength) + text.slice(tailStart));
      if (!groups) continue;
      for (const { matches, items } of groups.values()) {
        if (matches(text)) yield* items;
      }
    }
  }
}
