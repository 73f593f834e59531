import type { Version } from './renewals-and-invalidations.ts';
import type { Entry } from './entry.ts';
import type { Cause, Owner } from './entry-metadata.ts';
import { type StoredValue, toValueText } from './base/stored-value.ts';
import type { Stamp } from './timestamp.ts';
import type { VersionVector } from './vector/version-vector.ts';
import { RumeurError } from './base/errors.ts';
import type { WriterId } from './base/ids.ts';
import type { Cell } from './cell.ts';
import { type Dot, dotToText } from './vector/dot.ts';

/**
 * The writes of a key that a client has seen. The client's next write supersedes these writes, and is
 * concurrent with all other writes of the key.
 */
export interface WriteContext {
  /**
   * The versions of the writes that the client has seen. Versions that belong to other keys have no effect.
   */
  readonly dots: VersionVector;
  /**
   * The latest timestamp of the writes that the client has seen. A timestamp sent by a client never advances
   * the peer's hybrid logical clock.
   */
  readonly stamp: Stamp;
  /**
   * A hash (32 hex digits) of the versions of all the key's entries whose timestamp is at most `stamp`. It is
   * used instead of `dots` when the read returned many siblings.
   */
  readonly hash?: string;
}

/** An operation requested on this peer. The bucket's policy turns it into the content of a write. */
export type LocalOp = (PutOp | PatchOp | IncrementOp | TouchOp | InvalidateOp) & {
  /** The causes of the write. Only `Engine.write` sets them. */
  readonly causes?: readonly Cause[];
};

/** A put whose value may still be the bytes that a client sent. Only a blind write stores those as they are. */
export type RawPutOp = Omit<PutOp, 'value'> & { readonly value: StoredValue | null };

/** A `LocalOp` whose value may be bytes. */
export type RawLocalOp = LocalOp | (RawPutOp & Pick<LocalOp, 'causes'>);

interface TtlFields {
  /** The time to live, in milliseconds. The bucket's policy must have the feature `metadata`. */
  readonly ttlMs?: number;
  /** An absolute alternative to `ttlMs`, in milliseconds since 1970. */
  readonly expiresAt?: number;
}

/** An op before `ttlMs` is converted to `expiresAt`. */
export type WriteOp = LocalOp & TtlFields;

/** A `WriteOp` whose value may be bytes. */
export type RawWriteOp = RawLocalOp & TtlFields;

/** Returns the op with its value as text. */
export function toTextPut(op: RawPutOp): PutOp {
  if (op.value === null || typeof op.value === 'string') return op as PutOp;
  return { ...op, value: toValueText(op.value) };
}

export const toTextOp = (op: RawWriteOp): WriteOp => ('value' in op ? toTextPut(op) : op);

/** The state of a bucket when a client began to load a missing value. */
export interface LoadStart {
  /** Earlier writes have a lesser timestamp, and later ones have at least this one. */
  readonly stamp: Stamp;
  /** The number of versions that the removal history had forgotten. */
  readonly forgottenRemovals: number;
}

/** Selects the writes of a key that a rule of `clear` or `invalidate` erases. */
export interface Erasure {
  readonly before: Stamp;
  readonly tag?: string | undefined;
  /** A write that will be applied directly after the tombstone. It counts as stored. */
  readonly incoming?: Entry;
}

export interface PutOp {
  readonly key: string;
  /** The text of a valid value; `null` deletes. */
  readonly value: string | null;
  /** The writes that this op replaces. Default: all writes of the key that this peer holds. */
  readonly context?: WriteContext;
  /**
   * A precondition, which the writing peer checks atomically with the write. If this is a version
   * (`writerId.seq`), the key's newest value must have that version. `null` means that the key must have no
   * value. `*` means that the key must have a value.
   */
  readonly ifVersion?: string | null;
  /** If set, the op is silently skipped unless the current value has this tag. Only for leader buckets. */
  readonly ifTag?: string;
  /** Marks the result of a load. Only for the single op of a write to an `lww` bucket. */
  readonly load?: LoadStart;
  /** When the value expires, in milliseconds since 1970. Requires the policy feature `metadata`. */
  readonly expiresAt?: number;
  /** The tags by which the value can be invalidated. Requires the policy feature `metadata`. */
  readonly tags?: readonly string[];
  /** See `EntryMeta.fromBackup`. Only for `siblings` buckets. */
  readonly fromBackup?: true;
  /**
   * Deletes only the oldest per-writer totals of a counter. A restore sets this if the counter has more totals
   * than its next write can replace (`MAX_RESET_TOTALS`).
   */
  readonly deletesOldTotalsOnly?: true;
  /** Replaces the delete of a counter by a pinned copy of this tombstone. See `policies/counter-deletes.ts`. */
  readonly pins?: Dot;
  /** Replaces the delete of a counter by a restatement for these writer ids. See `policies/counter-restatement.ts`. */
  readonly restatesFor?: readonly WriterId[];
  /** Limits a delete to these writes. Only for policies that have `erase`. */
  readonly erases?: Erasure;
  /** Makes the value ephemeral. Requires the policy feature `ephemeral`. */
  readonly owner?: Owner;
  /**
   * Set if `owner` has reconnected and writes its ephemeral value again. Conflicts are decided by this version
   * instead of the write's own, so any set or delete since the original write wins. See `ephemeral-keys.ts`.
   */
  readonly recreates?: Version;
  /** With `recreates`: the owner's last acknowledged write of the value. */
  readonly lastWrite?: Version | undefined;
  /**
   * The idempotency key, which makes a retry safe. A retry with the same idempotency key returns the first
   * result and writes nothing. Set it only on the first op of a commit.
   */
  readonly idempotencyKey?: string;
}

/** The name of a top-level field, and the JSON text of its new value. `null` removes the field. */
export type FieldChange = readonly [name: string, text: string | null];

/** Changes some fields of the current value, and keeps its other fields, its TTL and its tags. */
export interface PatchOp {
  readonly key: string;
  /** No name occurs twice. */
  readonly patch: readonly FieldChange[];
  /** The limit for the result: `limits.valueBytes` of the peer that received the call. */
  readonly maxBytes: number;
  /**
   * The version for which a client has validated the result. Unlike `ifVersion`, it is no part of the caller's
   * request: a retry with the same idempotency key may have another one, and its failure is not recorded.
   */
  readonly base?: string;
  /** See `PutOp.ifVersion`. */
  readonly ifVersion?: string | null;
  /** See `PutOp.idempotencyKey`. */
  readonly idempotencyKey?: string;
}

/** The sum of the increments that one writer has made to a key, up to the sequence number `seq`. */
export interface WriterTotal {
  readonly writerId: WriterId;
  readonly seq: number;
  readonly total: number;
}

/** The range of a counter. A result outside it is clamped, unless `refuses` is set. */
export interface Bounds {
  readonly min?: number;
  readonly max?: number;
  /** Rejects an increment that would cross a bound. Protocol 18 has only a `min` that clamps. */
  readonly refuses?: true;
}

export interface IncrementOp extends Bounds {
  readonly key: string;
  /** A safe integer, negative to decrement. */
  readonly increment: number;
  /**
   * Sets the counter to `increment`, for a restore. The list has the totals that the restored value includes.
   * The value replaces them, even if they arrive later, and also the current totals. Not for leader buckets.
   */
  readonly resets?: readonly WriterTotal[];
  /** The expiry time, in milliseconds since 1970. It applies only if this increment creates the counter. */
  readonly expiresAt?: number;
  /** See `PutOp.ifVersion`. Not for leader buckets. */
  readonly ifVersion?: string | null;
  /** See `PutOp.idempotencyKey`. */
  readonly idempotencyKey?: string;
}

/**
 * Returns the amount that `op` adds to a counter that has the value `current`.
 * @throws RumeurError `OUT_OF_BOUNDS`
 */
export function resolveIncrement(op: IncrementOp, current: number): number {
  const { increment, min = -Infinity, max = Infinity } = op;
  if (!op.refuses) return Math.min(Math.max(increment, min - current), max - current);
  // A partition can leave a counter beyond a bound. A change towards the range must then pass.
  if (increment < 0 && current + increment < min) throw createBoundError(op, current, `below ${min}`);
  if (increment > 0 && current + increment > max) throw createBoundError(op, current, `above ${max}`);
  return increment;
}

const createBoundError = (
  { key, increment, min, max }: IncrementOp,
  value: number,
  where: string,
): RumeurError =>
  new RumeurError(
    'OUT_OF_BOUNDS',
    `cannot change '${key}' by ${increment}: its value is ${value}, and the result would be ${where}`,
    {
      hint: 'nothing was changed; to stop at the bound instead, use the option "clamp"',
      details: { key, value, ...(min !== undefined && { min }), ...(max !== undefined && { max }) },
    },
  );

/** Renews the TTL of the current value, and keeps its tags. A concurrent set or delete takes precedence. */
export interface TouchOp {
  readonly key: string;
  readonly touch: true;
  /** The new expiry, in milliseconds since 1970. If absent, the value becomes permanent. */
  readonly expiresAt?: number;
  /** Repeats the `touch` with this timestamp, even for a value that has expired. See `patch-versions.ts`. */
  readonly ttlStamp?: Stamp;
  /** See `PutOp.idempotencyKey`. */
  readonly idempotencyKey?: string;
}

/**
 * Deletes one version of a key in an `lww` bucket, together with the TTL renewals of that version. Later
 * versions are not affected.
 */
export interface InvalidateOp {
  readonly key: string;
  readonly invalidates: Version;
  /** The owner of the version, if this op releases an ephemeral value. */
  readonly owner?: Owner;
  /** See `PutOp.idempotencyKey`. */
  readonly idempotencyKey?: string;
}

const NUMBER_BYTES = 8;
/** Two bounds, and an allowance for the list that holds them. */
const INTERVAL_BYTES = 3 * NUMBER_BYTES;

/** Estimates the memory used by a queued op, in bytes. Non-Latin-1 text may use up to twice the estimate. */
export function estimateOpSize(op: RawLocalOp): number {
  if ('patch' in op) return op.key.length + measurePatch(op);
  if (!('value' in op)) return op.key.length + NUMBER_BYTES;
  const context = op.context ? INTERVAL_BYTES * op.context.dots.intervalCount() : 0;
  return op.key.length + (op.value?.length ?? 0) + context;
}

const measurePatch = ({ patch }: PatchOp): number =>
  patch.reduce((length, [name, text]) => length + name.length + (text?.length ?? 0), 0);

/** @throws RumeurError `PRECONDITION_FAILED` if `ifVersion` does not match */
export function checkPrecondition(visible: Cell, { key, ifVersion }: PutOp | PatchOp | IncrementOp): void {
  if (ifVersion === undefined) return;
  const present = visible.at(-1);
  const dot = present ? dotToText(present) : null;
  const isMet = ifVersion === '*' ? dot !== null : dot === ifVersion;
  if (isMet) return;
  const found = dot === null ? 'the key has no value' : `the current version is ${dot}`;
  throw new RumeurError('PRECONDITION_FAILED', `the precondition on '${key}' failed: ${found}`, {
    hint: 'read the key again, and retry if the write still applies',
  });
}

export const createLeaseError = (key: string): RumeurError =>
  new RumeurError('PRECONDITION_FAILED', `the lease on '${key}' has expired, or the key was deleted since`, {
    hint: 'take a new lease, and load the value again',
  });
