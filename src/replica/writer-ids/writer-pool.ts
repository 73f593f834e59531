import { type BucketName, isSystemBucket, type WriterId } from '../../model/base/ids.ts';
import { highest, prefix } from '../../model/base/intervals.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_POOLED_WRITER_IDS } from '../../protocol/limits.ts';
import type { IdleWriter } from '../../protocol/messages.ts';
import { omitDeletedBuckets } from '../core/own-writer-id.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** The interval between checks for the missing writes of pooled ids. It doubles, because they may be lost. */
const FIRST_RECHECK_MS = 50;
const SLOWEST_RECHECK_MS = 10_000;

/** Whether the id has a write beyond its `lastSeqs`, which shows that another peer still uses it. */
export function hasLaterWrites(core: ReplicaCore, { writerId, lastSeqs }: IdleWriter): boolean {
  const seqs = new Map(lastSeqs);
  for (const { name, vector } of core.buckets.values()) {
    const lastSeq = seqs.get(name) ?? 0;
    if (highest(vector.get(writerId)) > lastSeq) return true;
  }
  return false;
}

/**
 * The writer ids that this peer holds and does not use.
 *
 * The pool is never stored. A crash therefore loses it, and no copy, backup or snapshot of the disk can lend
 * an id a second time.
 */
export class WriterPool {
  readonly #core: ReplicaCore;
  /** The ids that this peer may lend, oldest first. */
  #ready: IdleWriter[] = [];
  /** The ids whose writes have not all arrived, or whose clock is ahead. A borrower could not use them yet. */
  #waiting: IdleWriter[] = [];
  #recheckAt = 0;
  #recheckMs = FIRST_RECHECK_MS;
  /** Increases whenever the ids that this peer may lend change. */
  version = 0;

  constructor(core: ReplicaCore) {
    this.#core = core;
    core.tables.register('pooled_writer_ids', MAX_POOLED_WRITER_IDS, () => this.#listAll().length);
  }

  #listAll(): IdleWriter[] {
    return [...this.#waiting, ...this.#ready];
  }

  get readyCount(): number {
    return this.#ready.length;
  }

  isWaiting(writer: IdleWriter): boolean {
    return this.#waiting.includes(writer);
  }

  add(turn: Turn, writer: IdleWriter): void {
    const { writerId } = writer;
    const all = this.#listAll();
    // Only a snapshot of a running machine hands an id in twice.
    if (writerId === this.#core.writerId || all.some((held) => held.writerId === writerId)) return;
    // The id that has waited longest goes first, because its writes may be lost.
    if (all.length >= MAX_POOLED_WRITER_IDS) this.#discard((held) => held === all[0]);
    this.#classify(turn, writer);
    if (!this.isWaiting(writer)) return;
    this.#recheckAt = turn.now;
    this.#recheckMs = FIRST_RECHECK_MS;
  }

  #discard(matches: (writer: IdleWriter) => boolean): void {
    this.#ready = this.#ready.filter((writer) => !matches(writer));
    this.#waiting = this.#waiting.filter((writer) => !matches(writer));
    this.version++;
  }

  /** Removes an id for a borrower. It takes the newest, so that few ids have totals in each counter. */
  take(): IdleWriter | undefined {
    const writer = this.#ready.at(-1);
    if (!writer) return undefined;
    this.#discard((held) => held === writer);
    return hasLaterWrites(this.#core, writer) ? this.take() : writer;
  }

  takeAll(): IdleWriter[] {
    const all = this.#listAll();
    this.#discard(() => true);
    return all;
  }

  /** Whether an id waits for its writes. */
  get isBusy(): boolean {
    return this.#waiting.length > 0;
  }

  recheck(turn: Turn): void {
    if (this.#waiting.length === 0 || turn.now < this.#recheckAt) return;
    this.#recheckAt = turn.now + this.#recheckMs;
    this.#recheckMs = Math.min(2 * this.#recheckMs, SLOWEST_RECHECK_MS);
    for (const writer of this.#waiting.splice(0)) this.#classify(turn, writer);
  }

  #classify(turn: Turn, writer: IdleWriter): void {
    const isAhead = this.#core.clock.isBeyondHorizon(writer.stamp, turn.wall);
    if (isAhead || !this.#hasAllWrites(writer)) {
      this.#waiting.push(writer);
      return;
    }
    this.#ready.push(writer);
    this.version++;
  }

  /** Lists the ids whose writes have all arrived. */
  listComplete(): WriterId[] {
    const complete = this.#listAll().filter((writer) => this.#hasAllWrites(writer));
    return complete.map(({ writerId }) => writerId);
  }

  #hasAllWrites({ writerId, lastSeqs }: IdleWriter): boolean {
    return omitDeletedBuckets(this.#core, lastSeqs).every(([name, lastSeq]) => {
      // No write builds on these, and some of them are not replicated.
      if (isSystemBucket(name)) return true;
      return this.#listVectors(name).some((vector) => prefix(vector.get(writerId)) >= lastSeq);
    });
  }

  /** Returns the local version vector if this peer serves the bucket, and those of its holders otherwise. */
  #listVectors(name: BucketName): VersionVector[] {
    const { buckets, members } = this.#core;
    const bucket = buckets.get(name);
    if (bucket?.copy === 'serving') return [bucket.vector];
    const announced = members.listActive().flatMap(({ vectors }) => vectors);
    return announced.filter(([held]) => held === name).map(([, vector]) => vector);
  }
}
