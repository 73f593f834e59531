import { getOrCreate } from '../../model/base/collections.js';
import { type BucketName, isSystemBucket } from '../../model/base/ids.js';
import { LruMap } from '../../model/base/lru-map.js';
import { coversBucket, type SessionRow } from '../../model/base/session-token.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';
import type { QueryResult } from '../diagnostics/cluster-status-query.js';

const MAX_BARRIERS = 128;
/** A query that has not let a call through is repeated after this time, in milliseconds. */
const REPEAT_AFTER_MS = 2_000;

/** What the peers had when they answered a status query. */
interface ClusterWrites {
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  readonly answered: ReadonlySet<string>;
  readonly isComplete: boolean;
}

interface Barrier {
  writes?: ClusterWrites;
  /** `Infinity` while the query runs. */
  repeatAt: number;
}

/**
 * Finds the writes that a coarse row stands for. They were all made before the row was. So a status query
 * that starts after this peer has received the row returns a superset, provided that the row's writer answers.
 * No clock is involved. The result is cached under the row's id, so a token costs one query at each peer.
 */
export class CoarseBarriers {
  readonly #engine: Engine;
  readonly #queryPeers: () => Promise<QueryResult>;
  readonly #barriers = new LruMap<string, Barrier>(MAX_BARRIERS);
  readonly #summaries = new WeakMap<QueryResult, ClusterWrites>();

  constructor(engine: Engine, queryPeers: () => Promise<QueryResult>) {
    this.#engine = engine;
    this.#queryPeers = queryPeers;
  }

  /** Whether this peer has the row's writes in a bucket. Starts a query if that is not known. */
  isPassed(row: SessionRow, { name, vector }: BucketState): boolean {
    const id = row.seqs.join();
    const barrier = this.#barriers.get(id) ?? { repeatAt: 0 };
    this.#barriers.set(id, barrier);
    const vectors = this.#findVectors(row);
    if (vectors && (vectors.get(name)?.within(vector) ?? true)) return true;
    if (performance.now() >= barrier.repeatAt) void this.#query(barrier);
    // This peer has its own writes. It needs the query only to prune the row later.
    return row.writerId === this.#engine.inspector.writerId;
  }

  /** Whether every member has the row's writes. @param findStable returns the writes that they all have */
  isStable(row: SessionRow, findStable: (bucket: BucketName) => VersionVector): boolean {
    const vectors = this.#findVectors(row);
    if (!vectors) return false;
    return [...vectors].every(([name, dots]) => !coversBucket(row, name) || dots.within(findStable(name)));
  }

  #findVectors({ writerId, seqs }: SessionRow): ClusterWrites['vectors'] | undefined {
    const writes = this.#barriers.get(seqs.join())?.writes;
    if (!writes) return undefined;
    if (writes.isComplete) return writes.vectors;
    const writer = this.#engine.inspector.identifyWriter(writerId);
    return writer && writes.answered.has(writer.id) ? writes.vectors : undefined;
  }

  async #query(barrier: Barrier): Promise<void> {
    barrier.repeatAt = Infinity;
    // If the query fails, the waiting calls fail with `SESSION_BEHIND`.
    const result = await this.#queryPeers().catch(() => undefined);
    barrier.repeatAt = performance.now() + REPEAT_AFTER_MS;
    if (!result) return;
    barrier.writes = this.#summaries.get(result) ?? summarize(result);
    this.#summaries.set(result, barrier.writes);
  }
}

function summarize({ responses, silent }: QueryResult): ClusterWrites {
  const vectors = new Map<BucketName, VersionVector>();
  for (const [stored, vector] of responses.flatMap((response) => [...response.vectors])) {
    const name = stored as BucketName;
    if (!isSystemBucket(name)) getOrCreate(vectors, name, () => new VersionVector()).merge(vector);
  }
  return { vectors, answered: new Set(responses.map(({ id }) => id)), isComplete: silent.length === 0 };
}
