import { TokenBucket, type Rate } from '../../model/base/token-bucket.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { BucketName } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link-state.js';
import { MalformedMessage } from '../../protocol/codec/fields.js';
import type { Vectors } from '../../protocol/messages.js';
import type { BucketState } from '../core/bucket-state.js';
import { MAX_REMOTE_INTERVALS } from '../sync/remote-vectors.js';

/**
 * The per-link rate limit on version vector rows compared. It is needed because even a tiny request triggers
 * a walk over both vectors. With 1,000 writer ids, the rate allows 60 comparisons per second. With the
 * maximum number of writer ids, it allows one comparison per second, which uses 6% of a CPU core.
 */
const COMPARISON_RATE: Rate = { burst: 2 ** 21, perMs: 128 };

/** The last vectors sent and received on one link. */
interface LinkVectors {
  readonly sent: Map<BucketName, VersionVector>;
  readonly received: Map<BucketName, VersionVector>;
  readonly budget: TokenBucket;
}

/**
 * Exchanges version vectors incrementally. A link carries each vector in full once, and afterwards only the
 * changed rows, which are usually few. The receiver can always rebuild the full vector, because an open link
 * never loses a message.
 */
export class VectorExchange {
  readonly #links = new WeakMap<Link, LinkVectors>();

  #getState(link: Link): LinkVectors {
    return getOrCreate(this.#links, link, () => ({
      sent: new Map(),
      received: new Map(),
      budget: new TokenBucket(0, COMPARISON_RATE),
    }));
  }

  /**
   * Charges the cost of comparing the given number of version vector rows to the link's rate limit. Returns
   * whether the comparison is allowed.
   */
  chargeComparison(link: Link, now: number, rows: number): boolean {
    const { budget } = this.#getState(link);
    if (budget.readyAt(now) > now) return false;
    budget.spend(now, rows);
    return true;
  }

  buildMessage(link: Link, buckets: readonly BucketState[], reply: boolean): Vectors {
    const { sent } = this.#getState(link);
    const changes = buckets.map(({ name, vector }) => {
      const previous = sent.get(name);
      return previous && vector.changedSince(previous);
    });
    // The incremental format cannot express the removal of a row from a version vector, so send the full
    // vectors in that case. A row can be removed when a writer id was reused.
    const isWhole = changes.includes(undefined);
    for (const { name, vector } of buckets) sent.set(name, vector.clone());
    const rows = buckets.map(
      ({ name, vector }, i) => [name, (isWhole ? undefined : changes[i]) ?? vector] as const,
    );
    return { type: 'vectors', reply, buckets: rows, ...(isWhole ? {} : { changes: true }) };
  }

  /**
   * Applies a `vectors` message. The cost depends only on the size of the message.
   * @param isShared returns whether the link replicates a bucket. Other buckets are ignored, because a peer
   *   could invent any number of bucket names.
   * @returns the names of the shared buckets in the message
   * @throws MalformedMessage if changed rows arrive before the full vector, or if a vector has too many
   *   intervals
   */
  receive(link: Link, { buckets, changes }: Vectors, isShared: (name: BucketName) => boolean): BucketName[] {
    const { received } = this.#getState(link);
    const shared = buckets.filter(([name]) => isShared(name));
    for (const [name, rows] of shared) {
      const previous = changes ? received.get(name) : rows;
      if (!previous) throw new MalformedMessage('vector changes without a base vector');
      if (previous !== rows) previous.replaceRows(rows);
      if (previous.intervalCount() > MAX_REMOTE_INTERVALS) {
        throw new MalformedMessage('version vector has too many intervals');
      }
      received.set(name, previous);
    }
    return shared.map(([name]) => name);
  }

  /** Discards the vectors of a bucket. Both ends do so when the link stops sharing the bucket. */
  forget(link: Link, bucket: BucketName): void {
    const { sent, received } = this.#getState(link);
    sent.delete(bucket);
    received.delete(bucket);
  }

  /** Returns a copy of the last vector that the remote peer sent for a bucket. */
  getReceived(link: Link, bucket: BucketName): VersionVector {
    return this.#links.get(link)?.received.get(bucket)?.clone() ?? new VersionVector();
  }
}
