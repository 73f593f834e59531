import type { BucketPolicy } from '../contract/types/bucket-policy.ts';

/** The plain name of each policy and its effect, for the console and the help of `bucket`. */
export const POLICY_DESCRIPTIONS: Readonly<Record<BucketPolicy, { name: string; sentence: string }>> = {
  lww: {
    name: 'Last write wins',
    sentence: 'Every peer accepts writes, and the latest write to a key replaces the others.',
  },
  record: {
    name: 'Merges by field',
    sentence: 'Each key is an object, and concurrent changes of different fields are all kept.',
  },
  fww: {
    name: 'First write wins',
    sentence: 'A key keeps its earliest value, and cannot be changed or deleted.',
  },
  siblings: {
    name: 'Keeps concurrent values',
    sentence: 'Concurrent writes to a key are all kept, until your program merges them.',
  },
  counter: {
    name: 'Counter',
    sentence: 'Each key is a number, and the increments of all peers add up.',
  },
  set: {
    name: 'Set',
    sentence: 'Each key is a set of members, and an add wins against a concurrent remove.',
  },
  leader: {
    name: 'Ordered by a leader',
    sentence:
      'An elected leader orders all writes, which allows locks and transactions but needs a majority of the voters.',
  },
};
