import { splitIntoBatches } from '../../model/atomic-batch.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { type WriterId, isSystemBucket } from '../../model/base/ids.ts';
import { mergeCauses } from '../../model/causal-dependencies.ts';
import type { Cause } from '../../model/entry-metadata.ts';
import { type Cell, EMPTY_CELL } from '../../model/cell.ts';
import { checkPrecondition, type LocalOp, toTextOp } from '../../model/write-op.ts';
import { type Entry, sealEntry } from '../../model/entry.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { fromAscending, type Intervals, NO_INTERVALS, subtract } from '../../model/base/intervals.ts';
import { checkPatchTarget } from '../../model/patch.ts';
import { rankPatch } from '../../model/patch-versions.ts';
import { createNotServingError } from '../../model/placement/not-serving-error.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { filterVisible, findLastExpiry, withLiveHosts } from '../../model/ttl.ts';
import { counterValue } from '../../model/policies/counter.ts';
import type { WriteContent, WriterState } from '../../model/policies/policy.ts';
import type { Stamp } from '../../model/timestamp.ts';
import { checkBatchSize, type SizedWrite } from '../../protocol/atomic-batch-size.ts';
import { MAX_BATCH_BYTES } from '../../protocol/limits.ts';
import { findExcessOfWrite } from '../../protocol/protocol-18-limits.ts';
import { findUpgradeError } from '../core/outdated-peers.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { isExhausted } from '../core/hybrid-clock.ts';
import { readClusterTime, findClockError } from '../core/clock-offset.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import { checkDeleteMemory, checkMemory } from '../core/memory-pressure.ts';
import { describeOwnWriter, findIncompleteBucket, resumeSeq, switchWriterId } from '../core/own-writer-id.ts';
import type { CommitOutcome, LocalWrite, OpResult } from '../core/inputs-and-effects.ts';
import type { Turn } from '../core/turn.ts';
import { createRecordContext } from '../state/collected-records.ts';
import { findWriterLimitError } from '../state/vector-limits.ts';
import { writeBlind } from './blind-writes.ts';
import { writeIdempotent } from './idempotency.ts';
import { isCutOff, prepareContent } from './prepare-content.ts';
import { checkLoad, rankByLoadStart } from './leased-writes.ts';
import type { WritePublisher } from './write-publisher.ts';

/** Each counter write stores the run id, so it is short. Five characters have 30 random bits. */
const RUN_ID_LENGTH = 5;

/**
 * A validated op: the current state of its key, and the content to write. `content` is `undefined` if the op
 * changes nothing.
 */
interface Prepared {
  readonly cell: Cell;
  /** Whether the key has an unexpired value. */
  readonly found: boolean;
  readonly content: WriteContent | undefined;
}

/** A write whose values are text, as the policies need them. */
interface TextWrite extends LocalWrite {
  readonly ops: readonly LocalOp[];
}

/** An entry that a batch is about to write. */
type Planned = SizedWrite & { readonly above: Stamp | undefined };

/** The validated ops of a commit in one bucket. */
interface ValidatedPart {
  readonly bucket: BucketState;
  readonly ops: readonly LocalOp[];
  /** Empty if a key occurs twice. Each op is then prepared again, after the earlier ops have been applied. */
  readonly prepared: readonly Prepared[];
  readonly planned: readonly Planned[];
}

/** Reserves room for an idempotency record as the last entry of each part: the atomic batch that it must join. */
type RecordSlots = Map<BucketState, OpenBatch | undefined>;

/** New entries, by bucket. */
type NewEntries = Map<BucketState, Entry[]>;

/**
 * Executes local writes. It assigns each write a dot (write id) and a timestamp, and emits the write for
 * broadcast.
 */
export class LocalWriter {
  /** The hosts whose ephemeral keys are visible, as the runtime last reported them. Preconditions need them. */
  liveHosts: ReadonlySet<string> = new Set();
  readonly #core: ReplicaCore;
  readonly #runId: string;
  readonly #publisher: WritePublisher;

  constructor(core: ReplicaCore, publisher: WritePublisher) {
    this.#core = core;
    this.#publisher = publisher;
    this.#runId = core.self.session.slice(0, RUN_ID_LENGTH);
    for (const bucket of core.buckets.values()) resumeSeq(core, bucket);
  }

  /**
   * Whether this peer has no connections to other peers. If such a peer finds stored timestamps in the
   * future, it cannot determine whether the timestamps are wrong or its own wall clock is behind. It assumes
   * that the wall clock is behind, as on a device without a clock battery. New writes then get timestamps
   * just after the newest timestamp seen.
   */
  get #isAlone(): boolean {
    return this.#core.links.size === 0;
  }

  write(turn: Turn, writes: readonly LocalWrite[], origin: 'caller' | 'internal' = 'caller'): void {
    const hasCaller = origin === 'caller';
    const fresh: NewEntries = new Map();
    const idempotent: NewEntries = new Map();
    const rejection = findClockError(this.#core, turn);
    // Check whether the logical clock ran ahead of the wall clock. Skip the check if the wall clock is known
    // to be wrong, because a wrong wall clock can make a correct timestamp appear to be in the future.
    const { clock } = this.#core;
    const trustsWallClock = !this.#isAlone || isExhausted(clock.last);
    if (!rejection && trustsWallClock && clock.ranAhead(turn.wall)) {
      this.#changeWriterId(turn, 'the wall clock ran ahead and was corrected');
    }
    if (!rejection) this.#requireOwnWrites(turn, writes);
    // Internal writes come one at a time, so they gain nothing from sharing a frame.
    const mayWriteBlind = hasCaller && !rejection;
    const outcomes = mayWriteBlind ? writeBlind(this.#core, turn, writes, this.liveHosts) : [];
    for (let write = writes[outcomes.length]; write; write = writes[outcomes.length]) {
      const parts = writes.slice(outcomes.length, outcomes.length + (write.partCount ?? 1)).map(toTextWrite);
      const limitError = hasCaller ? this.#findLimitError(parts) : undefined;
      // Writes that are emitted in this turn must stay in one list, because the store keeps their frames in order.
      const isDelayed = write.ops[0]?.idempotencyKey !== undefined && activeLinks(this.#core).length > 0;
      const newEntries = isDelayed ? idempotent : fresh;
      const outcome = this.#execute(turn, parts, newEntries, rejection ?? limitError);
      if (outcome instanceof RumeurError) outcomes.push(...parts.map(() => outcome));
      else outcomes.push(...outcome);
    }
    if (hasCaller) turn.writeOutcomes = outcomes;
    for (const [bucket, entries] of fresh) this.#publisher.publish(turn, bucket, entries);
    for (const [bucket, entries] of idempotent) this.#publisher.publish(turn, bucket, entries, true);
  }

  #findLimitError(parts: readonly TextWrite[]): RumeurError | undefined {
    for (const { bucket } of parts) {
      const error = findWriterLimitError(this.#core, this.#core.buckets.get(bucket));
      if (error) return error;
    }
    return undefined;
  }

  /** Takes a new writer id if a write would build on earlier writes of the current id that are missing. */
  #requireOwnWrites(turn: Turn, writes: readonly LocalWrite[]): void {
    const incomplete = findIncompleteBucket(this.#core, writes);
    if (!incomplete) return;
    const writer = describeOwnWriter(this.#core);
    this.#changeWriterId(
      turn,
      `the earlier writes of the id in '${incomplete.name}' have not arrived`,
      'info',
    );
    turn.emit({ kind: 'writerIdAbandoned', writer });
  }

  #execute(
    turn: Turn,
    parts: readonly TextWrite[],
    fresh: NewEntries,
    rejection: RumeurError | undefined,
  ): CommitOutcome {
    const { buckets } = this.#core;
    // This refusal gets no idempotency record, so that a retry succeeds after the upgrade.
    for (const { ops } of parts) {
      const upgradeError = findUpgradeError(this.#core, findExcessOfWrite(ops));
      if (upgradeError) return upgradeError;
    }
    const idempotencyKey = parts[0]?.ops[0]?.idempotencyKey;
    // Without a local copy there is no record to look up, and `#commit` returns the error.
    if (idempotencyKey === undefined || parts.some(({ bucket }) => !buckets.has(bucket))) {
      return rejection ?? this.#commit(turn, parts, fresh);
    }
    const slots: RecordSlots = new Map();
    return writeIdempotent(this.#core, turn, {
      parts: parts.map(({ bucket, ops }) => ({ bucket: buckets.get(bucket) as BucketState, ops })),
      idempotencyKey,
      execute: () => rejection ?? this.#commit(turn, parts, fresh, slots),
      append: (bucket, key, content) => {
        const record = this.#issue(turn, bucket, key, EMPTY_CELL, content, slots.get(bucket));
        getOrCreate(fresh, bucket, createEntryList).push(record);
      },
    });
  }

  /** Applies either all ops of all parts or none. Every op is validated before the first op is applied. */
  #commit(turn: Turn, parts: readonly TextWrite[], fresh: NewEntries, slots?: RecordSlots): CommitOutcome {
    let validated: ValidatedPart[];
    let stamp: Stamp | undefined;
    try {
      validated = parts.map((part) => this.#validatePart(turn, part, slots !== undefined));
      stamp = this.#assignStamp(turn, validated);
    } catch (error) {
      // Validation stores nothing, so even a bug that a client's input provokes here fails only this write.
      return toRumeurError(error);
    }
    return validated.map((part) => {
      const { bucket, planned } = part;
      const first = bucket.ownSeq + 1;
      const isBatch = planned.length > 1;
      const batch = stamp !== undefined && isBatch ? { stamp, range: { first, last: first } } : undefined;
      slots?.set(bucket, batch);
      if (parts.length > 1) bucket.commitFlush = turn.requestFlush(this.#core);
      return this.#applyPart(turn, part, getOrCreate(fresh, bucket, createEntryList), batch, stamp);
    });
  }

  /** @param entries receives the new entries */
  #applyPart(
    turn: Turn,
    { bucket, ops, prepared }: ValidatedPart,
    entries: Entry[],
    batch: OpenBatch | undefined,
    stamp: Stamp | undefined,
  ): OpResult[] {
    // An array that grows by `push` would reserve many unused slots, and most writes have only one op.
    const results = new Array<OpResult>(ops.length);
    for (let i = 0; i < ops.length; i++) {
      const op = ops[i] as LocalOp;
      const { cell, found, content } = prepared[i] ?? this.#prepare(turn, bucket, op);
      const entry = content && this.#issue(turn, bucket, op.key, cell, content, batch, stamp);
      if (entry) entries.push(entry);
      const result = entry ? { found, entry, cell: turn.get(bucket, op.key) } : { found, cell };
      if ('increment' in op) {
        const visible = this.#filterVisible(turn, result.cell);
        const sum = counterValue(visible, result.cell);
        const expiresAt = findLastExpiry(visible);
        results[i] = Number.isFinite(expiresAt) ? { sum, expiresAt, ...result } : { sum, ...result };
      } else {
        results[i] = result;
      }
    }
    return results;
  }

  /** @throws RumeurError if the bucket or an op is rejected */
  #validatePart(turn: Turn, { bucket: name, ops }: TextWrite, hasRecord: boolean): ValidatedPart {
    const { catalog } = this.#core.placement;
    const bucket = this.#core.buckets.get(name);
    if (!bucket && !catalog.findOwner(name)) {
      throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket '${toUserName(name)}'`);
    }
    if (bucket?.copy !== 'serving') throw createNotServingError(catalog, name);
    const planned = hasRecord ? [planRecord(ops.length)] : [];
    if (hasKeyTwice(ops)) {
      this.#validateInOrder(turn, bucket, ops, planned);
      return { bucket, ops, prepared: [], planned };
    }
    let patchedLength = 0;
    const prepared = ops.map((op) => {
      const validated = this.#prepare(turn, bucket, op);
      this.#checkHorizon(turn, op.key, validated.content?.above);
      if (validated.content) planned.push(plan(op.key, validated.content));
      if ('patch' in op) patchedLength = addPatchedLength(patchedLength, validated.content, planned);
      return validated;
    });
    return { bucket, ops, prepared, planned };
  }

  /**
   * Returns the timestamp that the entries of a commit share, or `undefined` if it has fewer than two.
   * @throws RumeurError `TOO_LARGE`
   */
  #assignStamp(turn: Turn, parts: readonly ValidatedPart[]): Stamp | undefined {
    const [first] = parts;
    const planned = first && parts.length === 1 ? first.planned : parts.flatMap((part) => part.planned);
    if (planned.length < 2) return undefined;
    checkBatchSize(planned);
    return this.#core.clock.next(turn.wall, findGreatestAbove(planned));
  }

  /**
   * Validates the ops by simulating them in order.
   * @throws RumeurError for the first rejected op
   */
  #validateInOrder(turn: Turn, bucket: BucketState, ops: readonly LocalOp[], planned: Planned[]): void {
    const { clock, writerId } = this.#core;
    const simulated = new Map<string, Cell>();
    const simulatedStamps = new Map<string, Stamp>();
    let patchedLength = 0;
    for (const [i, op] of ops.entries()) {
      const { cell, content } = this.#prepare(turn, bucket, op, simulated.get(op.key));
      if (!content) continue;
      // The op must get a later timestamp than the write that it replaces, so check that the replaced
      // timestamp is not too far in the future. Skip the check if that timestamp was assigned to an earlier
      // op of the same batch. A timestamp assigned within the batch may be slightly beyond the clock drift
      // limit.
      const replacesEarlierOp = content.above === simulatedStamps.get(op.key);
      if (!replacesEarlierOp) this.#checkHorizon(turn, op.key, content.above);
      planned.push(plan(op.key, content));
      if ('patch' in op) patchedLength = addPatchedLength(patchedLength, content, planned);
      // No real write has such a high sequence number.
      const seq = Number.MAX_SAFE_INTEGER - ops.length + i;
      const lowerBound = content.above ?? clock.last;
      const stamp = (lowerBound + 1n) as Stamp;
      const entry = sealEntry({ writerId, seq, stamp, key: op.key, ...content });
      simulatedStamps.set(op.key, stamp);
      simulated.set(op.key, bucket.policy.admit(cell, entry) ?? cell);
    }
  }

  /** @throws RumeurError */
  #prepare(turn: Turn, bucket: BucketState, op: LocalOp, cell = turn.get(bucket, op.key)): Prepared {
    const visible = this.#filterVisible(turn, bucket.policy.resolve(cell));
    if ('ifVersion' in op) checkPrecondition(visible, op);
    if ('patch' in op) checkPatchTarget(visible, op);
    let content = prepareContent(bucket.policy, { cell, visible }, op, this.#getWriterState(turn, bucket));
    if (content && 'load' in op) {
      checkLoad(bucket, op.key, cell, op.load);
      content = rankByLoadStart(content, bucket, this.#core.writerId, op.load);
    }
    if (content && 'patch' in op && bucket.policy.hasAmendments) {
      content = { ...content, meta: { ...content.meta, ...rankPatch(visible[0] as Entry, turn.wall) } };
    }
    const found = visible.length > 0;
    // A renewal of an expired value does nothing. A delete of an expired value still writes a tombstone, so
    // that the delete wins against a concurrent renewal on another peer.
    if ('touch' in op && !found && op.ttlStamp === undefined) return { cell, found, content: undefined };
    if (content && !isSystemBucket(bucket.name)) this.#checkMemory(op, content, cell);
    const causes = bucket.policy.mergesFields
      ? findRecordCauses(op, cell, turn.wall)
      : findCauses(op, visible, this.#core.writerId, turn.wall);
    if (content && causes) content = { ...content, meta: { ...content.meta, causes } };
    return { cell, found, content };
  }

  /** @throws RumeurError `MEMORY_FULL` */
  #checkMemory(op: LocalOp, { value }: WriteContent, cell: Cell): void {
    const { memory } = this.#core;
    // An invalidation frees memory, so a full heap must not reject its rule.
    if (value !== null && !isInternalRecordKey(op.key)) checkMemory(memory, cell);
    if (value === null && 'value' in op) checkDeleteMemory(memory, cell);
  }

  #filterVisible(turn: Turn, cell: Cell): Cell {
    const now = (): number => readClusterTime(this.#core, turn);
    return filterVisible(cell, withLiveHosts(now, this.liveHosts));
  }

  #checkHorizon(turn: Turn, key: string, above: Stamp | undefined): void {
    if (above === undefined) return;
    if (this.#isAlone && !isExhausted(above)) return;
    if (this.#core.clock.isBeyondHorizon(above, turn.wall)) throw createFutureStampError(key);
  }

  #getWriterState(turn: Turn, bucket: BucketState): WriterState {
    const { ownSeqAtOpen, vector, droppedUpTo } = bucket;
    return {
      writerId: this.#core.writerId,
      firstSeq: ownSeqAtOpen + 1,
      runId: this.#runId,
      vector,
      droppedUpTo,
      isCutOff: bucket.policy.features.has('counters') && isCutOff(this.#core),
      records: bucket.policy.mergesFields ? createRecordContext(this.#core, turn, bucket) : undefined,
    };
  }

  /**
   * Creates and applies the next write under the current writer id. The caller must have checked that no
   * timestamp in `cell` is too far in the future, and must add the id of the new write to the version vector.
   */
  #issue(
    turn: Turn,
    bucket: BucketState,
    key: string,
    cell: Cell,
    content: WriteContent,
    batch?: OpenBatch,
    fixedStamp?: Stamp,
  ): Entry {
    const { clock, writerId, counters } = this.#core;
    const { value, context, meta, above } = content;
    const stamp = batch?.stamp ?? fixedStamp ?? clock.next(turn.wall, above);
    const seq = ++bucket.ownSeq;
    if (batch && seq > batch.range.last) batch.range.last = seq;
    const entry = sealEntry({ writerId, seq, stamp, key, value, context, meta, batch: batch?.range });
    turn.apply(bucket, entry, cell);
    if (!isInternalRecordKey(key)) counters.writes++;
    return entry;
  }

  /**
   * Recovers from the reuse of a writer id. After such a reuse, the same dots (write ids) identify one set of
   * writes on this peer and a different set on other peers. Each side has ignored the other side's writes as
   * duplicates.
   *
   * This method switches to a new writer id and reissues all writes made since the store was opened, so that
   * other peers accept them. It also removes the reused dots from the local version vector, so that this peer
   * fetches the original writes.
   * @param withEvidence the buckets in which the reuse was detected. The writes of all buckets are reissued.
   */
  replaceRetiredWriter(turn: Turn, withEvidence: ReadonlySet<BucketState>): void {
    const { writerId: former, writerRetiredReason } = this.#core;
    if (writerRetiredReason === undefined) return;
    const toReissue = [...this.#core.buckets.values()].map((bucket) => ({
      bucket,
      hasEvidence: withEvidence.has(bucket),
      writer: this.#getWriterState(turn, bucket),
      ...this.#listWritesSinceOpen(turn, bucket, former),
    }));
    this.#changeWriterId(turn, writerRetiredReason);
    this.#core.writerRetiredReason = undefined;
    for (const { bucket, hasEvidence, writer, entries, dots } of toReissue) {
      const fresh = splitIntoBatches(entries).flatMap((group) =>
        this.#reissue(turn, { bucket, hasEvidence }, group, writer),
      );
      // Add the whole range of sequence numbers to the version vector. This includes the unused numbers in
      // reissued batches, which belong to writes that have since been overwritten.
      if (bucket.ownSeq > 0) turn.cover(bucket, this.#core.writerId, [1, bucket.ownSeq]);
      this.#publisher.publish(turn, bucket, fresh);
      if (dots.length > 0) turn.uncover(bucket, former, dots);
    }
  }

  /**
   * Rewrites a single entry, or the surviving entries of an atomic batch, under the new writer id.
   *
   * A rewritten batch keeps its original size: each write that has been overwritten leaves one sequence
   * number unused. Other peers therefore see the batch as incomplete, and request it in a delta. The delta
   * delivers the overwriting writes before the batch.
   */
  #reissue(
    turn: Turn,
    { bucket, hasEvidence }: { readonly bucket: BucketState; readonly hasEvidence: boolean },
    entries: readonly Entry[],
    writer: WriterState,
  ): Entry[] {
    const { stamp: fixedStamp, batch: former } = entries[0] as Entry;
    const contents = entries.map((entry): WriteContent =>
      isInternalRecordKey(entry.key)
        ? { value: entry.value, meta: entry.meta }
        : bucket.policy.rewrite(entry, writer, turn.get(bucket, entry.key)),
    );
    // Under first-writer-wins, keep the original timestamp. With a later timestamp, the reissued write would
    // lose conflicts that the original write had already won.
    // A bucket without evidence keeps it too. Another bucket's evidence must not decide its conflicts.
    const keepsStamp = bucket.policy.superseder === 'older' || !hasEvidence;
    const stamp = keepsStamp ? fixedStamp : this.#core.clock.next(turn.wall, findGreatestAbove(contents));
    // The change of the writer id may have restarted the clock.
    this.#core.clock.observe(stamp);
    // An atomic batch keeps its length, and moves to the next free sequence numbers.
    const shift = former ? bucket.ownSeq + 1 - former.first : 0;
    const batch = former && { stamp, range: { first: former.first + shift, last: former.last + shift } };
    const fresh: Entry[] = [];
    for (const [i, entry] of entries.entries()) {
      turn.remove(bucket, entry);
      if (batch) skipToSeq(bucket, entry.seq + shift);
      const cell = turn.get(bucket, entry.key);
      fresh.push(this.#issue(turn, bucket, entry.key, cell, contents[i] as WriteContent, batch, stamp));
    }
    if (batch) skipToSeq(bucket, batch.range.last + 1);
    return fresh;
  }

  /**
   * Returns two results: the dots (write ids) that this peer has issued since the store was opened, and the
   * entries that are still stored under those dots, oldest first. A write whose timestamp is too far in the
   * future is omitted from both results, because it cannot be replaced yet.
   */
  #listWritesSinceOpen(
    turn: Turn,
    bucket: BucketState,
    writerId: WriterId,
  ): { entries: Entry[]; dots: Intervals } {
    const { view, clock } = this.#core;
    const first = bucket.ownSeqAtOpen + 1;
    const last = bucket.ownSeq;
    if (last < first) return { entries: [], dots: NO_INTERVALS };
    const rows = [...view.dots(bucket.name, writerId, first, last, 'rising')];
    const future = rows.filter(({ stamp }) => clock.isBeyondHorizon(stamp, turn.wall)).map(({ seq }) => seq);
    const entries = rows.filter(({ stamp }) => !clock.isBeyondHorizon(stamp, turn.wall));
    return { entries, dots: subtract([first, last], fromAscending(future)) };
  }

  #changeWriterId(turn: Turn, reason: string, level: 'warn' | 'info' = 'warn'): void {
    const former = this.#core.writerId;
    switchWriterId(this.#core, this.#core.random.id() as WriterId);
    if (this.#core.clock.ranAhead(turn.wall)) this.#core.clock.restart(turn.wall);
    turn.log(level, 'writer-id-changed', `switched to a new writer id: ${reason}`, {
      former,
      writerId: this.#core.writerId,
    });
  }
}

const plan = (key: string, { value, context, meta, above }: WriteContent): Planned => ({
  key,
  value,
  context,
  meta,
  above,
});

/**
 * Small patches can have large results, so an oversized batch must fail before all of them are built.
 * @returns the length of the results so far
 * @throws RumeurError `TOO_LARGE`
 */
function addPatchedLength(
  length: number,
  content: WriteContent | undefined,
  planned: readonly Planned[],
): number {
  const total = length + (content?.value?.length ?? 0);
  if (total > MAX_BATCH_BYTES) checkBatchSize(planned);
  return total;
}

/** Makes `seq` the sequence number of the bucket's next local write. */
function skipToSeq(bucket: BucketState, seq: number): void {
  bucket.ownSeq = seq - 1;
}

const toTextWrite = ({ bucket, ops }: LocalWrite): TextWrite => ({ bucket, ops: ops.map(toTextOp) });

const createEntryList = (): Entry[] => [];

/** Upper bounds for the length of an idempotency record: its fixed part, and the result of one op. */
const RECORD_BASE_LENGTH = 512;
const RECORD_LENGTH_PER_OP = 128;

/**
 * Returns a placeholder for an idempotency record, for use in checking the size of a batch. The placeholder
 * is at least as large as the real record of a write with `opCount` ops.
 */
const planRecord = (opCount: number): Planned =>
  plan('', { value: ' '.repeat(RECORD_BASE_LENGTH + RECORD_LENGTH_PER_OP * opCount) });

const hasKeyTwice = (ops: readonly LocalOp[]): boolean =>
  ops.length > 1 && new Set(ops.map(({ key }) => key)).size < ops.length;

const createFutureStampError = (key: string): RumeurError =>
  new RumeurError(
    'CLOCK_DRIFT',
    `cannot write '${key}' yet: a value or tombstone that it would replace may have a timestamp too far in the future`,
    {
      hint: 'the earlier write came from a peer whose clock was ahead; retry when its timestamp is no longer in the future',
    },
  );

/**
 * An atomic batch that is being written. All of its entries share one timestamp and one range of sequence
 * numbers.
 */
export interface OpenBatch {
  readonly stamp: Stamp;
  /**
   * The range of sequence numbers that the batch uses. Ops that change nothing use no sequence number, so
   * `last` is incremented only when an entry is written.
   */
  readonly range: { readonly first: number; last: number };
}

/**
 * Returns the lower bound for the timestamp of a batch. The timestamp must be greater than this bound. Each
 * write in the batch may specify its own lower bound in `above`, and the result is the greatest of these.
 */
function findGreatestAbove(writes: readonly { readonly above?: Stamp | undefined }[]): Stamp | undefined {
  let greatest: Stamp | undefined;
  for (const { above } of writes) {
    if (above === undefined) continue;
    if (greatest === undefined || above > greatest) greatest = above;
  }
  return greatest;
}

/** A write of a record repeats the fields of the entries that it replaces, so it inherits their causes. */
function findRecordCauses(op: LocalOp, cell: Cell, now: number): readonly Cause[] | undefined {
  const inherited = cell.map(({ meta }) => meta?.causes).filter((causes) => causes !== undefined);
  return inherited.length > 0 ? mergeCauses([op.causes, ...inherited], now) : op.causes;
}

/** A renewal or a patch inherits the causes of the visible values, and an increment those of this writer's total. */
function findCauses(
  op: LocalOp,
  visible: Cell,
  writerId: WriterId,
  now: number,
): readonly Cause[] | undefined {
  if ('touch' in op) return mergeCauses([op.causes, visible[0]?.meta?.causes], now);
  const repeatsStored = 'patch' in op || 'restatesFor' in op;
  if (repeatsStored) return mergeCauses([op.causes, ...visible.map(({ meta }) => meta?.causes)], now);
  if (!('increment' in op)) return op.causes;
  const total = visible.find((entry) => entry.writerId === writerId);
  const inherited = total?.meta?.causes;
  return inherited ? mergeCauses([op.causes, inherited], now) : op.causes;
}
