/*
 * A patch in an `lww` bucket repeats the fields that it does not change. As an ordinary write, it would bring them
 * back after a concurrent set or delete. It is therefore an amendment (see `renewals-and-invalidations.ts`), whose
 * version ranks directly above the set that it changes. The sequence number of that version is the time of the patch,
 * so the later of two concurrent patches wins, and a patch wins against a concurrent renewal.
 */
import type { Entry } from './entry.ts';
import type { EntryMeta } from './entry-metadata.ts';
import { getVersion, toVersionRef } from './renewals-and-invalidations.ts';
import { stampMillis } from './timestamp.ts';

/** No real write has a sequence number this high. */
const FIRST_PATCH_SEQ = 2 ** 52;
/** Patches within one millisecond count on, and must not run ahead of the clock. */
const SEQS_PER_MS = 1000;

/**
 * Returns the metadata that ranks a patch of `current`.
 * @param now milliseconds since 1970
 */
export function rankPatch(current: Entry, now: number): Required<Pick<EntryMeta, 'amends' | 'follows'>> {
  const version = getVersion(current);
  const millis = Math.max(Math.floor(now), stampMillis(version.stamp));
  const seq = Math.max(FIRST_PATCH_SEQ + SEQS_PER_MS * millis, version.seq + 1);
  const amends = toVersionRef({
    stamp: version.stamp,
    writerId: version.writerId,
    seq: Math.min(seq, Number.MAX_SAFE_INTEGER),
  });
  return { amends, follows: current.meta?.follows ?? toVersionRef(version) };
}

/** Returns when a value of an `lww` bucket was last set or patched, in milliseconds since 1970. */
export function getChangeTime(entry: Entry): number {
  const { stamp, seq } = getVersion(entry);
  // The recreation of an ephemeral value has such a sequence number too.
  const isPatched = seq >= FIRST_PATCH_SEQ && !entry.meta?.owner;
  return isPatched ? Math.floor((seq - FIRST_PATCH_SEQ) / SEQS_PER_MS) : stampMillis(stamp);
}
