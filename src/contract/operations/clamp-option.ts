/*
 * In release 0.1.0, `min` clamps, and the option `clamp` is unknown. The calls of library clients, and calls on a link
 * of protocol 18, therefore state `clamp` unless they mean that. A peer of 0.1.0 then refuses what it would mishandle.
 */
import { RumeurError } from '../../model/base/errors.ts';
import { isRecord } from '../../model/base/is-json.ts';
import { findTraits } from './operation-table.ts';

const isBoundedIncrement = (name: string, options: unknown): options is Record<string, unknown> =>
  isRecord(options) &&
  (options['min'] !== undefined || options['max'] !== undefined) &&
  findTraits(name)?.effect === 'increment';

/** Returns the options of a call as they are sent. */
export function encodeClamp<T>(name: string, options: T): T {
  if (!isBoundedIncrement(name, options)) return options;
  const { clamp = false, ...rest } = options;
  const isImplied = clamp === true && options['max'] === undefined;
  return (isImplied ? rest : { ...rest, clamp }) as T;
}

/** The inverse of `encodeClamp`. */
export function decodeClamp<T>(name: string, options: T): T {
  return isBoundedIncrement(name, options) ? { clamp: true, ...options } : options;
}

/** How the errors of 0.1.0 for the bounds that it lacks end. */
const REFUSALS: readonly string[] = ['unknown option "clamp"', 'unknown option "max"'];

/** Names the cause if a peer of 0.1.0 has rejected the bounds of an increment. It returns any other error as it is. */
export function explainBoundRefusal(name: string, error: RumeurError): RumeurError {
  if (findTraits(name)?.effect !== 'increment' || error.code !== 'ARGUMENT_INVALID') return error;
  // eslint-disable-next-line rumeur/no-error-text -- That release names the option only in its message.
  if (!REFUSALS.some((ending) => error.message.endsWith(ending))) return error;
  return new RumeurError(
    'INVALID_STATE',
    'the peer runs Rumeur 0.1.0, which lacks "max", and "min" without "clamp"',
    { hint: 'upgrade every peer first, or pass only "min" with "clamp: true" to stop at the minimum' },
  );
}
