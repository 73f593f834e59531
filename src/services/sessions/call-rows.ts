/** Determines the recent writes on which the result of a call depends. The session adds them as rows. */
import type { OperationSpec, Reply } from '../../contract/operation.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { add, atMost, type Intervals, upTo } from '../../model/base/intervals.ts';
import { isRecent, limitIntervals, mergeRow, type SessionRow } from '../../model/base/session-token.ts';
import type { Cell } from '../../model/cell.ts';
import type { Cause } from '../../model/entry-metadata.ts';
import { stampMillis } from '../../model/timestamp.ts';
import { type Dot, dotFromText } from '../../model/vector/dot.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Engine } from '../../runtime/engine.ts';

export interface CompletedCall {
  readonly operation: OperationSpec;
  /** The parsed arguments. */
  readonly args: readonly unknown[];
  /** For each key of a write, the version that the call wrote, if any. */
  readonly written: readonly (Dot | undefined)[];
}

interface Versioned {
  readonly version?: string;
  readonly results?: readonly Versioned[];
}

/** Returns the versions in the reply of a write or a batch. */
export function listWrittenDots({ value }: Reply): (Dot | undefined)[] {
  const reply = value as Versioned;
  const results = reply.results ?? [reply];
  return results.map(({ version }) => (version === undefined ? undefined : dotFromText(version)));
}

/**
 * Prepares a row for a merge. The time of a cause comes from the token of another session, which may be forged.
 * It must not end a known row early.
 */
export function keepLaterTime(row: SessionRow, known: SessionRow | undefined, now: number): SessionRow {
  if (!known || known.time <= row.time || !isRecent(known.time, now)) return row;
  return { ...row, time: known.time };
}

interface TimedDot extends Dot {
  readonly time: number;
}

/** The newest recent version of each writer. Its row includes the earlier ones, so a long list needs few rows. */
class NewestVersions {
  readonly #now: number;
  readonly #byWriter = new Map<WriterId, TimedDot>();

  constructor(now: number) {
    this.#now = now;
  }

  add({ writerId, seq }: Dot, time: number): void {
    if (!isRecent(time, this.#now)) return;
    const known = this.#byWriter.get(writerId) ?? { seq, time };
    this.#byWriter.set(writerId, {
      writerId,
      seq: Math.max(seq, known.seq),
      time: Math.max(time, known.time),
    });
  }

  values(): Iterable<TimedDot> {
    return this.#byWriter.values();
  }
}

/** Collects the rows of one call in one stored bucket. It ignores the writes that are not recent. */
export class CallRows {
  readonly #engine: Engine;
  readonly #bucket: BucketState;
  readonly #shards: number | undefined;
  readonly #now: number;
  readonly #rows = new Map<WriterId, SessionRow>();

  constructor(engine: Engine, bucket: BucketState) {
    this.#engine = engine;
    this.#bucket = bucket;
    this.#shards = engine.placement.catalog.findOwner(bucket.name)?.shards;
    this.#now = engine.now();
  }

  list(): SessionRow[] {
    return [...this.#rows.values()];
  }

  /**
   * Adds the writes of a call that names keys, and the entries that it has read, including tombstones.
   * @param withCauses false for a plain client, which depends only on writes that this peer has
   */
  addKeys(
    { operation, args, written }: CompletedCall,
    readCell: (key: string) => Cell,
    withCauses: boolean,
  ): void {
    const [subject] = args;
    const items = (Array.isArray(subject) ? subject : [subject]) as (string | { readonly key: string })[];
    const writes = new NewestVersions(this.#now);
    const reads = new NewestVersions(this.#now);
    for (const [i, item] of items.entries()) {
      const own = written[i];
      if (own) writes.add(own, this.#now);
      // A blind write does not depend on the stored entries. An increment, for example, does.
      const isBlindWrite = own !== undefined && operation.resource !== 'content';
      if (isBlindWrite) continue;
      for (const entry of readCell(typeof item === 'string' ? item : item.key)) {
        // A later call may have replaced this call's entry. The session depends only on its own write.
        if (entry.writerId !== own?.writerId) reads.add(entry, stampMillis(entry.stamp));
        if (withCauses && entry.meta?.causes) this.addCauses(entry.meta.causes);
      }
    }
    for (const version of writes.values()) this.#addVersion(version, true);
    for (const version of reads.values()) this.#addVersion(version, false);
  }

  /**
   * Adds every write that this peer has of the recent writers. A call that covers a range or a set uses this,
   * because listing its entries and the tombstones between them would double its cost.
   * @param isWrite whether the writes of this peer count as those of the session
   */
  addBucket(isWrite: boolean): void {
    const ownId = this.#engine.inspector.writerId;
    for (const [writerId, seqs] of this.#bucket.vector.entries()) {
      this.#add(writerId, seqs, this.#findLastWriteTime(writerId), isWrite && writerId === ownId);
    }
  }

  /** Adds the log of a leader bucket, up to the position that the call has written or may have read. */
  addLog({ operation, written }: CompletedCall): void {
    const { position } = this.#engine.consensusState(this.#bucket.name);
    const isWrite = operation.access === 'write';
    for (const dot of [position, ...written]) {
      if (dot && dot.seq > 0) this.#add(dot.writerId, upTo(dot.seq), this.#now, isWrite);
    }
  }

  addCauses(causes: readonly Cause[]): void {
    for (const [writerId, lo, hi, time] of causes) this.#add(writerId, [lo, hi], time, false);
  }

  /** Includes the writer's earlier writes that this peer has, so that a row has one interval instead of many. */
  #addVersion({ writerId, seq, time }: TimedDot, isWrite: boolean): void {
    const earlier = atMost(this.#bucket.vector.get(writerId), seq);
    this.#add(writerId, add(earlier, seq, seq), time, isWrite);
  }

  #add(writerId: WriterId, allSeqs: Intervals, time: number, isWrite: boolean): void {
    if (!isRecent(time, this.#now)) return;
    const seqs = limitIntervals(allSeqs);
    const row = { bucket: this.#bucket.name, shards: this.#shards, writerId, seqs, time, isWrite };
    const known = this.#rows.get(writerId);
    this.#rows.set(writerId, mergeRow(known, keepLaterTime(row, known, this.#now)));
  }

  /** Returns 0 if all entries of the writer were replaced. The rows of other writers cover the replacements. */
  #findLastWriteTime(writerId: WriterId): number {
    const { name, policy } = this.#bucket;
    const { placement, state } = this.#engine;
    // The timestamps of a leader bucket are log indexes, so its writes count from the time when they are seen.
    if (policy.usesConsensus) return this.#now;
    // The store has failed or the copy has moved since the call, so any write may be recent.
    if (state.error || placement.getCopyState(name) !== 'serving') return this.#now;
    const stamps = state.view.getStampRange?.(name, writerId);
    return stamps ? stampMillis(stamps.newest) : 0;
  }
}
