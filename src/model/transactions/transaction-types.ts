/* The requests and commands of transactions. docs/internals/consensus.md explains the protocol. */
import type { ErrorBody, RumeurError } from '../base/errors.ts';
import type { BucketName } from '../base/ids.ts';
import type { OpResultRow } from '../consensus/op-result-row.ts';
import type { Bounds, PatchOp } from '../write-op.ts';

export const MAX_TRANSACTION_BUCKETS = 16;
/** The longest time for which one `pause` command stops new prepares, in milliseconds. */
export const MAX_PREPARE_PAUSE_MS = 8000;

/** Requires that a key has this version. `null` requires that the key has no value. */
export interface VersionCheck {
  readonly key: string;
  readonly version: string | null;
}

/** A set, a delete, a patch or an increment. See `PutOp`, `PatchOp` and `IncrementOp`. */
export type TransactionOp = (
  | { readonly key: string; readonly value: string | null; readonly tags?: readonly string[] }
  | Pick<PatchOp, 'key' | 'patch' | 'maxBytes'>
  | ({ readonly key: string; readonly increment: number } & Bounds)
) & {
  readonly expiresAt?: number;
  /** The TTL from which `expiresAt` was computed. Unlike `expiresAt`, it is the same in a retry. */
  readonly ttlMs?: number;
};

/** Adds the stored name of a bucket. */
export type InBucket<T> = T & { readonly bucket: BucketName };

/** One attempt to commit a transaction. */
export interface TransactionPlan {
  /** A new id for every attempt, even for a retry with the same idempotency key. */
  readonly id: string;
  /** See `TransactionHeader`. */
  readonly startedAt: number;
  readonly checks: readonly InBucket<VersionCheck>[];
  readonly ops: readonly InBucket<TransactionOp>[];
  readonly idempotencyKey?: string | undefined;
  /** How long the values may take to reach their leaders. Recovery waits that much longer. Default: 0 */
  readonly transferMs?: number | undefined;
}

/** One row for each op of a committed transaction, or the indexes of the checks that failed. */
export type TransactionOutcome =
  { readonly rows: readonly OpResultRow[] } | { readonly failed: readonly number[] };

/** The errors of an op that depend on the stored data, like a failed check. A retry must get them too. */
export const REJECTION_CODES = ['VALUE_INVALID', 'NOT_FOUND', 'OUT_OF_BOUNDS'] as const;

interface RejectedOp {
  /** The message of the error. */
  readonly invalid: string;
  /** Its other fields. Protocol 18 lacks them, and has only `VALUE_INVALID`. */
  readonly error?: Pick<ErrorBody, 'code' | 'hint' | 'details'>;
}

/** The result of evaluating checks and ops. */
export type TransactionVerdict = TransactionOutcome | RejectedOp;

/** Identifies one attempt to commit across buckets. */
export interface TransactionHeader {
  readonly id: string;
  /** The coordinator's wall-clock time, in milliseconds since 1970. Safety does not depend on it. */
  readonly startedAt: number;
  /** The participants, in order. The first one is the decider. */
  readonly buckets: readonly BucketName[];
}

export interface TransactionIdempotency {
  readonly key: string;
  /** A hash of the checks and ops in all buckets. */
  readonly fingerprint: string;
}

/** The checks and ops of one bucket. Only the decider's part has `idempotency`. */
export interface TransactionPart {
  readonly checks: readonly VersionCheck[];
  readonly ops: readonly TransactionOp[];
  readonly idempotency?: TransactionIdempotency;
}

/** A transaction that has a prepare record or a decision in `bucket`. */
export interface PendingTransaction extends InBucket<TransactionHeader> {
  /** A `committed` record is a decision. The decider keeps it until all participants have finished. */
  readonly state: 'prepared' | 'committed';
  readonly lockedKeys: number;
}

/** The commands of transactions. They are forwarded as JSON, so the field names are part of the protocol. */
export type TransactionCommand =
  /** Commits a transaction that has only one bucket. */
  | ({ readonly do: 'commit' } & TransactionPart)
  /** Evaluates a part. If it can commit, locks its keys and logs the resulting values. */
  | ({ readonly do: 'prepare'; readonly header: TransactionHeader } & TransactionPart &
      Pick<TransactionPlan, 'transferMs'>)
  /** Commits at the decider if the verdict has rows. Otherwise it only records the idempotent outcome. */
  | {
      readonly do: 'decide';
      readonly id: string;
      readonly verdict: TransactionVerdict;
      readonly idempotency?: TransactionIdempotency;
    }
  /** Applies or discards a prepared part. */
  | { readonly do: 'finish'; readonly id: string; readonly commit: boolean }
  /** Deletes a decision. */
  | { readonly do: 'forget'; readonly id: string }
  /** Aborts at the decider, unless the transaction has committed. */
  | { readonly do: 'resolve'; readonly id: string; readonly startedAt: number }
  /** Refuses new prepares for `durationMs`. It replaces a pause with the same id, so 0 ends that pause. */
  | { readonly do: 'pause'; readonly id: string; readonly durationMs: number }
  /** Refuses all further prepares. In a dry run, or while the bucket has decisions, it only lists those. */
  | { readonly do: 'seal'; readonly dryRun: boolean }
  /** Asks whether a participant is still prepared. */
  | { readonly do: 'inquire'; readonly id: string };

/** The result of a `TransactionCommand`. */
export interface StepResult {
  /** For `commit`, `prepare` and `decide`. Absent if the decider has no record of the transaction. */
  readonly verdict?: TransactionVerdict;
  /** If `verdict` was recorded earlier for the same idempotency key, the id of that earlier attempt. */
  readonly replayOf?: string;
  /** Replaces the verdict of a `prepare` that a pause has refused. */
  readonly isPaused?: boolean;
  /** For `pause`: a log index that rises with every prepare and with every new leader. */
  readonly prepareIndex?: number;
  /** For `seal`: the ids of the decisions that other buckets may still need. */
  readonly decisions?: readonly string[];
  /** For `resolve`. */
  readonly isCommitted?: boolean;
  /** For `inquire`. */
  readonly isPrepared?: boolean;
}

/** A command for the leader of a bucket. */
export interface TransactionStep {
  readonly bucket: BucketName;
  readonly command: TransactionCommand;
}

/** `deleted` means that the catalog records the bucket's deletion. An unknown bucket is an error instead. */
export type StepReply = StepResult | RumeurError | 'deleted';

export interface StepRound {
  readonly steps: readonly TransactionStep[];
  /** The reply to the client. The driver sends it after it has submitted `steps`. */
  readonly outcome?: TransactionOutcome | RumeurError;
}

/**
 * A protocol role without I/O. The driver submits the steps of each round in parallel, and passes their
 * replies to `next` in the same order, until the machine is done. A step may be lost or delayed, but the driver
 * must never deliver a `commit`, `prepare` or `decide` twice.
 */
export type StepMachine = Generator<StepRound, void, readonly StepReply[]>;

export const toSteps = (buckets: readonly BucketName[], command: TransactionCommand): TransactionStep[] =>
  buckets.map((bucket) => ({ bucket, command }));
