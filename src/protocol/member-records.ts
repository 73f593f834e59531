import type { Buffer } from 'node:buffer';
import { assert } from '../model/base/errors.ts';
import { digest128, toHex, utf8 } from '../model/base/bytes.ts';
import type { BucketName, WriterId, PeerId } from '../model/base/ids.ts';
import type { CopyState } from '../model/placement/copy-state.ts';
import { type Stamp, STAMP_ZERO, stampToText } from '../model/timestamp.ts';
import { VersionVector } from '../model/vector/version-vector.ts';

/**
 * The record of one member. A member is a peer that has a durable store and has not been evicted (rule "GC
 * consent" in docs/internals/replication.md).
 *
 * The record combines the member's own latest announcement with status fields that other peers set. Only the
 * member itself increases `number`. An announcement with a higher number always replaces an earlier
 * announcement, regardless of its vectors.
 */
export interface MemberRecord {
  readonly peer: PeerId;
  readonly name: string;
  /** The member's address, or `null` if it cannot be dialled. */
  readonly url: string | null;
  /**
   * The announcement number, which orders the member's announcements. It is a timestamp from the member's
   * clock, and it strictly increases.
   */
  readonly number: Stamp;
  /** The member's most recent writer ids. The current id comes first. */
  readonly writerIds: readonly WriterId[];
  /** For each bucket, the versions that the member has flushed to disk, or a placeholder (see `isOmitted`). */
  readonly vectors: readonly (readonly [BucketName, VersionVector])[];
  /** The buckets in `vectors` whose copy is not `serving`, and the `PROTOCOL_ROW`. */
  readonly copies?: readonly (readonly [BucketName, CopyState])[];
  /** The labels in the member's config, such as `shop=lyon`, sorted. Absent if there are none. */
  readonly labels?: readonly string[];
  /** Set while the member hands over its shards, before it is decommissioned. */
  readonly isVacating?: boolean;
  /** Set if the member has borrowed a writer id. Other peers made its writes up to this timestamp. */
  readonly borrowedUpTo?: Stamp;
  /**
   * The highest announcement number that was cancelled by evicting the member, or 0 if the member was never
   * evicted. All announcements up to this number are cancelled, including those that have not been received
   * yet.
   */
  readonly evictedUpTo: Stamp;
  /**
   * The announcement number at which the member was confirmed down, or 0 if it never was. A later
   * announcement marks the member as up again. Tombstone garbage collection still waits for a member that is
   * down.
   */
  readonly downUpTo: Stamp;
  /** When an operator last evicted the member, or 0. All peers reject the member until it is readmitted. */
  readonly bannedAt: Stamp;
  /** When an operator last readmitted the member, or 0. */
  readonly readmittedAt: Stamp;
}

/**
 * The row of `copies` by which a member announces protocol 19. A peer of protocol 18 would drop a new field, but it
 * stores and relays this row. After a rollback, it announces itself again without the row.
 */
export const PROTOCOL_ROW = ['rumeur-protocol-19' as BucketName, 'serving'] as const;

/** Whether a member made its announcement with an earlier protocol. */
export function isOutdated({ copies = [] }: MemberRecord): boolean {
  const [marker] = PROTOCOL_ROW;
  return !copies.some(([name]) => name === marker);
}

const PLACEHOLDER_WRITER_ID = 'omitted-vector-------' as WriterId;

/**
 * Creates the placeholder for a vector that does not fit in an announcement. It lists only a write that does not
 * exist. Other peers therefore assume the worst: that the member lacks all their writes, and has one that they lack.
 */
export const createOmittedVector = (): VersionVector => new VersionVector([[PLACEHOLDER_WRITER_ID, [1, 1]]]);

export const isOmitted = (vector: VersionVector): boolean => vector.get(PLACEHOLDER_WRITER_ID).length > 0;

/**
 * The fields of a member record that are set by other peers, not by the member itself. For each field, the
 * latest timestamp wins.
 */
export const STATUS_FIELDS = ['evictedUpTo', 'downUpTo', 'bannedAt', 'readmittedAt'] as const;

export type StatusStamps = Pick<MemberRecord, (typeof STATUS_FIELDS)[number]>;

export const NO_STATUS_STAMPS: StatusStamps = {
  evictedUpTo: STAMP_ZERO,
  downUpTo: STAMP_ZERO,
  bannedAt: STAMP_ZERO,
  readmittedAt: STAMP_ZERO,
};

export const pickStatusStamps = ({
  evictedUpTo,
  downUpTo,
  bannedAt,
  readmittedAt,
}: StatusStamps): StatusStamps => ({
  evictedUpTo,
  downUpTo,
  bannedAt,
  readmittedAt,
});

/** The summary of a member record that a `roster` message lists. Equal summaries imply equal records. */
export type MemberVersion = Pick<MemberRecord, 'peer' | 'number'> & StatusStamps;

/**
 * Whether the member was evicted manually, or was evicted for inactivity and has not announced itself since.
 */
export const isEvicted = (version: MemberVersion): boolean =>
  version.number <= version.evictedUpTo || isBanned(version);

/** Whether all peers must reject links from the member. */
export const isBanned = ({ bannedAt, readmittedAt }: MemberVersion): boolean => bannedAt > readmittedAt;

/** Whether the member was confirmed down, and has announced nothing since. */
export const isDown = ({ number, downUpTo }: MemberVersion): boolean => number <= downUpTo;

export const toMemberVersion = (version: MemberVersion): MemberVersion => ({
  peer: version.peer,
  number: version.number,
  ...pickStatusStamps(version),
});

/** Whether any timestamp in `ours` is newer than the same field in `theirs`. */
export const hasNewerStamps = (ours: MemberVersion, theirs: MemberVersion | undefined): boolean =>
  !theirs || ours.number > theirs.number || STATUS_FIELDS.some((field) => ours[field] > theirs[field]);

/**
 * Hashes one member for the roster hash. Returns a 16-byte digest of its peer id, announcement number and
 * status timestamps.
 */
export function hashMemberVersion(version: MemberVersion): Buffer {
  const stamps = [version.number, ...STATUS_FIELDS.map((field) => version[field])];
  const text = [version.peer, ...stamps.map(stampToText)].join(':');
  return digest128(utf8(text));
}

/**
 * Merges two records of the same member. Keeps the later announcement, and the latest value of each status
 * timestamp. The merge is commutative, associative and idempotent. Returns `a` itself if `b` has nothing new.
 */
export function mergeRecord(a: MemberRecord, b: MemberRecord): MemberRecord {
  assert(a.peer === b.peer, 'merged records must belong to the same member');
  return isLater(b, a) ? mergeStatusStamps(b, a) : mergeStatusStamps(a, b);
}

/** Merges only the status timestamps: evicted, down, banned and readmitted. */
export function mergeStatusStamps(record: MemberRecord, update: MemberVersion): MemberRecord {
  let merged = record;
  for (const field of STATUS_FIELDS) {
    if (update[field] > record[field]) merged = { ...merged, [field]: update[field] };
  }
  return merged;
}

/**
 * Caps `downUpTo` at the member's latest known announcement number. A higher value would keep the member
 * marked as down even after it announces itself again.
 */
export const clampDownStamp = <M extends MemberVersion>(version: M, number: Stamp): M =>
  version.downUpTo > number ? { ...version, downUpTo: number } : version;

export const maxStamp = (...stamps: readonly Stamp[]): Stamp =>
  stamps.reduce((last, stamp) => (stamp > last ? stamp : last), STAMP_ZERO);

/** Returns the latest of a member record's timestamps. */
export const getLatestStamp = (version: MemberVersion): Stamp =>
  maxStamp(version.number, ...STATUS_FIELDS.map((field) => version[field]));

/**
 * Whether `a` has the later announcement. A well-behaved member never reuses a number. If the numbers are
 * equal anyway, the content breaks the tie, so that all peers choose the same record.
 */
function isLater(a: MemberRecord, b: MemberRecord): boolean {
  if (a.number !== b.number) return a.number > b.number;
  return a !== b && formatAnnouncement(a) > formatAnnouncement(b);
}

/**
 * Returns an announcement as canonical text. The text does not depend on the order of the version vectors.
 */
export function formatAnnouncement({
  name,
  url,
  writerIds,
  vectors,
  copies,
  labels,
  isVacating,
  borrowedUpTo,
}: MemberRecord): string {
  const format = (vector: VersionVector): string => (vector.isLarge ? toHex(vector.hash()) : vector.toText());
  const rows = vectors.map(([bucket, vector]) => `${bucket} ${format(vector)}`).sort();
  return JSON.stringify([name, url, writerIds, rows, copies, labels, isVacating, borrowedUpTo?.toString()]);
}

/** Whether a record has changed in more than its vectors, so that all peers should learn of it at once. */
export function isNews(previous: MemberRecord | undefined, next: MemberRecord): boolean {
  return !previous || describeState(previous) !== describeState(next);
}

function describeState(record: MemberRecord): string {
  const { name, url, vectors, copies, labels, isVacating } = record;
  const status = [isDown(record), isEvicted(record), isBanned(record)];
  const buckets = vectors.map(([bucket]) => bucket);
  return JSON.stringify([status, name, url, buckets, copies, labels, isVacating]);
}

/**
 * Whether `running` has another id than `former`, but the same name and the same address. Automatic
 * replacement requires this match, which is stricter than `seemsReplaced`.
 */
export const isSuccessor = (former: Identity, running: Identity): boolean =>
  former.peer !== running.peer &&
  former.name === running.name &&
  former.url !== null &&
  former.url === running.url;

type Identity = Pick<MemberRecord, 'peer' | 'name' | 'url'>;
