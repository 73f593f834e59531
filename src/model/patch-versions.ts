/*
 * A patch in an `lww` bucket repeats the fields that it does not change. As an ordinary write, it would bring them
 * back after a concurrent set or delete. It is therefore an amendment (see `renewals-and-invalidations.ts`), whose
 * version ranks directly above the set that it changes. The sequence number of that version is the time of the patch,
 * so the later of two concurrent patches wins. A patch also outranks a concurrent `touch`, so a peer that has both
 * renews the patched value.
 */
import { compareWrites, type Entry } from './entry.ts';
import type { EntryMeta } from './entry-metadata.ts';
import { fromVersionRef, getVersion, toVersionRef, type Version } from './renewals-and-invalidations.ts';
import { type Stamp, stampFromText, stampMillis, stampToText } from './timestamp.ts';
import { getExpiry, hasValue } from './ttl.ts';
import type { LocalOp } from './write-op.ts';

/** No real write has a sequence number this high. */
const FIRST_PATCH_SEQ = 2 ** 52;
/** Patches within one millisecond count on, and must not run ahead of the clock. */
const SEQS_PER_MS = 1000;

/**
 * Returns the metadata that ranks a patch of `current`.
 * @param now milliseconds since 1970
 */
export function rankPatch(
  current: Entry,
  now: number,
): Required<Pick<EntryMeta, 'amends' | 'follows' | 'ttlStamp'>> {
  const version = getVersion(current);
  const millis = Math.max(Math.floor(now), stampMillis(version.stamp));
  const seq = Math.max(FIRST_PATCH_SEQ + SEQS_PER_MS * millis, version.seq + 1);
  const amends = toVersionRef({
    stamp: version.stamp,
    writerId: version.writerId,
    seq: Math.min(seq, Number.MAX_SAFE_INTEGER),
  });
  const follows = toVersionRef(getOriginalSet(current));
  return { amends, follows, ttlStamp: stampToText(getTtlStamp(current)) };
}

function getOriginalSet(entry: Entry): Version {
  const follows = entry.meta?.follows;
  return follows ? fromVersionRef(follows) : getVersion(entry);
}

/** Returns the timestamp of the `set` or `touch` that chose the expiry of a value. */
function getTtlStamp({ meta, stamp }: Entry): Stamp {
  return stampFromText(meta?.ttlStamp ?? '') ?? stamp;
}

/** Returns the op that gives `current` the expiry of `other`, if that is a later `touch` of the same `set`. */
export function findLostTouch(current: Entry, other: Entry): LocalOp | undefined {
  if (!hasValue(current) || !hasValue(other)) return undefined;
  const { follows, owner, causes } = current.meta ?? {};
  // Without a patch, the later `touch` has won.
  if (!follows || owner) return undefined;
  if (compareWrites(getOriginalSet(current), getOriginalSet(other)) !== 0) return undefined;
  const ttlStamp = getTtlStamp(other);
  if (ttlStamp <= getTtlStamp(current)) return undefined;
  const expiresAt = getExpiry(other);
  return {
    key: current.key,
    touch: true,
    ttlStamp,
    ...(expiresAt < Infinity && { expiresAt }),
    ...(causes && { causes }),
  };
}

/** Returns when a value of an `lww` bucket was last set or patched, in milliseconds since 1970. */
export function getChangeTime(entry: Entry): number {
  const { stamp, seq } = getVersion(entry);
  // The recreation of an ephemeral value has such a sequence number too.
  const isPatched = seq >= FIRST_PATCH_SEQ && !entry.meta?.owner;
  return isPatched ? Math.floor((seq - FIRST_PATCH_SEQ) / SEQS_PER_MS) : stampMillis(stamp);
}
