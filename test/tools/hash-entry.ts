import type { Entry } from '../../src/model/entry.ts';
import { type Hash128, hashWrite } from '../../src/model/state-hash.ts';

/** Hashes an entry. The next call overwrites the returned array. */
export const hashEntry = (entry: Pick<Entry, 'key' | 'writerId' | 'seq' | 'check'>): Hash128 =>
  hashWrite(entry.writerId, entry.seq, entry.key, entry.check);
