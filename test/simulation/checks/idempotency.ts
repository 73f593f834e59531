import type { BucketName } from '../../../src/model/base/ids.ts';
import { type Dot, dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import {
  isInternalRecordKey,
  readCaller,
  RECORD_PREFIX,
  toRecordId,
} from '../../../src/model/idempotency-record-keys.ts';
import type { ReplicaInput, Effects, WriteOutcome } from '../../../src/replica/core/inputs-and-effects.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { EPOCH, type World } from '../../../simulator/world.ts';
import { QUIET_CALLER } from '../plan/retries.ts';
import { Violation } from '../violation.ts';

const RETENTION_MS = 600_000;
/**
 * The age by which every peer must have deleted an idempotency record. It is the sum of the ten-minute
 * retention, the allowed clock drift and some slack.
 */
const DELETED_AFTER_MS = RETENTION_MS + 70_000;
/** Each idempotency record counts as at least this many bytes towards the `idempotencyBytes` limit. */
const MIN_RECORD_BYTES = 768;
const TRANSIENT_CODES: readonly string[] = ['CATCHING_UP', 'CLOCK_DRIFT', 'RATE_LIMITED'];

/** An attempt that a peer actually executed, rather than answering it from an idempotency record. */
interface Execution {
  readonly idempotencyKey: string;
  readonly bucket: BucketName;
  readonly peer: SimPeer;
  readonly incarnation: number;
  readonly at: number;
  readonly outcome: string;
  readonly writes: readonly Dot[];
  readonly record: Entry | undefined;
}

interface Attempt {
  readonly idempotencyKey: string;
  readonly bucket: BucketName;
  readonly written: WriteOutcome;
  /** The record that the attempt added, if any. */
  readonly record: Entry | undefined;
}

/**
 * Checks "Idempotency records" of docs/internals/replication.md. A peer with an idempotent write must keep the
 * write's record for ten minutes, and must answer a retry with the recorded outcome. The total size of the
 * records is limited. A peer may reject a write because of that limit only if the caller has used up its own
 * quota.
 */
export class IdempotencyChecker {
  readonly #world: World;
  readonly #count: (name: string) => void;
  readonly #executions: Execution[] = [];
  /**
   * Whether idempotency records may have been lost, because a store was corrupted or a peer's clock was
   * wrong. Once this flag is set, only the process that executed a write must answer a retry with the
   * original outcome.
   */
  #mayLoseRecords = false;

  constructor(world: World, count: (name: string) => void) {
    this.#world = world;
    this.#count = count;
  }

  /** Call this when a store is corrupted, or is salvaged after a failed flush. */
  corrupted(): void {
    this.#mayLoseRecords = true;
  }

  handled(peer: SimPeer, input: ReplicaInput, step: Effects): void {
    const { tainted, time, now } = this.#world;
    const hasSkippedTime = time - now > EPOCH + 1;
    const isClockWrong = peer.options.skewMs !== 0 || hasSkippedTime;
    if (tainted || isClockWrong) this.#mayLoseRecords = true;
    for (const attempt of listAttempts(input, step)) this.#checkAttempt(peer, attempt);
    if (step.persist && !this.#mayLoseRecords) this.#checkRecords(peer);
  }

  #checkAttempt(peer: SimPeer, attempt: Attempt): void {
    const { idempotencyKey, bucket, written, record } = attempt;
    const { now } = this.#world;
    const outcome = describeOutcome(written);
    const earlier = this.#executions.filter((execution) => execution.idempotencyKey === idempotencyKey);
    const remembered = earlier.filter(
      (execution) => now - execution.at < RETENTION_MS && this.#mustReplay(peer, execution),
    );
    // Ignore results that were replayed from an idempotency record. Such a result has an empty `cell`.
    const results = written instanceof Error ? [] : written.filter(({ cell }) => cell.length > 0);
    const writes = results.flatMap(({ entry }) => entry ?? []);
    const withSameOutcome = earlier.filter((execution) => execution.outcome === outcome);
    const isReplay = !record && writes.length === 0 && withSameOutcome.length > 0;
    const fail = (kind: string, text: string): never => {
      throw new Violation(
        kind,
        `${peer.url}, bucket '${bucket}', ${JSON.stringify(idempotencyKey)}: ${text}`,
      );
    };
    const [first] = remembered;
    if (first) {
      const hidesWrite = remembered.some(hasWritten) && !withSameOutcome.some(hasWritten);
      if (!isReplay || hidesWrite) fail('retry', `a retry got ${outcome} after ${first.outcome}`);
      const wasExecutedHere = remembered.some((execution) => execution.peer === peer);
      this.#count(wasExecutedHere ? 'replays' : 'remoteReplays');
    }
    if (outcome === 'ARGUMENT_INVALID') fail('retry', 'the key collides with another request');
    if (outcome === 'RATE_LIMITED') {
      if (idempotencyKey.startsWith(QUIET_CALLER)) fail('share', 'a caller without records is refused');
      this.#count('refusedKeys');
    }
    const areAllExpired = withSameOutcome.every(({ at }) => now - at > DELETED_AFTER_MS);
    if (isReplay && areAllExpired && !this.#mayLoseRecords) {
      fail('share', 'an expired record is still stored');
    }
    if (isReplay || TRANSIENT_CODES.includes(outcome)) return;
    if (record && exceedsShare(peer, record)) fail('share', 'a caller exceeds half of the limit');
    this.#executions.push({
      idempotencyKey,
      bucket,
      peer,
      incarnation: peer.incarnation,
      at: now,
      outcome,
      writes,
      record,
    });
  }

  #mustReplay(peer: SimPeer, execution: Execution): boolean {
    if (execution.peer === peer && execution.incarnation === peer.incarnation) return true;
    return !this.#mayLoseRecords && coversAny(peer, execution);
  }

  #checkRecords(peer: SimPeer): void {
    for (const execution of this.#executions) {
      const { bucket, record, at, outcome } = execution;
      const mayHaveExpired = this.#world.now - at >= RETENTION_MS;
      if (!record || mayHaveExpired) continue;
      if (!coversAny(peer, execution)) continue;
      if (peer.view.get(bucket, record.key).length > 0) continue;
      throw new Violation('record', `${peer.url} covers ${outcome} in '${bucket}' without its record`);
    }
  }
}

const hasWritten = ({ writes }: Execution): boolean => writes.length > 0;

function coversAny(peer: SimPeer, { bucket, writes, record }: Execution): boolean {
  const { vector } = peer.getBucket(bucket);
  if (record && vector.covers(record)) return true;
  return writes.some((dot) => vector.covers(dot));
}

/**
 * Returns each idempotent write in `input`, together with its result and the idempotency record that it
 * added.
 */
function listAttempts(input: ReplicaInput, { persist, writeOutcomes = [] }: Effects): Attempt[] {
  if (input.kind !== 'writes') return [];
  const recordPuts = persist?.puts.filter(({ key }) => isInternalRecordKey(key)) ?? [];
  const added = new Set(recordPuts.flatMap(({ after }) => after));
  return input.writes.flatMap(({ bucket, ops }, i) => {
    const idempotencyKey = ops[0]?.idempotencyKey;
    const result = writeOutcomes[i];
    if (idempotencyKey === undefined || result === undefined) return [];
    const id = toRecordId(idempotencyKey);
    const record = [...added].find(({ key }) => key.startsWith(id));
    if (record) added.delete(record);
    return [{ idempotencyKey, bucket, written: result, record }];
  });
}

function describeOutcome(written: WriteOutcome): string {
  if (written instanceof Error) return written.code;
  const results = written.map(({ found, entry }) => {
    const version = entry ? dotToText(entry) : 'no-op';
    return `${version} (found: ${found})`;
  });
  return results.join(', ');
}

/** Whether the caller that added this record had already used up half of the `idempotencyBytes` limit. */
function exceedsShare(peer: SimPeer, { key }: Entry): boolean {
  const { buckets, options } = peer.replica.core;
  const prefix = RECORD_PREFIX + readCaller(key);
  const records = [...buckets.keys()].flatMap((name) => [...peer.view.cells(name, { prefix })]);
  return (records.length - 1) * MIN_RECORD_BYTES >= options.idempotencyBytes / 2;
}
