/** The checks of a call that the client cannot leave to the peer. */
import type { LibraryLimits } from '../contract/client-handshake.ts';
import { getTypeTag } from '../contract/json-validation.ts';
import { describeType } from '../plumbing/describe-type.ts';
import { measureUtf8 } from '../contract/key-value-validation.ts';
import { invalidArgument, RumeurError } from '../model/base/errors.ts';
import { MAX_KEY_BYTES } from '../model/base/ids.ts';
import { PACKET_OVERHEAD } from './client-limits.ts';
import { MAX_INPUT_DEPTH } from '../contract/measure-arguments.ts';

/**
 * Checks the size of a request, because the peer disconnects a client that sends an oversized message.
 * @param text the call as JSON
 * @throws `TOO_LARGE`, `KEY_INVALID`
 */
export function checkRequestSize(
  limits: LibraryLimits,
  text: string,
  args: readonly unknown[],
  attachedBytes = 0,
): void {
  const maxBytes = limits.messageBytes - PACKET_OVERHEAD;
  const bytes = measureUtf8(text, maxBytes - attachedBytes) + attachedBytes;
  if (bytes > maxBytes) {
    const message = `the request is ${bytes} bytes; the limit is ${maxBytes}`;
    const [key] = args;
    if (typeof key === 'string' && key.length > MAX_KEY_BYTES) {
      throw new RumeurError('KEY_INVALID', message, { hint: 'use a shorter key' });
    }
    if (!args.some(Array.isArray)) throw new RumeurError('TOO_LARGE', message);
    throw new RumeurError('TOO_LARGE', message, { hint: 'split the list across several calls' });
  }
}

/**
 * Checks the list of a call's arguments and options.
 * @throws `ARGUMENT_INVALID` for input that JSON would silently convert, such as a `Date` (to a string) or
 *   `NaN` (to `null`). An embedded peer rejects such input too.
 */
export function checkInput(input: unknown, depth = 0): void {
  if (typeof input === 'string') return;
  if (input === null || typeof input === 'boolean' || Number.isFinite(input)) return;
  const isList = Array.isArray(input);
  const isContainer = isList || (getTypeTag(input) === '[object Object]' && !('toJSON' in (input as object)));
  if (!isContainer || depth > MAX_INPUT_DEPTH) {
    const found = typeof input === 'number' ? input : describeType(input);
    throw invalidArgument(`an argument or option must not be ${found}`);
  }
  for (const item of isList ? input : Object.values(input as object)) {
    // JSON omits an undefined field, but turns an undefined item of a list into `null`.
    if (isList || item !== undefined) checkInput(item, depth + 1);
  }
}
