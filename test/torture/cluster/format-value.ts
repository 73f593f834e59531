import { createHash } from 'node:crypto';

/** Returns the text by which the test compares and logs a value: its JSON, or a digest of its bytes. */
export function formatValue(value: unknown): string {
  if (!(value instanceof Uint8Array)) return JSON.stringify(value);
  return `${value.length} bytes with the MD5 ${createHash('md5').update(value).digest('hex')}`;
}
