import * as z from 'zod';
import { isId, type PeerId } from '../../model/base/ids.js';
import type { Entry } from '../../model/entry.js';
import { RESERVED_PREFIX } from '../../model/policies/leader.js';
import type { LockCommand } from '../../model/consensus/proposal.js';
import { boundedList, createLockModeSchema } from '../../protocol/proposal-codec.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import { MAX_VOTERS } from '../../protocol/limits.js';
import { MAX_LOCK_HOLDERS } from './limits.js';

/* What a bucket with a leader knows of itself are ordinary writes, as JSON, under keys that no user sees. */

/** `Voter[]`. */
export const VOTERS_KEY = `${RESERVED_PREFIX}voters`;
/** `LeaderRecord`: the first write of each leader. */
export const LEADER_KEY = `${RESERVED_PREFIX}leader`;
/** Before the name of a lock: those who hold it. */
export const LOCK_PREFIX = `${RESERVED_PREFIX}lock:`;

export interface LeaderRecord {
  readonly term: number;
  readonly peer: PeerId;
  readonly name: string;
}

export interface LockHolder extends Pick<LockCommand, 'id' | 'mode' | 'ttlMs' | 'by' | 'caller'> {
  /** The number of the write that gave it. */
  readonly token: number;
}

/** Records come from peers too: what is none counts as absent, everywhere alike. */
function createParser<T>(make: () => z.ZodType<T>): (entry: Entry | undefined) => T | undefined {
  let schema: z.ZodType<T> | undefined;
  return (entry) => {
    const value = entry?.value ?? null;
    return value === null ? undefined : (schema ??= make()).safeParse(JSON.parse(value)).data;
  };
}

export const parseVoters = createParser<readonly Voter[]>(() => {
  const voter = z.object({
    peer: z.custom<PeerId>(isId),
    seat: z.string(),
    name: z.string(),
    url: z.string().nullable(),
  });
  return boundedList(voter, MAX_VOTERS).refine(({ length }) => length > 0);
});

export const parseLeaderRecord = createParser<LeaderRecord>(() =>
  z.object({ term: z.int(), peer: z.custom<PeerId>(isId), name: z.string() }),
);

export const parseLockHolders = createParser<readonly LockHolder[]>(() =>
  boundedList(
    z.object({
      id: z.string(),
      mode: createLockModeSchema(),
      ttlMs: z.number(),
      by: z.string(),
      caller: z.string().exactOptional(),
      token: z.int(),
    }),
    MAX_LOCK_HOLDERS,
  ),
);
