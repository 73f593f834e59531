import type { BucketName, OriginId, PeerId } from '../../model/base/ids.js';
import type { Intervals } from '../../model/vector/intervals.js';
import { type Stamp, stampFromText, stampToText, STAMP_ZERO } from '../../model/timestamp.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { AddressRecord } from '../../protocol/address-book.js';
import { type MemberRecord, WORDS, type Words } from '../../protocol/member-records.js';
import type { LedgerRow, StoredLedger } from '../../replica/core/hard-state.js';

/*
 * What records say beside their frames, as JSON: so that anybody can read a log. docs/LOG.md explains each field.
 */

export type VectorRows = readonly (readonly [OriginId, Intervals])[];

/** A large vector as a patch of the version vector that its bucket has at this place of the log. */
export interface PatchNote {
  /** How many dots the vector of the bucket covers. It differs if records before this one were damaged. */
  readonly base: number;
  readonly rows: VectorRows;
  readonly removed: readonly OriginId[];
}

export type VectorNote = VectorRows | PatchNote;
type BucketRow = readonly [bucket: BucketName, origin: OriginId, seqs: Intervals];

/** Of a change. Absent fields: nothing of that kind. */
export interface ChangeNote {
  /** How many of the frames, the last ones, hold writes that stand beside others of their key instead of replacing them. */
  beside?: number;
  /** Writes that stand no more, with nothing in their place. */
  gone?: (readonly [bucket: BucketName, key: string, origin: OriginId, seq: number])[];
  /** The frames hold copies of what stands, from a segment that goes: nothing new is covered. */
  copies?: true;
  /** What is covered beside the writes of the frames. */
  covers?: BucketRow[];
  /** All that is covered of an origin from now on, where that is less than before. */
  vectors?: BucketRow[];
  floors?: BucketRow[];
  droppedUpTo?: (readonly [bucket: BucketName, stamp: string])[];
  /** The last stamp, where it is not the greatest of the frames and all before. */
  clock?: string;
  origin?: OriginId;
  addresses?: readonly AddressRecord[];
  members?: readonly MemberNote[];
  forgotten?: readonly PeerId[];
  /** Votes and undecided writes of buckets with a leader. */
  ledgers?: readonly LedgerRow[];
  /** All that was found in the segments that are set aside, and that nobody else had, is back. */
  restored?: true;
}

export interface MemberNote {
  readonly peer: PeerId;
  readonly name: string;
  readonly url: string | null;
  readonly number: string;
  readonly origins: readonly OriginId[];
  readonly vectors: readonly (readonly [BucketName, VectorNote])[];
  /** The stamps of what others have decided about it; those that are absent are 0. */
  readonly words?: Partial<Record<keyof Words, string>>;
}

export interface BucketNote {
  readonly name: BucketName;
  readonly vector: VectorRows;
  readonly floor: VectorNote;
  /** Only with a large vector: the writers whose rows changed last, newest first. */
  readonly recentWriters?: readonly OriginId[];
  readonly droppedUpTo: string;
  readonly policy?: string;
  readonly ledger?: StoredLedger;
}

/** Of a head: all that is known beside the writes, as of this place of the log, and which segments it is made of. */
export interface HeadNote {
  readonly format: number;
  readonly peer: PeerId;
  readonly origin: OriginId;
  /** The inode of the file in which it stands: a copy has another one. */
  readonly inode: string;
  readonly clock: string;
  readonly cluster?: string;
  readonly buckets: readonly BucketNote[];
  readonly addresses: readonly AddressRecord[];
  readonly members: readonly MemberNote[];
  /** The older segments that count, and how long they are, oldest first. */
  readonly segments: readonly (readonly [number: number, length: number])[];
  /** Those of a former life of the store that ended by damage: what they hold may still have to be put back. */
  readonly aside?: readonly (readonly [number: number, length: number])[];
}

export const FORMAT = 2;

export const rowsOf = (vector: VersionVector): VectorRows => [...vector.entries()];

/** Returns the version vector of a bucket, if the store has that bucket. */
export type BaseVectors = (bucket: BucketName) => VersionVector | undefined;

export function vectorToNote(vector: VersionVector, base: VersionVector | undefined): VectorNote {
  const patch = base && vector.compactDiff(base);
  return patch ? { base: base.count(), rows: rowsOf(patch.rows), removed: patch.removed } : rowsOf(vector);
}

export const vectorFromNote = (note: VectorNote, base = new VersionVector()): VersionVector =>
  'base' in note ? base.patched({ ...note, rows: new VersionVector(note.rows) }) : new VersionVector(note);

export const memberToNote = (record: MemberRecord, baseOf: BaseVectors): MemberNote => ({
  peer: record.peer,
  name: record.name,
  url: record.url,
  number: stampToText(record.number),
  origins: record.origins,
  vectors: record.vectors.map(([bucket, vector]) => [bucket, vectorToNote(vector, baseOf(bucket))]),
  words: Object.fromEntries(
    WORDS.filter((word) => record[word] !== STAMP_ZERO).map((word) => [word, stampToText(record[word])]),
  ),
});

/**
 * If damage has changed the base of a patch, the vectors of the announcement are lost. The record then has no
 * vectors, so tombstones wait for the member, and a lower number, so the next roster exchange replaces it.
 */
export function memberFromNote(
  { vectors, number, words = {}, ...rest }: MemberNote,
  baseOf: BaseVectors,
): MemberRecord {
  const isLost = vectors.some(([bucket, note]) => 'base' in note && note.base !== baseOf(bucket)?.count());
  return {
    ...rest,
    vectors: isLost ? [] : vectors.map(([bucket, note]) => [bucket, vectorFromNote(note, baseOf(bucket))]),
    number: (stampOf(number) - (isLost ? 1n : 0n)) as Stamp,
    ...(Object.fromEntries(WORDS.map((word) => [word, stampOf(words[word])])) as unknown as Words),
  };
}

export const stampOf = (text: string | undefined): Stamp =>
  text === undefined ? STAMP_ZERO : (stampFromText(text) ?? STAMP_ZERO);
