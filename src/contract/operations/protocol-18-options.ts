import type { Options } from '../shared-options.ts';
import { findTraits } from './operation-table.ts';

export const PROTOCOL_18 = 18;

/**
 * Returns the options of a call for a holder, or the owner of a shared peer, with protocol 18. Such a peer checks
 * conditions on its own copy, and waits for no other peer unless it is told to. It rejects the options that ask for
 * this, or gives them another meaning.
 */
export function toProtocol18Options(name: string, options: Options): Options {
  const traits = findTraits(name);
  if (!traits?.isWrite) return options;
  const { consistency: _consistency, acks, ...rest } = options;
  const takesAcks = traits.defaults === 'acks' || name === 'clear';
  return takesAcks && acks !== undefined && acks !== 1 ? { ...rest, acks } : rest;
}
