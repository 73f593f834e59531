import { encodeMessage } from '../../protocol/codec.ts';
import { getProgressAt, type Link } from '../../protocol/link-state.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type {
  AnswerMessage,
  CompareMessage,
  DifferMessage,
  ListingMessage,
  RepairStart,
} from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { checkVectorGrowth, findOverWriterLimit } from '../state/vector-limits.ts';
import { getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import {
  createRepairStats,
  type RepairMode,
  type RepairOutcome,
  type RepairReport,
} from '../core/repair-result.ts';
import type { Turn } from '../core/turn.ts';
import { adoptWatermark } from '../sync/outdated-neighbours.ts';
import { PurgeRecord } from '../sync/purge-record.ts';
import { MAX_PASSES, ROUND_TRIP_COST_BYTES, STALL_MS, VERIFY_TIMEOUT_MS } from './limits.ts';
import { recordDifferences } from './record-differences.ts';
import { hasStarted, type RepairSession } from './repair-session.ts';
import { applyAnswer } from './apply-answer.ts';
import { type RepairQuery, HashTreeWalk } from './hash-tree-walk.ts';

/**
 * Compares a bucket with another peer and repairs the local copy (rule "purge first" in
 * docs/internals/replication.md).
 *
 * If the remote peer's version vector includes an entry that the remote peer no longer stores, the entry must
 * have been superseded. This peer therefore removes the entry too. The remote peer repairs its own copy in a
 * separate session.
 *
 * A session can be interrupted safely. Each response can be applied on its own, and only a finished session
 * lets this peer cover the collected tombstones.
 */
export class RepairInitiator {
  readonly #core: ReplicaCore;
  readonly #repairs = new Map<BucketState, RepairSession>();
  #lastRequest: number;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.#lastRequest = core.random.uint32();
  }

  /**
   * Starts a session, unless the bucket is busy. A `purge` or `repair` session interrupts a running `verify`
   * session.
   * @param listsTtlValues whether to also list all values with a TTL, which the block hashes leave out
   * @returns whether the session was started
   */
  start(
    turn: Turn,
    link: Link,
    bucket: BucketState,
    mode: RepairMode,
    listsTtlValues = mode === 'purge',
  ): boolean {
    const isUsable = !link.closing && getSharedBucket(this.#core, link, bucket.name) === bucket;
    const current = this.#repairs.get(bucket);
    if (!isUsable) return false;
    // A `verify` changes nothing, so it may run beside a delta. It is never the bucket's `activeSync`.
    if (mode === 'verify' && current) return false;
    if (mode !== 'verify' && bucket.activeSync) return false;
    if (current) this.#end(turn, current, 'interrupted');
    this.#startPass({ link, bucket, mode, listsTtlValues, startedAt: turn.now, stats: createRepairStats() });
    this.#core.counters.reconciliations++;
    return true;
  }

  /** Starts a new pass over the whole bucket. */
  #startPass(
    params: Pick<RepairSession, 'link' | 'bucket' | 'mode' | 'listsTtlValues' | 'startedAt' | 'stats'>,
    firstStart?: RepairStart,
  ): void {
    const { link, bucket, mode, listsTtlValues, startedAt, stats } = params;
    stats.passes++;
    const repair: RepairSession = {
      link,
      bucket,
      mode,
      listsTtlValues,
      startedAt,
      stats,
      request: ++this.#lastRequest,
      n: 0,
      walk: new HashTreeWalk(this.#core.view, bucket, mode === 'verify'),
      localVector: bucket.vector.clone(),
      start: undefined,
      firstStart,
      isDeferred: false,
      hasDuplicateDots: false,
      pending: undefined,
      get receivedBytes() {
        return stats.bytes + stats.roundTrips * ROUND_TRIP_COST_BYTES;
      },
      mustYield: false,
    };
    this.#repairs.set(bucket, repair);
    if (mode !== 'verify') bucket.activeSync = repair;
  }

  /**
   * Ends the sessions that have timed out, and sends the next queries. Queries are postponed if the replica
   * has written anything while handling the current `ReplicaInput`, because those writes are not visible in
   * the store yet.
   */
  wake(turn: Turn): void {
    for (const repair of this.#repairs.values()) {
      const { pending, link, mustYield } = repair;
      if (link.closing) this.#end(turn, repair, 'linkDown');
      else if (mustYield || turn.now >= getDeadline(repair)) this.#end(turn, repair, 'overdue');
      else if (pending && turn.now >= getStallAt(link, pending.at)) this.#end(turn, repair, 'stalled');
      else if (!pending && !turn.hasWritten) this.#sendNextQuery(turn, repair);
    }
  }

  #sendNextQuery(turn: Turn, repair: RepairSession): void {
    const { walk, listsTtlValues, start } = repair;
    let next = walk.next();
    if (!next && listsTtlValues && start) next = walk.nextExpiring(start.vector);
    if (next) this.#sendQuery(turn, repair, next);
    // Send one query even for an empty bucket, to get the remote peer's version vector and GC watermark.
    else if (repair.n === 0) this.#sendQuery(turn, repair, { kind: 'compare', blocks: [] });
    else this.#finish(turn, repair);
  }

  #sendQuery(turn: Turn, repair: RepairSession, query: RepairQuery): void {
    const { link, bucket, stats } = repair;
    const header = { request: repair.request, n: repair.n, bucket: bucket.name };
    repair.n++;
    const message: CompareMessage | ListingMessage =
      query.kind === 'compare'
        ? { type: 'compare', ...header, blocks: query.blocks }
        : { type: 'listing', ...header, items: query.items };
    const bytes = encodeMessage(message);
    turn.sendBytes(link, bytes);
    stats.bytes += bytes.length;
    if (query.kind === 'listing') stats.listed += query.items.length;
    repair.pending = { query, at: turn.now };
  }

  #finish(turn: Turn, repair: RepairSession): void {
    const { mode, bucket, stats } = repair;
    if (mode !== 'purge') {
      this.#end(turn, repair, 'done');
    } else if (hasConcurrentWrites(repair)) {
      if (stats.passes >= MAX_PASSES) this.#end(turn, repair, 'concurrentWrites');
      else this.#startPass(repair, repair.start);
    } else if (!repair.start || repair.isDeferred) {
      this.#end(turn, repair, 'deferred');
    } else {
      adoptWatermark(turn, bucket, repair.start);
      bucket.lastPurge = new PurgeRecord(bucket, repair.link, repair.start);
      this.#end(turn, repair, 'done');
    }
  }

  /**
   * Handles the response to a comparison of block hashes.
   * @param size the size of the message in bytes
   */
  onDiffer(link: Link, message: DifferMessage, size: number): void {
    const repair = this.#find(link, message.request);
    if (!repair) return;
    const query = takeQuery(repair, message, size);
    const { n, start } = message;
    // The first response of a pass carries `start`, and no other does.
    const hasValidStart = n === 0 ? start !== null : start === null;
    if (query.kind !== 'compare' || !hasValidStart) {
      throw new MalformedMessage('repair response does not match the query');
    }
    if (start) {
      // Every pass validates its `start`, but the session keeps the one from its first pass.
      const accepted = acceptStart(repair, start);
      repair.start = repair.firstStart ?? accepted;
    }
    const blocks = message.blocks.map((index) => {
      const block = query.blocks[index];
      if (!block) throw new MalformedMessage('repair response names a block that was not queried');
      return block;
    });
    repair.stats.blocks += blocks.filter(({ level }) => level === 0).length;
    repair.walk.descend(blocks);
  }

  onAnswer(turn: Turn, link: Link, message: AnswerMessage, size: number): void {
    const repair = this.#find(link, message.request);
    if (!repair) return;
    const query = takeQuery(repair, message, size);
    if (query.kind !== 'listing' || !hasStarted(repair)) {
      throw new MalformedMessage('repair response does not match the query');
    }
    const answered =
      repair.mode === 'verify'
        ? recordDifferences(turn, repair, query.items, message)
        : applyAnswer(this.#core, turn, repair, query.items, message);
    repair.walk.listAgain(query, answered);
  }

  onCancel(turn: Turn, link: Link, request: number, reason: string): void {
    const repair = this.#find(link, request);
    if (repair) this.#end(turn, repair, 'cancelled', reason);
  }

  onUnshared(turn: Turn, link: Link, bucket: BucketState): void {
    const repair = this.#repairs.get(bucket);
    if (repair?.link === link) this.#end(turn, repair, 'cancelled', 'the bucket was deleted or has moved');
  }

  #find(link: Link, request: number): RepairSession | undefined {
    for (const repair of this.#repairs.values()) {
      if (repair.link === link && repair.request === request) return repair;
    }
    return undefined;
  }

  #end(turn: Turn, repair: RepairSession, outcome: RepairOutcome, reason?: string): void {
    const { bucket, link, mode, stats, startedAt } = repair;
    this.#repairs.delete(bucket);
    if (bucket.activeSync === repair) bucket.activeSync = undefined;
    this.#core.counters.repairRemoved += stats.dropped;
    this.#core.counters.repaired += stats.repaired;
    const report = { mode, outcome, reason, ...stats, ms: turn.now - startedAt, lag: measureLag(repair) };
    turn.emit({ kind: 'repairEnded', link, bucket, report });
  }

  get isBusy(): boolean {
    return this.#repairs.size > 0;
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const repair of this.#repairs.values()) {
      const { pending, link, mustYield } = repair;
      if (!pending || link.closing || mustYield) return now;
      next = Math.min(next, getStallAt(link, pending.at), getDeadline(repair));
    }
    return next;
  }
}

/** Only `verify` sessions have a deadline, because no caller waits for the other kinds of session. */
const getDeadline = ({ mode, startedAt }: RepairSession): number =>
  mode === 'verify' ? startedAt + VERIFY_TIMEOUT_MS : Infinity;

/**
 * Validates the version vector and GC watermark that the remote peer sends at the start of a repair pass. The
 * whole watermark is accepted, except for writer ids that would take the bucket over its limit on the number
 * of writer ids.
 *
 * Both the vector and the watermark are sets of dots (write ids). If the remote peer has itself been repaired
 * recently, its watermark may contain dots that its vector lacks. Those dots are accepted too. Otherwise the
 * local peer would never catch up with that watermark.
 */
function acceptStart(
  { link, bucket }: RepairSession,
  { vector, gcWatermark, consistentFrom }: RepairStart,
): RepairStart {
  checkVectorGrowth(bucket.gcWatermark, gcWatermark);
  link.vectors.set(bucket.name, vector.clone());
  return {
    vector,
    consistentFrom,
    gcWatermark: gcWatermark.minus(findOverWriterLimit(bucket.gcWatermark, gcWatermark)),
  };
}

/**
 * Returns whether the local peer received a concurrent write during the repair pass. A write counts as
 * concurrent if the remote peer already had it when the pass started, but it arrived by some route other than
 * this repair. The pass may not have checked such a write.
 */
function hasConcurrentWrites({ bucket, localVector, start }: RepairSession): boolean {
  if (!start) return true;
  const arrivedMeanwhile = bucket.vector.minus(localVector);
  return arrivedMeanwhile.intersect(start.vector).size > 0;
}

/**
 * Measures the lag in both directions. For each of the two peers, it counts the writes that were missing at
 * the start of the session and are still missing.
 */
function measureLag({ bucket, link, localVector, start }: RepairSession): RepairReport['lag'] {
  if (!start) return undefined;
  const sent = link.vectors.get(bucket.name);
  let ahead = localVector.minus(start.vector);
  if (sent) ahead = ahead.minus(sent);
  const behind = start.vector.minus(bucket.vector);
  return { behind: behind.count(), ahead: ahead.count() };
}

/** Returns the pending query that this response answers, and clears it from the session. */
function takeQuery(repair: RepairSession, message: DifferMessage | AnswerMessage, size: number): RepairQuery {
  const { pending, stats } = repair;
  if (!pending || message.n !== repair.n - 1) {
    throw new MalformedMessage('repair response without a matching query');
  }
  repair.pending = undefined;
  stats.roundTrips++;
  stats.bytes += size;
  return pending.query;
}

const getStallAt = (link: Link, askedAt: number): number => getProgressAt(link, askedAt) + STALL_MS;
