import type { RumeurError } from '../../model/base/errors.ts';
import { highest } from '../../model/base/intervals.ts';
import { activeLinks } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { MAX_PENDING_REQUESTS } from './limits.ts';
import type { GroupContext } from './group-context.ts';
import { createCatchingUpError } from '../../model/placement/not-serving-error.ts';

/** How long to wait before fetching missing writes. They are usually already on their way. */
const FETCH_DELAY_MS = 100;

/**
 * Delays local reads until the store is consistent and has reached the leader's read index (rules "gap-free
 * reads" and "read barrier" in docs/internals/consensus.md).
 */
export class ReadBarrier {
  dueAt = Infinity;
  readonly #context: GroupContext;
  #waiting: { readonly request: number; readonly upTo: number; readonly until: number }[] = [];
  /** The commit index in the leader's latest response to this peer. */
  #readIndex = 0;
  #fetchAt = Infinity;

  constructor(context: GroupContext) {
    this.#context = context;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  get readIndex(): number {
    return this.#readIndex;
  }

  raiseReadIndex(upTo: number): void {
    this.#readIndex = Math.max(this.#readIndex, upTo);
  }

  /** Whether a read can proceed now without waiting. */
  get isReady(): boolean {
    const { log } = this.#context;
    return log.commitIndex >= this.#readIndex && log.isConsistent;
  }

  wait(turn: Turn, request: number, withinMs: number): void {
    if (this.#waiting.length >= MAX_PENDING_REQUESTS) {
      turn.reply(request, createCatchingUpError(this.#context.log.bucket.name));
      return;
    }
    this.#waiting.push({ request, upTo: this.#readIndex, until: turn.now + withinMs });
  }

  /**
   * Runs at the end of each `Replica.handle` call. Unblocks the reads that can proceed, and fetches missing
   * writes.
   */
  advance(turn: Turn): void {
    const { core, log } = this.#context;
    if (this.#waiting.length > 0 && !turn.hasWritten) this.#releaseReads(turn);
    const hasGap = log.commitIndex !== highest(log.covered);
    if (this.#waiting.length === 0 && !hasGap) {
      this.dueAt = Infinity;
      this.#fetchAt = Infinity;
      return;
    }
    // Fetch the missing writes from a neighbour. A write that has already been overwritten is never sent in a
    // push message, so without this fetch the read could wait until the next anti-entropy round.
    const isLate = turn.now >= this.#fetchAt;
    if (isLate && !log.bucket.activeSync) {
      const link = core.random.pick(activeLinks(core));
      if (link) turn.emit({ kind: 'behind', link });
    }
    const isUnscheduled = this.#fetchAt === Infinity;
    if (isLate || isUnscheduled) this.#fetchAt = turn.now + FETCH_DELAY_MS;
    // The writes of this turn may release reads, but only the next turn finds them in the store.
    const mustCheckAgain = turn.hasWritten && this.#waiting.length > 0;
    this.dueAt = mustCheckAgain ? turn.now : this.#fetchAt;
  }

  failAll(turn: Turn, error: RumeurError): void {
    for (const { request } of this.#waiting.splice(0)) turn.reply(request, error);
  }

  #releaseReads(turn: Turn): void {
    const { commitIndex, isConsistent } = this.#context.log;
    const reads = this.#waiting;
    this.#waiting = [];
    const { name } = this.#context.log.bucket;
    for (const read of reads) {
      if (isConsistent && commitIndex >= read.upTo) turn.reply(read.request, { kind: 'done' });
      else if (turn.now >= read.until) turn.reply(read.request, createCatchingUpError(name));
      else this.#waiting.push(read);
    }
  }
}
