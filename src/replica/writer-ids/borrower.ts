import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { IdleWriter } from '../../protocol/messages.ts';
import { describeOwnWriter, switchWriterId } from '../core/own-writer-id.ts';
import { getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { buildsOnOwnWrites } from '../state/writer-history.ts';
import { findMissingDots } from '../sync/remote-vectors.ts';
import type { Lenders } from './lenders.ts';
import { hasLaterWrites, type WriterPool } from './writer-pool.ts';

/** How long a peer looks for a lender before it writes under a new writer id, in milliseconds. */
const SEARCH_TIMEOUT_MS = 2_000;
/** How long a write may wait in all, for a writer id and for the earlier writes of that id. */
export const CATCH_UP_TIMEOUT_MS = 5_000;

interface CatchUp {
  readonly lender: Link;
  readonly until: number;
  /** The writes of the lender that each bucket lacked when it was first checked. */
  readonly targets: Map<BucketName, VersionVector>;
}

/**
 * Replaces the unused writer id of this peer with a borrowed one, at most once.
 *
 * A peer borrows before its first write, so the crash of a peer that only reads loses no id. A peer that
 * writes to the system buckets by itself also tries when its first link opens.
 */
export class Borrower {
  readonly #core: ReplicaCore;
  readonly #pool: WriterPool;
  readonly #lenders: Lenders;
  #mayBorrow: boolean;
  #hasLinked = false;
  #deadline: number | undefined;
  #catchUp: CatchUp | undefined;

  constructor(core: ReplicaCore, pool: WriterPool, lenders: Lenders) {
    this.#core = core;
    this.#pool = pool;
    this.#lenders = lenders;
    const { options, members, self, writerHistory } = core;
    // A member record has room for one loan, which must precede all writes of the member.
    const isNew = !members.get(self.peer) && writerHistory.borrowedUpTo === undefined;
    this.#mayBorrow = isNew || !options.durable;
  }

  onLinked(): void {
    if (this.#hasLinked) return;
    this.#hasLinked = true;
    const { durable, temporary, trustStore } = this.#core.options;
    const writesTrustRecords = trustStore !== undefined && !temporary;
    if (!durable && !writesTrustRecords) return;
    if (this.#mayBorrow && this.#isUnused()) this.#core.awaitsWriterId = true;
  }

  /** True if this peer borrows no id, and continues none. */
  get neverDelaysWrites(): boolean {
    const { awaitsWriterId, writerHistory } = this.#core;
    return !this.#mayBorrow && !awaitsWriterId && !this.#catchUp && writerHistory.lastSeqs.size === 0;
  }

  #isUnused(): boolean {
    return describeOwnWriter(this.#core).lastSeqs.length === 0;
  }

  /** Before the first write, starts a search if the pool or a lender may have an id. No search follows it. */
  beforeWrite(now: number): void {
    if (!this.#mayBorrow) return;
    this.#mayBorrow = false;
    const mayFindId = this.#pool.readyCount > 0 || this.#lenders.mayLend(now);
    this.#core.awaitsWriterId = mayFindId && this.#isUnused();
  }

  /** Performs the next step of the search. Call it at the end of each turn. */
  advance(turn: Turn): void {
    if (!this.#core.awaitsWriterId) return;
    const pooled = this.#pool.take();
    if (pooled) {
      this.receive(turn, pooled, undefined);
      return;
    }
    this.#deadline ??= turn.now + SEARCH_TIMEOUT_MS;
    if (turn.now < this.#deadline && this.#lenders.mayLend(turn.now)) {
      this.#lenders.request(turn, 1);
      return;
    }
    this.#core.awaitsWriterId = false;
    this.#deadline = undefined;
  }

  /** Continues under the id if this peer can, and keeps it in the pool otherwise. */
  receive(turn: Turn, writer: IdleWriter, lender: Link | undefined): void {
    const core = this.#core;
    if (hasLaterWrites(core, writer)) return;
    const isWanted = core.awaitsWriterId && this.#isUnused();
    if (core.awaitsWriterId) this.stop();
    // A timestamp from the future must not advance the clock.
    if (!isWanted || core.clock.isBeyondHorizon(writer.stamp, turn.wall)) {
      this.#pool.add(turn, writer);
      return;
    }
    const { writerId, stamp, lastSeqs } = writer;
    // Timestamps must rise with the sequence numbers of a writer id.
    core.clock.observe(stamp);
    core.writerHistory.borrowedUpTo = stamp;
    switchWriterId(core, writerId, lastSeqs);
    this.#catchUp = lender && { lender, until: turn.now + CATCH_UP_TIMEOUT_MS, targets: new Map() };
    turn.log('info', 'writer-id-borrowed', 'continuing the writer id of a peer that has left', { writerId });
  }

  stop(): void {
    this.#mayBorrow = false;
    this.#core.awaitsWriterId = false;
  }

  /**
   * Whether the lender had writes that this peer should fetch before it writes to these buckets. An old disk
   * may have the total of the borrowed id, and lack the delete of that counter.
   */
  isBehindLender(writes: readonly { readonly bucket: BucketName }[], now: number): boolean {
    if (!this.#catchUp) return false;
    const { lender, until, targets } = this.#catchUp;
    if (now >= until || !this.#core.links.has(lender.id)) {
      this.#catchUp = undefined;
      return false;
    }
    return writes.some(({ bucket: name }) => {
      const bucket = getSharedBucket(this.#core, lender, name);
      if (!bucket || !buildsOnOwnWrites(bucket)) return false;
      if (!lender.completeVectors.has(name)) return true;
      const target = getOrCreate(targets, name, () => findMissingDots(lender, bucket));
      return !target.within(bucket.vector);
    });
  }

  nextWakeAt(now: number): number {
    if (!this.#core.awaitsWriterId) return Infinity;
    return this.#deadline ?? now;
  }
}
