import { LongInteger } from './long-integer.ts';

/** A value with a longer text is parsed again instead of copied. The limit bounds the depth of the recursion. */
export const MAX_COPIED_LENGTH = 2048;

/** Returns a deep copy of a result of `JSON.parse`. */
export function copyParsed(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(copyParsed);
  if (value instanceof LongInteger) return value;
  // The spread makes `__proto__` an own property too, so the assignment below never sets a prototype.
  const copy: Record<string, unknown> = { ...value };
  for (const name of Object.keys(copy)) {
    const item = copy[name];
    if (typeof item === 'object') copy[name] = copyParsed(item);
  }
  return copy;
}
