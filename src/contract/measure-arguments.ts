/**
 * The maximum nesting depth of valid arguments and options. The most deeply nested case is the `tags` array
 * of one change within a batch.
 */
export const MAX_INPUT_DEPTH = 4;

/** Adds up the lengths of the strings and binary values in the arguments of a call. */
export function measureArguments(input: unknown, depth = 0): number {
  if (typeof input === 'string') return input.length;
  if (ArrayBuffer.isView(input)) return input.byteLength;
  if (typeof input !== 'object' || input === null || depth === MAX_INPUT_DEPTH) return 0;
  let bytes = 0;
  for (const item of Array.isArray(input) ? input : Object.values(input)) {
    bytes += measureArguments(item, depth + 1);
  }
  return bytes;
}
