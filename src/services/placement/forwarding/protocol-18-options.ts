import { findTraits } from '../../../contract/operations/operation-table.ts';
import type { Options } from '../../../contract/shared-options.ts';

export const PROTOCOL_18 = 18;

/**
 * Returns the options of a call for a holder with protocol 18. Such a holder checks conditions on its own copy, and
 * waits for no other peer unless it is told to. It rejects the options that ask for this.
 */
export function toProtocol18Options(name: string, options: Options): Options {
  const traits = findTraits(name);
  if (!traits?.isWrite) return options;
  const { consistency: _consistency, acks, ...rest } = options;
  const takesAcks = traits.defaults === 'acks' || (name === 'clear' && acks === 'visible');
  return takesAcks && acks !== undefined ? { ...rest, acks } : rest;
}
