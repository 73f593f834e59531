import { getOrCreate } from './base/collections.ts';
import type { WriterId } from './base/ids.ts';

/** Identifies one write (a value or a delete). `stamp` is its timestamp, as 16 hex digits. */
export type VersionRef = readonly [stamp: string, writerId: WriterId, seq: number];

type DotRef = readonly [writerId: WriterId, seq: number];

/** The owner of an ephemeral value: the id of its host, and a number that is unique within that host. */
export type Owner = readonly [host: string, number: number];

/** An interval of writes in the same bucket, with the time of the newest in milliseconds since 1970. */
export type Cause = readonly [writerId: WriterId, lo: number, hi: number, time: number];

/** A total of a counter that a tombstone has deleted. `expiresAt` is absent unless the total had a TTL. */
export type DeletedTotalRow = readonly [writerId: WriterId, seq: number, total: number, expiresAt?: number];

/** A total of a counter that its writer has replaced since. `time` is in milliseconds since 1970. */
export type EarlierTotal = readonly [time: number, seq: number, total: number];

/** The index of the entry below a layer, and the members and bytes of the whole set after it. */
export type SetLayer = readonly [below: number, count: number, bytes: number];

/**
 * The metadata of an entry: everything in a write other than its key, value and causal context.
 *
 * The metadata is a JSON object. It is stored and replicated with the entry, and is included in the entry's
 * checksum. Entries without metadata, which are the majority, use no extra space. To add a field, declare it
 * here and validate it in `protocol/frame/entry-metadata-codec.ts`. Peers preserve and forward unknown
 * fields.
 */
export interface EntryMeta {
  /** When the value expires, in whole milliseconds since 1970. See `ttl.ts`. */
  readonly expiresAt?: number;
  /** The tags by which the value can be invalidated. Never empty. */
  readonly tags?: readonly string[];
  /**
   * When a value of a leader bucket was written, in whole milliseconds since 1970. The timestamps of such a
   * bucket are log positions.
   */
  readonly writtenAt?: number;
  /** The version that this renewal or invalidation applies to. See `renewals-and-invalidations.ts`. */
  readonly amends?: VersionRef;
  /** Marks the renewal of a value that an atomic batch wrote. */
  readonly renewsBatch?: true;
  /** Marks an ephemeral value, or the release of one. See `ephemeral-keys.ts`. */
  readonly owner?: Owner;
  /** For the recreation of an ephemeral value, the owner's last acknowledged write of that value. For a patch, the set that it changes. */
  readonly follows?: VersionRef;
  /** For a patch or a repeated `touch`, the timestamp of the write that chose the expiry, as 16 hex digits. */
  readonly ttlStamp?: string;
  /** Marks a sibling that a restore has written. See `policies/without-restored-copies.ts`. */
  readonly fromBackup?: true;
  /** The writes that a session must see once it has read this one. See `causal-dependencies.ts`. */
  readonly causes?: readonly Cause[];
  /** In the tombstone of a counter, the totals that readers subtract. See `policies/counter-deletes.ts`. */
  readonly deletedTotals?: readonly DeletedTotalRow[];
  /** The totals that this one continues, oldest first. See `policies/counter-erasure.ts`. */
  readonly earlierTotals?: readonly EarlierTotal[];
  /** Marks `earlierTotals` that omit some totals. */
  readonly isThinned?: true;
  /** The writes that are known to continue `deletedTotals`. Every peer keeps the tombstone for them. */
  readonly pinnedTo?: readonly DotRef[];
  /** The totals that this write repeats without their deleted amounts. See `policies/counter-restatement.ts`. */
  readonly restates?: readonly DotRef[];
  /** The amount that a restatement has left of the first total that this one continues. */
  readonly restatedTotal?: number;
  /** In the tombstone of a record, the times of its deletes. See `policies/record-codec.ts`. */
  readonly deletes?: string;
  /** Marks a change of a large set in a leader bucket. See `consensus/set-layers.ts`. */
  readonly layer?: SetLayer;
}

/** The limit for the metadata of one entry, in UTF-16 code units of its JSON text. */
export const MAX_META_LENGTH = 32 * 2 ** 10;
/**
 * The limit for the deleted totals in the tombstone of a counter, in characters of JSON text. It is enough for
 * about 400 writer ids, and leaves room for the other metadata.
 */
export const MAX_DELETED_TOTALS_LENGTH = 16_000;
/** The maximum number of writes that one tombstone is pinned to. Further writes get a further tombstone. */
export const MAX_PINS = 256;
/** The maximum number of earlier totals in one write of a counter. */
export const MAX_EARLIER_TOTALS = 250;

/**
 * Builds the metadata of a value.
 * @param expiresAt milliseconds since 1970; rounded up
 * @returns `undefined` for a value without a TTL and without tags
 */
export function buildMeta(expiresAt: number | undefined, tags?: readonly string[]): EntryMeta | undefined {
  const hasTags = tags !== undefined && tags.length > 0;
  if (expiresAt === undefined) return hasTags ? { tags } : undefined;
  return { expiresAt: Math.ceil(expiresAt), ...(hasTags && { tags }) };
}

/** Returns the metadata of a value in a leader bucket. */
export const withWrittenAt = (
  meta: EntryMeta | undefined,
  writtenAt: number | undefined,
): EntryMeta | undefined => (writtenAt === undefined ? meta : { ...meta, writtenAt });

/** A write needs its text for its size, its checksum and its frame. */
const cachedTexts = new WeakMap<EntryMeta, string>();

/** Returns the JSON text that is stored and checksummed for the metadata. */
export const formatMeta = (meta: EntryMeta): string => getOrCreate(cachedTexts, meta, JSON.stringify);
