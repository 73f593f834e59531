import { RumeurError } from './base/errors.ts';
import type { PeerId } from './base/ids.ts';
import type { Cell } from './cell.ts';
import { compareWrites, type Entry } from './entry.ts';
import { isExpiringChecksum, isTombstoneChecksum } from './entry-checksum.ts';
import type { Owner } from './entry-metadata.ts';
import { getVersion, type Version } from './renewals-and-invalidations.ts';
import { hasValue } from './ttl.ts';

/*
 * Ephemeral keys in `lww` buckets. The metadata of an ephemeral value names its *owner*: a client connection
 * or an embedded peer. The *host* is the peer process that serves the owner.
 *
 * - Readers see the value only while its host is live. Like an expiry, this needs no write.
 * - When the owner is gone, a peer *releases* the value. A release is an invalidation that names the owner.
 * - An owner that returns *recreates* the value. A recreation ranks directly above the original write and its
 *   release, so every later set or delete beats it, even one that has not arrived yet.
 * - A recreation needs the value or its release in the store. Peers therefore keep a release for an hour. If
 *   both are gone, a user may have deleted the key, and the recreation is rejected.
 *
 * See "Ephemeral keys" in docs/internals/decisions.md.
 */

/**
 * The `expiresAt` of an ephemeral value without a TTL: the last second of the year 9999. Every ephemeral
 * value is stored as a value with a TTL, so reads of permanent values never look for an owner.
 */
export const EPHEMERAL_EXPIRY = 253_402_300_799_000;

/** How long peers keep a release, and thus how long its owner can recreate the value. */
export const RECREATION_WINDOW_MS = 3_600_000;

/** A host sends a heartbeat this often. */
export const HOST_HEARTBEAT_MS = 1_000;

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

/** Whether an entry has a value, or represents one that its owner may recreate. Bulk deletes must remove it. */
export const isDeletable = (entry: Entry): boolean => hasValue(entry) || isRelease(entry);

/** Returns the version that a user's invalidation names. It outranks every patch, release and recreation of the value. */
export function getVersionToInvalidate(entry: Entry): Version {
  const { stamp, writerId } = getVersion(entry);
  return { stamp, writerId, seq: Number.MAX_SAFE_INTEGER };
}

/** The lowest sequence number in the version of a recreation. No real write has a number this high. */
const FIRST_RECREATION_SEQ = 2 ** 52;

/**
 * Returns the version by which a recreation ranks. It is above the original write and its earlier recreations.
 * @param now milliseconds since 1970
 */
export const toRecreationVersion = ({ stamp, writerId }: Version, now: number): Version => ({
  stamp,
  writerId,
  seq: FIRST_RECREATION_SEQ + Math.floor(now),
});

/** Whether the key is empty, or its current version is older than the write that the owner wants to recreate. */
export function lacksOriginal([current]: Cell, { stamp, writerId }: Version): boolean {
  if (!current) return true;
  const justBeforeOriginal = { stamp, writerId, seq: 0 };
  return compareWrites(getVersion(current), justBeforeOriginal) < 0;
}

/**
 * Returns the version for a recreation of `cell`, or `undefined` if a user may have changed the key since.
 * @param mayBeCollected whether this peer may have collected a tombstone that deleted the value
 */
export function rankRecreation(
  cell: Cell,
  recreation: Version,
  mayBeCollected: boolean,
): Version | undefined {
  const [current] = cell;
  if (!current || lacksOriginal(cell, recreation)) return mayBeCollected ? undefined : recreation;
  const version = getVersion(current);
  // A later set or delete has replaced the value.
  if (version.stamp !== recreation.stamp || version.writerId !== recreation.writerId) return undefined;
  // The entry refers to the original write. If it has no owner, a user has invalidated that write.
  if (!current.meta?.owner) return undefined;
  return { ...recreation, seq: Math.max(recreation.seq, version.seq + 1) };
}

export const createRecreationError = (key: string, reason: string): RumeurError =>
  new RumeurError('PRECONDITION_FAILED', `cannot recreate the ephemeral key '${key}': ${reason}`, {
    hint: 'if the key should exist, set it again',
    details: { key },
  });
