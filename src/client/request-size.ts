import type { LibraryLimits } from '../contract/client-handshake.js';
import { describeType, getTypeTag } from '../contract/json-validation.js';
import { checkKey, utf8Length } from '../contract/key-value-validation.js';
import { RumeurError } from '../model/base/errors.js';
import {
  PACKET_OVERHEAD,
  MAX_INPUT_DEPTH,
  MAX_BYTES_PER_CHARACTER,
  SCALAR_CHARACTERS,
} from './client-limits.js';

/**
 * Checks the size of a request before it is sent, because the peer disconnects a client that sends an
 * oversized message.
 * @throws `ARGUMENT_INVALID`, `BATCH_TOO_LARGE`, `KEY_TOO_LONG`
 */
export function checkRequestSize(
  { messageBytes }: LibraryLimits,
  args: readonly unknown[],
  options: unknown,
): void {
  const request = [...args, options];
  // If the request fits even in the worst case, there is no need to serialize it here.
  const maxBytes = MAX_BYTES_PER_CHARACTER * measureInput(request, 0) + PACKET_OVERHEAD;
  if (maxBytes <= messageBytes) return;
  const bytes = utf8Length(JSON.stringify(request)) + PACKET_OVERHEAD;
  if (bytes <= messageBytes) return;
  // The request is too large. If its key is at fault, throw the more specific error.
  if (typeof args[0] === 'string') checkKey(args[0]);
  const message = `the request is ${bytes} bytes, but the peer accepts at most ${messageBytes}`;
  if (!args.some(Array.isArray)) throw new RumeurError('ARGUMENT_INVALID', message);
  throw new RumeurError('BATCH_TOO_LARGE', message, { hint: 'split it into smaller batches' });
}

/**
 * Returns an upper bound on the number of characters in the arguments and options.
 * @throws `ARGUMENT_INVALID` for input that JSON would silently convert, such as a `Date` (to a string) or
 *   `NaN` (to `null`). An embedded peer rejects such input too.
 */
function measureInput(input: unknown, depth: number): number {
  if (typeof input === 'string') return input.length + 1;
  if (input === null || typeof input === 'boolean' || Number.isFinite(input)) return SCALAR_CHARACTERS;
  const isPlain = getTypeTag(input) === '[object Object]' && !('toJSON' in (input as object));
  const isContainer = isPlain || Array.isArray(input);
  if (!isContainer || depth > MAX_INPUT_DEPTH) {
    const found = typeof input === 'number' ? input : describeType(input);
    throw new RumeurError('ARGUMENT_INVALID', `an argument or option must not be ${found}`);
  }
  let size = 1;
  if (Array.isArray(input)) {
    for (const item of input) size += measureInput(item, depth + 1);
  } else {
    for (const [name, value] of Object.entries(input as object)) {
      if (value !== undefined) size += name.length + 1 + measureInput(value, depth + 1);
    }
  }
  return size;
}
