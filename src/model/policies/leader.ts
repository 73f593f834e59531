import type { Policy } from './policy.ts';
import type { Stamp } from '../timestamp.ts';
import { lww } from './lww.ts';
import { resolveLayers, supersedesInLog } from '../consensus/set-layers.ts';
import { createAdmit } from './causal-merge.ts';

/** The prefix of the bucket's internal keys, which store its voters, leader and locks. */
export const RESERVED_PREFIX = '\u0000';
/** The lowest key that a user can write. */
export const FIRST_USER_KEY = '\u0001';

/**
 * The leader orders all writes, and the later write wins. This is not a CRDT. See
 * docs/internals/consensus.md.
 */
export const leader: Policy = {
  ...lww,
  name: 'leader',
  features: new Set(['metadata', 'patches', 'counters', 'sets']),
  usesConsensus: true,
  hasBlindWrites: false,
  hasAmendments: false,
  admit: createAdmit(supersedesInLog),
  resolve: resolveLayers,
  // No earlier write can arrive later, and the timestamps are no times.
  erase: undefined,
  firstKey: FIRST_USER_KEY,
  isReserved: (key) => key < FIRST_USER_KEY,
};

/**
 * Returns the timestamp of the n-th write. The timestamp is derived from the log index, not from a clock
 * (rule "logical timestamps").
 *
 * The timestamp is an even number for the last write of a transaction, and an odd number for every other
 * write. This lets a peer detect an incomplete transaction, no matter how the transaction's writes were split
 * into messages (rule "gap-free reads").
 */
export function toIndexStamp(n: number, isLast: boolean): Stamp {
  const even = 2n * BigInt(n);
  return (isLast ? even : even - 1n) as Stamp;
}

export const endsTransaction = (stamp: Stamp): boolean => stamp % 2n === 0n;
