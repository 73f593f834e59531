import { RumeurError } from '../../model/base/errors.ts';
import type { OpResultRow } from '../../model/consensus/leader-command-types.ts';
import { dotFromText, dotToText } from '../../model/vector/dot.ts';
import { compareWrites } from '../../model/entry.ts';
import {
  hashText,
  isRuleKey,
  toRecordId,
  RECORD_PREFIX,
  RECORD_TTL_MS,
} from '../../model/idempotency-record-keys.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { LocalOp } from '../../model/write-op.ts';
import type { WriteContent } from '../../model/policies/policy.ts';
import { stampFromText, stampMillis, stampToText, STAMP_ZERO } from '../../model/timestamp.ts';
import type { Component, EventListeners } from '../core/component.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { readClusterTime } from '../core/clock-offset.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import {
  createKeyReusedError,
  decodeRecord,
  encodeRecord,
  fingerprintRequest,
  type IdempotencyRecord,
  isFinalRejection,
  type RecordedOutcome,
} from '../state/idempotency-record.ts';
import type { CommitOutcome, OpResult } from '../core/inputs-and-effects.ts';
import type { Turn } from '../core/turn.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { type Cell, isPermanent } from '../../model/cell.ts';
import { getExpiry } from '../../model/ttl.ts';
import { FrameEntry } from '../../protocol/frame/frame.ts';
import { subtract } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { findPeerWithWrites } from '../sync/outdated-neighbours.ts';

/** The ops of a commit in one bucket. */
interface Part {
  readonly bucket: BucketState;
  readonly ops: readonly LocalOp[];
}

/** A commit with an idempotency key, to buckets without a leader. */
export interface IdempotentWrite {
  readonly parts: readonly Part[];
  readonly idempotencyKey: string;
  /** Applies the ops, or rejects all of them. */
  readonly execute: () => CommitOutcome;
  /** Writes one more entry in the atomic batch of a bucket, directly after the entries written by `execute`. */
  readonly append: (bucket: BucketState, key: string, content: WriteContent) => void;
}

/**
 * If this peer has a record for the idempotency key, returns the recorded outcome. Otherwise it executes the
 * write and records the outcome. No-ops and final rejections are recorded too. Each part has its own record, because
 * another peer may receive any part first.
 */
export function writeIdempotent(core: ReplicaCore, turn: Turn, write: IdempotentWrite): CommitOutcome {
  const { parts } = write;
  const recordId = toRecordId(write.idempotencyKey);
  const fingerprint = fingerprintParts(parts);
  const recorded = parts.map(({ bucket }) =>
    findOutcome(readRecords(core, turn, bucket, recordId), fingerprint),
  );
  if (recorded.some((outcome) => outcome !== undefined)) return replay(parts, recorded);
  for (const { bucket, ops } of parts) {
    const unsure = ops.find((op) => 'increment' in op && mayLackRecord(core, turn, bucket, op.key));
    if (unsure) return createMissingRecordError(unsure.key);
  }
  const capacityError = core.idempotency.checkCapacity(recordId);
  const written = capacityError ?? write.execute();
  if (written instanceof RumeurError && !isFinalRejection(written)) return written;
  const clusterTime = readClusterTime(core, turn);
  for (const [i, { bucket }] of parts.entries()) {
    const outcome = written instanceof RumeurError ? written : (written[i] ?? []).map(toRow);
    // Append the record's own dot (write id) to make its key unique. Records then never overwrite each other,
    // regardless of the bucket's policy.
    const key = recordId + dotToText({ writerId: core.writerId, seq: bucket.ownSeq + 1 });
    write.append(bucket, key, encodeRecord({ fingerprint, outcome }, clusterTime));
  }
  return written;
}

function fingerprintParts(parts: readonly Part[]): string {
  const [first] = parts;
  if (first && parts.length === 1) return fingerprintRequest(first.ops);
  return hashText(JSON.stringify(parts.map(({ bucket, ops }) => [bucket.name, fingerprintRequest(ops)])));
}

/** @param recorded for each part, the outcome of which this peer has a record */
function replay(parts: readonly Part[], recorded: readonly (RecordedOutcome | undefined)[]): CommitOutcome {
  const rejection = recorded.find((outcome) => outcome instanceof RumeurError);
  if (rejection && !recorded.some((outcome) => Array.isArray(outcome))) return rejection;
  const results: OpResult[][] = [];
  for (const [i, { bucket, ops }] of parts.entries()) {
    const rows = recorded[i];
    if (rows === undefined || rows instanceof RumeurError) return createMissingPartError(bucket);
    results.push(rows.map((row, position) => toResult(row, ops[position]?.key ?? '')));
  }
  return results;
}

const RETRY_HINT = 'retry with the same idempotency key, later or at another peer';

const createMissingPartError = ({ name }: BucketState): RumeurError =>
  new RumeurError(
    'CATCHING_UP',
    `another peer has applied this commit, and its part in bucket '${toUserName(name)}' has not arrived yet`,
    { hint: RETRY_HINT },
  );

/**
 * Whether a counter may include an increment whose record is still in transit. A total includes all earlier
 * increments of its writer, and a delta delivers the newest total first.
 */
function mayLackRecord(core: ReplicaCore, turn: Turn, bucket: BucketState, key: string): boolean {
  const expiredBefore = turn.wall - RECORD_TTL_MS - core.options.maxClockDriftMs;
  const missing = new VersionVector();
  for (const { writerId, seq, stamp } of turn.get(bucket, key)) {
    if (writerId === core.writerId || stampMillis(stamp) < expiredBefore) continue;
    const gaps = subtract([1, seq], bucket.vector.get(writerId));
    if (gaps.length > 0) missing.addAll(writerId, gaps);
  }
  if (missing.size === 0) return false;
  const source = findPeerWithWrites(core, bucket, (vector) => vector.intersect(missing).size > 0);
  return source !== undefined;
}

const createMissingRecordError = (key: string): RumeurError =>
  new RumeurError(
    'CATCHING_UP',
    `this peer lacks earlier writes, and does not know whether '${key}' already includes this increment`,
    { hint: RETRY_HINT },
  );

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
 * Picks the outcome to return for a retry.
 *
 * An idempotency key has several records if several peers executed the request before receiving each other's
 * records. All peers then use the record of the oldest execution that changed data. Returning a rejection or
 * a no-op instead would hide the fact that the write was applied.
 */
function findOutcome(
  records: readonly IdempotencyRecord[],
  fingerprint: string,
): RecordedOutcome | undefined {
  if (records.length === 0) return undefined;
  const outcomes = records
    .filter((record) => record.fingerprint === fingerprint)
    .map(({ outcome }) => outcome);
  if (outcomes.length === 0) return createKeyReusedError();
  return outcomes.find(hasWritten) ?? outcomes[0];
}

const hasWritten = (outcome: RecordedOutcome): boolean =>
  !(outcome instanceof RumeurError) && outcome.some(({ version }) => version !== undefined);

const toRow = ({ found, entry, sum, expiresAt }: OpResult): OpResultRow => ({
  found,
  ...(entry ? { version: dotToText(entry), timestamp: stampToText(entry.stamp) } : {}),
  ...(sum !== undefined && { sum }),
  ...(expiresAt !== undefined && { expiresAt }),
});

/**
 * Rebuilds an op's original result from an idempotency record. The `cell` field is not recorded, so it is
 * left empty.
 */
function toResult({ version, timestamp, ...fields }: OpResultRow, key: string): OpResult {
  const result = { ...fields, cell: [] };
  if (version === undefined) return result;
  const written = stampFromText(timestamp ?? '') ?? STAMP_ZERO;
  return { ...result, entry: { ...dotFromText(version), key, stamp: written, value: null, check: 0 } };
}

const MAX_DELETES_PER_TURN = 1_000;
/**
 * Deletion times are rounded up to a multiple of this interval, so that many records are deleted in one
 * commit.
 */
const DEADLINE_STEP_MS = 1_000;

/**
 * Keeps the idempotency table in sync with the records in the store, and deletes expired records.
 *
 * Unlike a tombstone, an idempotency record does not hide any user data. Each peer can therefore delete it
 * independently, without waiting for other members or raising the GC watermark. As a result, the table does
 * not grow while a member is down.
 */
export class RecordRetention implements Component {
  readonly name = 'writes';
  readonly on: EventListeners = {
    bucketOpened: (turn, { bucket }) => this.#loadBucket(turn, bucket.name),
    bucketClosed: (_turn, { bucket }) => this.#core.idempotency.removeBucket(bucket.name),
    recorded: (turn, { bucket, key, cell }) => this.#update(turn, bucket.name, key, cell),
  };
  readonly #core: ReplicaCore;

  constructor(core: ReplicaCore) {
    this.#core = core;
    core.tables.register(
      'idempotency_bytes',
      core.options.idempotencyBytes,
      () => core.idempotency.bytes,
      () => core.idempotency.largestShare,
    );
  }

  /** Indexes the records that the store held when it was opened. */
  begin(turn: Turn): void {
    for (const name of this.#core.buckets.keys()) this.#loadBucket(turn, name);
  }

  #loadBucket(turn: Turn, name: BucketName): void {
    for (const cell of this.#core.view.cells(name, { prefix: RECORD_PREFIX })) {
      this.#update(turn, name, cell[0]?.key ?? '', cell);
    }
  }

  /** Updates the idempotency table after a record has been stored or removed. */
  #update(turn: Turn, bucket: BucketName, key: string, [entry]: Cell): void {
    // `RuleKeeper` manages these entries.
    if (isRuleKey(key)) return;
    const { idempotency, options } = this.#core;
    // A record without an expiry time is damaged. Do not schedule it for deletion. Such a record
    // is included in the state hash, so deleting it would make this peer diverge from the others.
    if (!entry || isPermanent(entry)) {
      idempotency.remove(bucket, key);
      return;
    }
    const now = readClusterTime(this.#core, turn);
    // Add the allowed clock drift, because the clock of the peer that wrote the record may be behind. The
    // deadline is in monotonic time, so later jumps of the wall clock do not move it.
    const leftMs = Math.min(getExpiry(entry) + options.maxClockDriftMs - now, RECORD_TTL_MS);
    const deleteAt = Math.ceil((turn.now + leftMs) / DEADLINE_STEP_MS) * DEADLINE_STEP_MS;
    // Use `valueBytes` where available. Reading the value itself would cost one disk read per record at
    // start-up.
    const bytes = entry instanceof FrameEntry ? entry.valueBytes : (entry.value?.length ?? 0);
    idempotency.add(bucket, key, bytes, deleteAt);
  }

  nextWakeAt(): number {
    return this.#core.idempotency.nextDeleteAt;
  }

  /** Deletes the expired records. */
  wake(turn: Turn): void {
    const { buckets, idempotency } = this.#core;
    for (let i = 0; i < MAX_DELETES_PER_TURN; i++) {
      const record = idempotency.takeExpired(turn.now);
      if (!record) return;
      const bucket = buckets.get(record.bucket);
      if (!bucket) return;
      for (const entry of turn.get(bucket, record.key)) turn.remove(bucket, entry);
    }
  }
}
