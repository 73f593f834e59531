/* Bounds that follow from a length alone. They spare short keys and values the exact, slower checks. */
import type { ValueLimits } from '../../src/contract/key-value-validation.ts';

const MAX_UTF8_BYTES_PER_CODE_UNIT = 3;

export const mayExceedBytes = (content: string | Uint8Array, maxBytes: number): boolean =>
  content.length * MAX_UTF8_BYTES_PER_CODE_UNIT > maxBytes;

export function mayExceedValueLimits(value: string | Uint8Array, limits: ValueLimits): boolean {
  // Each level of nesting takes at least one character.
  const mayBeTooDeep = value.length > limits.valueDepth;
  return mayBeTooDeep || mayExceedBytes(value, limits.valueBytes);
}
