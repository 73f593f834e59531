import type { LibraryLimits } from '../contract/client-handshake.js';
import { describeType } from '../contract/json-validation.js';
import { checkKey, utf8Length } from '../contract/key-value-validation.js';
import { RumeurError } from '../model/base/errors.js';

/** The bytes reserved in each request for Socket.IO's packet header, the event name, `notAfter` and `requires`. */
const PACKET_OVERHEAD = 96;
/**
 * The maximum nesting depth of valid arguments and options. The most deeply nested case is the `tags` array
 * of one change within a batch.
 */
const MAX_INPUT_DEPTH = 4;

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
  // Fast path: JSON needs at most six bytes per UTF-16 code unit. If the request fits even at that size,
  // there is no need to serialize it here.
  if (6 * measureInput([...args, options], 0) + PACKET_OVERHEAD <= messageBytes) return;
  const bytes = utf8Length(JSON.stringify([...args, options])) + PACKET_OVERHEAD;
  if (bytes <= messageBytes) return;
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
  if (input === null || typeof input === 'boolean' || Number.isFinite(input)) return 5;
  const isPlain =
    Object.prototype.toString.call(input) === '[object Object]' && !('toJSON' in (input as object));
  if (depth > MAX_INPUT_DEPTH || !(isPlain || Array.isArray(input))) {
    const found = typeof input === 'number' ? input : describeType(input);
    throw new RumeurError('ARGUMENT_INVALID', `an argument or option must not be ${found}`);
  }
  let size = 1;
  if (Array.isArray(input)) {
    for (const item of input) size += measureInput(item, depth + 1);
  } else {
    for (const [name, member] of Object.entries(input as object)) {
      if (member !== undefined) size += name.length + 1 + measureInput(member, depth + 1);
    }
  }
  return size;
}
