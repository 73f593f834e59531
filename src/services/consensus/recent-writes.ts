import QuickLRU from 'quick-lru';
import type { BucketName } from '../../model/base/ids.ts';
import { highest } from '../../model/base/intervals.ts';
import type { SessionRow } from '../../model/base/session-token.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_BUCKETS } from '../../protocol/limits.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { Engine } from '../../runtime/engine.ts';

/** An older write has reached every holder that keeps up, also behind the slowest supported link. */
export const MAX_TRANSIT_MS = 10_000;

/** The part of `VisibleWrites` that a release uses. */
interface HolderWaits {
  awaitDots(bucket: BucketName, dots: VersionVector, scope: 'cluster'): Promise<void>;
}

/** The writes to gossip buckets that this peer has acknowledged, and that a far holder may still lack. */
export class RecentWrites {
  readonly #engine: Engine;
  readonly #visibleWrites: HolderWaits;
  /** The writes that every holder in sync has confirmed. */
  readonly #confirmed = new QuickLRU<BucketName, VersionVector>({ maxSize: MAX_BUCKETS });
  /** The writes that a decider has made for this peer, with all earlier ones of that decider. */
  readonly #decided = new QuickLRU<BucketName, VersionVector>({ maxSize: MAX_BUCKETS });
  /** When a holder last replied to a write that this peer had forwarded. */
  readonly #forwardedAt = new QuickLRU<BucketName, number>({ maxSize: MAX_BUCKETS });

  constructor(engine: Engine, visibleWrites: HolderWaits) {
    this.#engine = engine;
    this.#visibleWrites = visibleWrites;
  }

  recordDecided(bucket: BucketName, dots: VersionVector): void {
    const decided = this.#decided.get(bucket) ?? new VersionVector();
    dots.forEach((seqs, writerId) => decided.add(writerId, 1, highest(seqs)));
    this.#decided.set(bucket, decided);
  }

  recordForwarded(bucket: BucketName): void {
    this.#forwardedAt.set(bucket, performance.now());
  }

  /** Lists the stored buckets that may have such writes, whether this peer holds them or not. */
  listBuckets(): BucketName[] {
    const held = this.#engine.buckets().filter((bucket) => this.#hasUnconfirmed(bucket));
    const since = performance.now() - MAX_TRANSIT_MS;
    const forwarded = [...this.#forwardedAt].filter(([, at]) => at > since);
    return [...held.map(({ name }) => name), ...forwarded.map(([name]) => name)];
  }

  #hasUnconfirmed(bucket: BucketState): boolean {
    if (bucket.policy.usesConsensus || bucket.copy !== 'serving') return false;
    if (this.#decided.has(bucket.name)) return true;
    if (bucket.ownSeq === 0) return false;
    const lastWrite = { writerId: this.#engine.inspector.writerId, seq: bucket.ownSeq };
    return !this.#confirmed.get(bucket.name)?.covers(lastWrite);
  }

  /**
   * Waits until the holders of all zones can read these writes of a bucket that this peer serves.
   * @param sessionRows further writes, which a client has made at other peers
   */
  async confirm(name: BucketName, sessionRows: readonly SessionRow[]): Promise<void> {
    const { vector } = this.#engine.bucket(name);
    const { writerId } = this.#engine.inspector;
    const wanted = this.#decided.get(name)?.clone() ?? new VersionVector();
    wanted.addAll(writerId, vector.get(writerId));
    for (const row of sessionRows) wanted.addAll(row.writerId, row.seqs);
    const confirmed = this.#confirmed.get(name) ?? new VersionVector();
    // A client can name writes that do not exist, and a holder must not count as late for lacking them.
    const dots = wanted.intersect(vector).minus(confirmed);
    await this.#visibleWrites.awaitDots(name, dots, 'cluster');
    confirmed.merge(dots);
    this.#confirmed.set(name, confirmed);
    if (this.#decided.get(name)?.within(wanted)) this.#decided.delete(name);
  }
}
