/*
 * A voter id starts with the peer id. A store that may have forgotten a vote gets a new one (rule "voter
 * identity" in docs/internals/consensus.md), whose form shows the other voters why.
 */
import type { PeerId } from '../base/ids.ts';

/** A random id contains neither mark. */
const COPY_MARK = '~';
const YIELD_MARK = '/yielded/';

/** Returns the id that a voter had before its store was first copied. */
export const toOriginalVoterId = (voterId: string): string => voterId.split(COPY_MARK, 1)[0] as string;

/** Returns the id for a copy of a voter's store. The copy is intact, but may be old. */
export const toCopiedVoterId = (voterId: string, random: string): string =>
  toOriginalVoterId(voterId) + COPY_MARK + random;

/** Returns the id of a peer that has given up its vote (rule "one group"). */
export const toYieldedVoterId = (peer: PeerId, random: string): string => peer + YIELD_MARK + random;

export const hasYielded = (voterId: string): boolean => voterId.includes(YIELD_MARK);
