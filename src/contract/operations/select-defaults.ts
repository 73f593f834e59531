import { isQuorum } from '../../model/base/acks.ts';
import type { BucketDefaults } from '../types/options.ts';
import type { OperationTraits } from './operation-table.ts';

/** Returns the defaults of a bucket handle or of a peer's config that an operation can take. */
export function selectDefaults(
  { defaults, effect }: OperationTraits,
  { acks, consistency }: BucketDefaults,
): BucketDefaults | undefined {
  if (defaults === 'consistency') return consistency && { consistency };
  const takesAcks = defaults === 'acks' || (defaults && !isQuorum(acks));
  const ofAcks = acks && takesAcks ? { acks } : undefined;
  const mayHaveCondition = effect && effect !== 'renew' && effect !== 'lease';
  return mayHaveCondition && consistency === 'stale' ? { ...ofAcks, consistency } : ofAcks;
}
