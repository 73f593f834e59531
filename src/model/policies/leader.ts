import type { Policy } from './policy.js';
import type { Stamp } from '../timestamp.js';
import { lww } from './lww.js';
import { RumeurError } from '../base/errors.js';

/** Keys that begin so are the bucket's own: its voters, its leader, its locks. */
export const RESERVED_PREFIX = '\u0000';
/** No key of a user lies below this. */
export const FIRST_USER_KEY = '\u0001';

/** A leader has put all writes into one order, so the later one stands. How it does that: docs/internals/consensus.md. */
export const leader: Policy = {
  ...lww,
  name: 'leader',
  features: new Set(['metadata', 'counters', 'sets']),
  usesConsensus: true,
  hasAmendments: false,
  firstKey: FIRST_USER_KEY,
  isReserved: (key) => key < FIRST_USER_KEY,
};

/**
 * The stamp of the n-th write: a number, not a time, so that no clock holds it back (rule 11). It is odd while the transaction goes on:
 * however writes are cut into messages, whoever has half of one can tell (rule 12).
 */
export const toIndexStamp = (n: number, isLast: boolean): Stamp =>
  (2n * BigInt(n) - (isLast ? 0n : 1n)) as Stamp;

export const endsTransaction = (stamp: Stamp): boolean => stamp % 2n === 0n;

/** Here a set is a value like any other: an array of strings. @throws RumeurError `VALUE_INVALID` for another one */
export function parseSetMembers(key: string, value = '[]'): string[] {
  const members: unknown = JSON.parse(value);
  if (Array.isArray(members) && members.every((member) => typeof member === 'string')) return members;
  throw new RumeurError('VALUE_INVALID', `'${key}' holds no set: its value is not an array of strings`, {
    hint: 'read it with get, or delete it',
  });
}
