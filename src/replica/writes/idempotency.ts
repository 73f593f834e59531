import { RumeurError } from '../../model/base/errors.js';
import type { OpResultRow } from '../../model/consensus/proposal.js';
import { dotFromText, dotToText } from '../../model/vector/dot.js';
import { compareWrites } from '../../model/entry.js';
import { toRecordId } from '../../model/idempotency.js';
import type { LocalOp } from '../../model/write-op.js';
import type { WriteContent } from '../../model/policies/policy.js';
import { stampFromText, stampToText, STAMP_ZERO } from '../../model/timestamp.js';
import type { BucketState } from '../core/bucket.js';
import { getClockOffset } from '../core/clock-offset.js';
import type { ReplicaCore } from '../core/core.js';
import {
  createKeyReusedError,
  decodeRecord,
  encodeRecord,
  fingerprintRequest,
  type IdempotencyRecord,
  isFinalRejection,
  type RecordedOutcome,
} from '../state/idempotency-record.js';
import type { OpResult, WriteOutcome } from '../core/step.js';
import type { Turn } from '../core/turn.js';

/** A write with an idempotency key, in a bucket without a leader. */
export interface IdempotentWrite {
  readonly bucket: BucketState;
  readonly idempotencyKey: string;
  readonly ops: readonly LocalOp[];
  /** Applies the ops, or rejects all of them. */
  readonly execute: () => WriteOutcome;
  /** Writes one more entry in the same atomic batch, directly after those of `execute`. */
  readonly append: (key: string, content: WriteContent) => void;
}

/**
 * Returns the recorded outcome if this peer has a record of the key. Otherwise executes the write and records
 * its outcome, which may be a no-op or a final rejection.
 */
export function writeIdempotent(core: ReplicaCore, turn: Turn, write: IdempotentWrite): WriteOutcome {
  const { bucket, ops } = write;
  const [recordId, fingerprint] = [toRecordId(write.idempotencyKey), fingerprintRequest(ops)];
  const known = findOutcome(readRecords(core, turn, bucket, recordId), fingerprint);
  if (known instanceof RumeurError) return known;
  if (known) return known.map((row, i) => toResult(row, ops[i]?.key ?? ''));
  const written = core.idempotency.checkRoom(recordId) ?? write.execute();
  const outcome = written instanceof RumeurError ? written : written.map(toRow);
  if (written instanceof RumeurError && !isFinalRejection(written)) return written;
  // The dot makes the store key unique, so no record supersedes another one, whatever the policy is.
  const key = recordId + dotToText({ origin: core.origin, seq: bucket.ownSeq + 1 });
  write.append(key, encodeRecord({ fingerprint, outcome }, turn.wall + getClockOffset(core, turn)));
  return written;
}

/** Returns the records of an idempotency key, oldest first. */
const readRecords = (
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  recordId: string,
): IdempotencyRecord[] =>
  core.idempotency
    .find(bucket.name, recordId)
    .flatMap(({ key }) => turn.get(bucket, key))
    .sort(compareWrites)
    .flatMap((entry) => decodeRecord(entry) ?? []);

/**
 * Two peers execute the same key if neither has the other's record yet. Afterwards, all peers return the
 * first outcome that wrote something: a rejection or a no-op would hide that the write was applied.
 */
function findOutcome(
  records: readonly IdempotencyRecord[],
  fingerprint: string,
): RecordedOutcome | undefined {
  if (records.length === 0) return undefined;
  const outcomes = records.filter((one) => one.fingerprint === fingerprint).map(({ outcome }) => outcome);
  return outcomes.find(hasWritten) ?? outcomes[0] ?? createKeyReusedError();
}

const hasWritten = (outcome: RecordedOutcome): boolean =>
  !(outcome instanceof RumeurError) && outcome.some(({ version }) => version !== undefined);

const toRow = ({ found, entry, sum }: OpResult): OpResultRow => ({
  found,
  ...(entry ? { version: dotToText(entry), timestamp: stampToText(entry.stamp) } : {}),
  ...(sum === undefined ? {} : { sum }),
});

/** As the write itself gave it, but for what stands under the key by now. */
function toResult({ found, version, timestamp, sum }: OpResultRow, key: string): OpResult {
  const again = { found, cell: [], ...(sum === undefined ? {} : { sum }) };
  if (version === undefined) return again;
  const written = stampFromText(timestamp ?? '') ?? STAMP_ZERO;
  return { ...again, entry: { ...dotFromText(version), key, stamp: written, value: null, check: 0 } };
}
