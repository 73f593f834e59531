import { withoutShadowed } from './renewals-and-invalidations.ts';
import { type Cell, isPermanent } from './cell.ts';
import { isExpiringChecksum } from './entry-checksum.ts';
import { type Entry, getReadMeta } from './entry.ts';

/*
 * Values with a TTL. Like a tombstone, such a value is collectable from the moment it is written: the state
 * hash leaves it out, and it is garbage-collected only after every member has received it. Readers see the
 * value until it expires. This way, peers do not need to write, send or agree on anything at that time.
 */

/** Returns when a value expires, in milliseconds since 1970, or `Infinity`. Does not read the value. */
export function getExpiry(entry: Pick<Entry, 'check' | 'meta' | 'readMeta'>): number {
  // Test the checksum first, because it is in memory, whereas the metadata may need a disk read.
  if (!isExpiringChecksum(entry.check)) return Infinity;
  return getReadMeta(entry)?.expiresAt ?? Infinity;
}

/** Whether a write has a value, even an expired one. */
export const hasValue = (entry: Entry): boolean => isPermanent(entry) || isExpiringChecksum(entry.check);

/** Returns the current time in milliseconds since 1970. Called only for values with a TTL. */
export type WallClock = () => number;

/** A clock that also knows which hosts of ephemeral keys are live. Without `liveHosts`, all hosts are. */
export type ReadClock = WallClock & { readonly liveHosts?: ReadonlySet<string> | undefined };

/** Turns `now` into a `ReadClock`. It modifies the function itself, so that no wrapper is allocated. */
export function withLiveHosts(now: WallClock, liveHosts: ReadClock['liveHosts']): ReadClock {
  const clock: WallClock & { liveHosts?: ReadClock['liveHosts'] } = now;
  clock.liveHosts = liveHosts;
  return clock;
}

/** Returns a clock that keeps the current time, and the current set of live hosts. */
export function freezeClock(clock: ReadClock): ReadClock {
  const time = clock();
  return withLiveHosts(() => time, clock.liveHosts && new Set(clock.liveHosts));
}

/** Returns the key's values that are currently visible to readers, in ascending `compareEntries` order. */
export function filterVisible(stored: Cell, now: ReadClock): Cell {
  const cell = withoutShadowed(stored);
  if (cell.every(isPermanent)) return cell;
  return cell.filter((entry) => isVisible(entry, now));
}

/**
 * Returns when the last of these values expires, in milliseconds since 1970, or `Infinity` if any is
 * permanent.
 */
export const findLastExpiry = (values: Cell): number =>
  values.reduce((latest, value) => Math.max(latest, getExpiry(value)), 0);

function isVisible(entry: Entry, now: ReadClock): boolean {
  if (isPermanent(entry)) return true;
  if (!isExpiringChecksum(entry.check)) return false;
  const meta = getReadMeta(entry);
  if (meta?.expiresAt === undefined || meta.expiresAt <= now()) return false;
  if (meta.owner === undefined) return true;
  // An ephemeral value is visible only while its host is live.
  const host = meta.owner[0];
  return now.liveHosts?.has(host) ?? true;
}

/**
 * How long a value is kept after its expiry, in milliseconds. This period applies if the clocks of all known
 * peers agree that the value has expired.
 */
export const MIN_RETENTION_MS = 60_000;
/**
 * How long an expired value is kept if peer clocks disagree. This prevents a peer whose clock is an hour fast
 * from destroying values that are still valid.
 */
export const MAX_RETENTION_MS = 2 * 3_600_000;
