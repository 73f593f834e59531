import { without } from '../../model/cell.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_EXACT_INTERVALS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { CellChange } from '../state/store-interface.ts';

/** A lagging neighbour sends its request after one round trip. */
const BASELINE_MS = 3_000;

interface Baseline {
  readonly link: Link;
  readonly bucket: BucketState;
  readonly vector: VersionVector;
  /** The versions in `vector` whose entries the store has removed since. */
  readonly removed: VersionVector;
  readonly vectorRollbacks: number;
  readonly until: number;
}

/**
 * Remembers the version vector of a bucket at the moment when a link began to share it. The broadcast carries all
 * later writes, but the neighbour's first request is a round trip old and does not show them. Its delta can leave
 * them out (rule "baseline" in docs/internals/replication.md).
 */
export class LinkBaselines {
  readonly #core: ReplicaCore;
  #baselines: Baseline[] = [];

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  get isEmpty(): boolean {
    return this.#baselines.length === 0;
  }

  add(turn: Turn, link: Link, bucket: BucketState): void {
    // An entry that one turn both adds and removes appears in no change.
    if (turn.hasWrittenTo(bucket.name)) return;
    this.#baselines.push({
      link,
      bucket,
      vector: bucket.vector.clone(),
      removed: new VersionVector(),
      vectorRollbacks: this.#core.counters.vectorRollbacks,
      until: turn.now + BASELINE_MS,
    });
  }

  /** Drops the baselines that are too old or too expensive. */
  expire(now: number): void {
    if (this.isEmpty) return;
    this.#baselines = this.#baselines.filter(
      ({ until, removed }) => now < until && removed.intervalCount() <= MAX_EXACT_INTERVALS,
    );
  }

  /** Call it with every change of the store. */
  recordRemoved(changes: ReadonlyMap<string, readonly CellChange[]>): void {
    for (const { bucket, vector, removed } of this.#baselines) {
      const entries = changes.get(bucket.name)?.flatMap(({ before, after }) => without(before, after)) ?? [];
      removed.merge(VersionVector.fromDots(entries.filter((entry) => vector.covers(entry))));
    }
  }

  /**
   * Removes a baseline. Returns its vector if the store still has every entry of it that the requester lacks.
   * @param covered the version vector of the requester
   */
  take(link: Link, bucket: BucketState, covered: VersionVector): VersionVector | undefined {
    const index = this.#baselines.findIndex((known) => known.link === link && known.bucket === bucket);
    if (index < 0) return undefined;
    const [{ vector, removed, vectorRollbacks }] = this.#baselines.splice(index, 1) as [Baseline];
    if (vectorRollbacks !== this.#core.counters.vectorRollbacks) return undefined;
    // The requester needs only later writes, which the broadcast has failed to deliver.
    if (vector.within(covered)) return undefined;
    return removed.within(covered) ? vector : undefined;
  }
}
