import * as z from 'zod';
import { isId, type PeerId } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import { RESERVED_PREFIX } from '../../model/policies/leader.ts';
import type { LockCommand } from '../../model/consensus/leader-command-types.ts';
import { boundedList, createLockModeSchema } from '../../protocol/forwarded-command-codec.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import { MAX_VOTERS } from '../../protocol/limits.ts';
import { MAX_LOCK_HOLDERS } from './limits.ts';

/* A leader bucket stores its metadata as ordinary JSON writes, under reserved keys that users cannot see. */

/** The key that stores the voter set, as `Voter[]`. */
export const VOTERS_KEY = `${RESERVED_PREFIX}voters`;
/** The key that stores the `LeaderRecord`. Every new leader writes this key first. */
export const LEADER_KEY = `${RESERVED_PREFIX}leader`;
/** The prefix of lock keys. The key `LOCK_PREFIX + name` stores that lock's `LockHolder[]`. */
export const LOCK_PREFIX = `${RESERVED_PREFIX}lock:`;

export interface LeaderRecord {
  readonly term: number;
  readonly peer: PeerId;
  readonly name: string;
}

export interface LockHolder extends Pick<LockCommand, 'id' | 'mode' | 'ttlMs' | 'by' | 'caller'> {
  /** The fencing token. It derives from the index of the write that granted the lock. */
  readonly token: number;
}

/**
 * Creates a parser for a system record. Records may come from other peers and cannot be trusted, so the
 * parser treats a record that does not match the schema as missing.
 */
export function createParser<T>(
  createSchema: () => z.ZodType<T>,
): (entry: Entry | undefined) => T | undefined {
  let schema: z.ZodType<T> | undefined;
  return (entry) => {
    const value = entry?.value ?? null;
    if (value === null) return undefined;
    schema ??= createSchema();
    return schema.safeParse(JSON.parse(value)).data;
  };
}

export const parseVoters = createParser<readonly Voter[]>(() => {
  const voter = z.object({
    peer: z.custom<PeerId>(isId),
    voterId: z.string(),
    name: z.string(),
    url: z.string().nullable(),
    replaces: z.string().exactOptional(),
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
