import { getOrCreate } from '../../model/base/collections.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import type { CopyQuery, CopyReport } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { actsAsMember, activeLinks, getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** How often a query is repeated while its caller still waits. */
const QUERY_INTERVAL_MS = 1_000;

/** What a neighbour has reported about its complete copy since the local copy last changed its state. */
export interface CopySource {
  readonly link: Link;
  readonly firstAskedAt: number;
  askedAt: number;
  latest: CopyReport | undefined;
  /** The writes that all reports contain. This set does not grow while the neighbour accepts more writes. */
  common: VersionVector | undefined;
}

/** A report that is sent when its flush completes. */
interface PendingReport {
  readonly mark: number;
  readonly vectorRollbacks: number;
  readonly report: CopyReport;
}

/**
 * Asks neighbours which writes their complete copies have on disk, and answers their queries. Unlike an
 * announcement, a report is known to be newer than the last state change of the copy that asked for it.
 */
export class CopyQueries {
  readonly #core: ReplicaCore;
  readonly #rounds = new WeakMap<
    BucketState,
    { readonly id: number; readonly sources: WeakMap<Link, CopySource> }
  >();
  #lastRound = 0;
  /** At most one report for each link and bucket. */
  readonly #pending = new Map<Link, Map<BucketState, PendingReport>>();

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Discards the reports about a bucket, including those that are still in transit. */
  reset(bucket: BucketState): void {
    this.#rounds.delete(bucket);
  }

  /** Sends the queries that are due, and lists the neighbours that have a complete copy. */
  poll(turn: Turn, bucket: BucketState): CopySource[] {
    let round = this.#rounds.get(bucket);
    if (!round) {
      this.#lastRound++;
      round = { id: this.#lastRound, sources: new WeakMap() };
      this.#rounds.set(bucket, round);
    }
    const { id, sources } = round;
    const links = activeLinks(this.#core).filter(({ shared }) => {
      const remoteState = shared.get(bucket.name);
      return remoteState !== undefined && remoteState !== 'joining';
    });
    return links.map((link) => {
      const source = sources.get(link) ?? createSource(link, turn.now);
      sources.set(link, source);
      if (turn.now >= source.askedAt + QUERY_INTERVAL_MS) {
        source.askedAt = turn.now;
        turn.send(link, { type: 'copyQuery', bucket: bucket.name, round: id });
      }
      return source;
    });
  }

  onReport(turn: Turn, link: Link, report: CopyReport): void {
    const bucket = getSharedBucket(this.#core, link, report.bucket);
    if (!bucket) return;
    const round = this.#rounds.get(bucket);
    // A report from an earlier round may be older than the last state change of the local copy.
    if (round?.id !== report.round) return;
    const source = round.sources.get(link);
    if (!source) return;
    source.latest = report;
    source.common = source.common?.intersect(report.vector) ?? report.vector;
    if (!source.common.within(bucket.vector) && !bucket.activeSync) turn.emit({ kind: 'behind', link });
  }

  onQuery(turn: Turn, link: Link, { bucket: name, round }: CopyQuery): void {
    const core = this.#core;
    const bucket = getSharedBucket(core, link, name);
    if (!bucket) return;
    // An incomplete copy must not report, because a copy that caught up with it would serve too early.
    if (bucket.copy === 'joining' || !core.isRecovered) return;
    // The neighbour repeats its query.
    if (!canPush(link)) return;
    const pending = getOrCreate(this.#pending, link, () => new Map<BucketState, PendingReport>());
    if (pending.has(bucket)) return;
    const isServing = this.#mayConfirmHandover(link, bucket);
    pending.set(bucket, {
      mark: turn.requestFlush(core),
      vectorRollbacks: core.counters.vectorRollbacks,
      report: { type: 'copyReport', bucket: name, round, isServing, vector: bucket.vector.clone() },
    });
  }

  /** Whether the neighbour may rely on the local copy, and drop its own. */
  #mayConfirmHandover(link: Link, bucket: BucketState): boolean {
    if (bucket.copy !== 'serving') return false;
    // No peer may drop its copy because of a peer that is temporary or is being decommissioned.
    if (!actsAsMember(this.#core)) return false;
    // A leader bucket may need the neighbour as a voter.
    if (bucket.mayRelease && link.hello) return bucket.mayRelease(link.hello.peer);
    return true;
  }

  onFlushed(turn: Turn, upTo: number): void {
    for (const [link, pending] of this.#pending) {
      for (const [bucket, { mark, vectorRollbacks, report }] of pending) {
        if (mark > upTo) continue;
        pending.delete(bucket);
        // After a rollback, the same versions may belong to writes that are not on disk yet.
        const isValid = vectorRollbacks === this.#core.counters.vectorRollbacks;
        if (isValid && getSharedBucket(this.#core, link, bucket.name) === bucket) turn.send(link, report);
      }
      if (pending.size === 0) this.#pending.delete(link);
    }
  }
}

const createSource = (link: Link, now: number): CopySource => ({
  link,
  firstAskedAt: now,
  askedAt: -Infinity,
  latest: undefined,
  common: undefined,
});
