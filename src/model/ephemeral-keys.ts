import { RumeurError } from './base/errors.js';
import type { PeerId } from './base/ids.js';
import type { Cell } from './cell.js';
import { compareWrites, type Entry } from './entry.js';
import { isExpiringChecksum, isTombstoneChecksum } from './entry-checksum.js';
import type { Owner } from './entry-metadata.js';
import { getVersion, type Version } from './renewals-and-invalidations.js';
import { hasValue } from './ttl.js';

/*
 * Ephemeral keys in `lww` buckets. The metadata of an ephemeral value names its *owner*: a client connection
 * or an embedded peer. The *host* is the peer process that serves the owner.
 *
 * - Readers see the value only while its host is live. Like an expiry, this needs no write.
 * - When the owner is gone, a peer *releases* the value. A release is an invalidation that names the owner.
 * - An owner that returns *restores* the value. A restore ranks directly above the original write and its
 *   release, so every later set or delete beats it, even one that has not arrived yet.
 * - A restore needs the value or its release in the store. Peers therefore keep a release for an hour. If
 *   both are gone, a user may have deleted the key, and the restore is rejected.
 *
 * See "Ephemeral keys" in docs/internals/decisions.md.
 */

/**
 * The `expiresAt` of an ephemeral value without a TTL: the last second of the year 9999. Every ephemeral
 * value is stored as a value with a TTL, so reads of permanent values never look for an owner.
 */
export const EPHEMERAL_EXPIRY = 253_402_300_799_000;

/** How long peers keep a release, and thus how long its owner can restore the value. */
export const EPHEMERAL_RESTORE_WINDOW_MS = 3_600_000;

/** A host id consists of a peer id, a dot, and a random id that changes when the peer restarts. */
export const getHostPeer = (host: string): PeerId => host.split('.', 1)[0] as PeerId;

/** Returns the owner of an ephemeral value. The checksum is tested first, because it needs no disk read. */
export function getOwner(entry: Entry | undefined): Owner | undefined {
  if (!entry || !isExpiringChecksum(entry.check)) return undefined;
  return entry.meta?.owner;
}

/** Whether an entry is the release of an ephemeral value. */
export const isRelease = (entry: Entry): boolean =>
  isTombstoneChecksum(entry.check) && entry.meta?.owner !== undefined;

/** Whether an entry has a value, or represents one that its owner may restore. Bulk deletes must remove it. */
export const isDeletable = (entry: Entry): boolean => hasValue(entry) || isRelease(entry);

/** Returns the version that a user's invalidation names. It outranks every release and restore of the value. */
export function getVersionToInvalidate(entry: Entry): Version {
  const version = getVersion(entry);
  if (!entry.meta?.owner) return version;
  return { stamp: version.stamp, writerId: version.writerId, seq: Number.MAX_SAFE_INTEGER };
}

/** The lowest sequence number in the version of a restore. No real write has a number this high. */
const FIRST_EPHEMERAL_RESTORE_SEQ = 2 ** 52;

/**
 * Returns the version by which a restore ranks. It is above the original write and its earlier restores.
 * @param now milliseconds since 1970
 */
export const toEphemeralRestoreVersion = ({ stamp, writerId }: Version, now: number): Version => ({
  stamp,
  writerId,
  seq: FIRST_EPHEMERAL_RESTORE_SEQ + Math.floor(now),
});

/** Whether the key is empty, or its current version is older than the write that the owner wants to restore. */
export function lacksOriginal([current]: Cell, { stamp, writerId }: Version): boolean {
  if (!current) return true;
  const justBeforeOriginal = { stamp, writerId, seq: 0 };
  return compareWrites(getVersion(current), justBeforeOriginal) < 0;
}

/**
 * Returns the version for a restore of `cell`, or `undefined` if a user may have changed the key since.
 * @param mayBeCollected whether this peer may have collected a tombstone that deleted the value
 */
export function rankEphemeralRestore(
  cell: Cell,
  restore: Version,
  mayBeCollected: boolean,
): Version | undefined {
  const [current] = cell;
  if (!current || lacksOriginal(cell, restore)) return mayBeCollected ? undefined : restore;
  const version = getVersion(current);
  // A later set or delete has replaced the value.
  if (version.stamp !== restore.stamp || version.writerId !== restore.writerId) return undefined;
  // The entry refers to the original write. If it has no owner, a user has invalidated that write.
  if (!current.meta?.owner) return undefined;
  return { ...restore, seq: Math.max(restore.seq, version.seq + 1) };
}

export const createEphemeralRestoreError = (key: string, reason: string): RumeurError =>
  new RumeurError('PRECONDITION_FAILED', `cannot restore the ephemeral key '${key}': ${reason}`, {
    hint: 'if the key should exist, set it again',
    details: { key },
  });
