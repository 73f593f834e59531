/* Bounds that need no parser. They spare most keys and values the exact, slower checks. */
import type { ValueLimits } from '../../src/contract/key-value-validation.ts';
import { countOccurrences } from '../import-export/text.ts';

const MAX_UTF8_BYTES_PER_CODE_UNIT = 3;

export const mayExceedBytes = (content: string | Uint8Array, maxBytes: number): boolean =>
  content.length * MAX_UTF8_BYTES_PER_CODE_UNIT > maxBytes;

export function mayExceedValueLimits(value: string | Uint8Array, limits: ValueLimits): boolean {
  if (mayExceedBytes(value, limits.valueBytes)) return true;
  if (typeof value !== 'string' || value.length <= limits.valueDepth) return false;
  // Each level of nesting opens a bracket.
  return countOccurrences(value, '{') + countOccurrences(value, '[') > limits.valueDepth;
}
