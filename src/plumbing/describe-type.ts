export const isBinary = (value: unknown): boolean =>
  ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof Blob;

/** Names the type of a value for an error message, without revealing its content. */
export function describeType(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (Array.isArray(value)) return 'an array';
  if (isBinary(value)) return 'binary data';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
