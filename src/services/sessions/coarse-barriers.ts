import QuickLRU from 'quick-lru';
import type { BucketName } from '../../model/base/ids.js';
import { highest } from '../../model/base/intervals.js';
import {
  coversBucket,
  formatRow,
  isPruned,
  listWitnesses,
  type SessionRow,
  toShortId,
} from '../../model/base/session-token.js';
import { parseStoredName } from '../../model/placement/stored-names.js';
import { stampMillis } from '../../model/timestamp.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { Engine } from '../../runtime/engine.js';
import type { QueryResult } from '../diagnostics/cluster-query.js';
import { type CoverageCheck, RowEvidence } from './row-evidence.js';

const MAX_BARRIERS = 512;
/** A query that has not confirmed a row is repeated after this time, in milliseconds. */
const REPEAT_AFTER_MS = 2_000;

interface Barrier {
  /** The copies that are known to have the row's writes. */
  readonly passed: WeakSet<BucketState>;
  /** The result of the last query: the writes of all peers, and whether they include those of the row. */
  found?: { readonly vectors: RowEvidence['vectors']; readonly covers: CoverageCheck };
  /** `Infinity` while the query runs. */
  repeatAt: number;
}

/**
 * Decides whether this peer has the writes of a coarse row. It accepts only evidence from the row's witnesses,
 * because a peer that is cut off or evicted may see no sign of that. The result is cached for each row.
 */
export class CoarseBarriers {
  readonly #engine: Engine;
  readonly #queryVectors: () => Promise<QueryResult>;
  readonly #wallClock: () => number;
  readonly #barriers = new QuickLRU<string, Barrier>({ maxSize: MAX_BARRIERS });
  readonly #evidence = new WeakMap<QueryResult, RowEvidence>();

  constructor(engine: Engine, queryVectors: () => Promise<QueryResult>, wallClock: () => number) {
    this.#engine = engine;
    this.#queryVectors = queryVectors;
    this.#wallClock = wallClock;
  }

  /** Whether this peer has the row's writes in a bucket. Starts a query if that is not known. */
  isPassed(row: SessionRow, bucket: BucketState): boolean {
    const barrier = this.#getBarrier(row);
    if (barrier.passed.has(bucket)) return true;
    if (this.#isWitness(row) || hasFoundWrites(barrier, bucket) || this.#hasAnnouncedWrites(row, bucket)) {
      barrier.passed.add(bucket);
      return true;
    }
    this.#queryIfDue(row, barrier);
    return false;
  }

  /** Whether `stable` includes the row's writes. Starts a query if those are not known. */
  isStable(row: SessionRow, stable: ReadonlyMap<string, VersionVector>): boolean {
    const barrier = this.#getBarrier(row);
    const { found } = barrier;
    const { catalog } = this.#engine.placement;
    // A bucket whose holders are all silent is in no response.
    const foundNames = found?.vectors.keys() ?? [];
    const known = new Set([...stable.keys(), ...foundNames] as BucketName[]);
    const names = [...known].filter(
      (name) => coversBucket(row, name) && !catalog.isDeleted(parseStoredName(name)),
    );
    // The witnesses must have answered even if this peer knows none of the row's buckets.
    const requiredNames = [row.bucket as BucketName, ...names];
    if (!found || !requiredNames.every(found.covers)) {
      this.#queryIfDue(row, barrier);
      return false;
    }
    return names.every((name) => {
      const writes = found.vectors.get(name);
      if (!writes) return true;
      return writes.within(stable.get(name) ?? new VersionVector());
    });
  }

  #getBarrier(row: SessionRow): Barrier {
    const key = formatRow(row, new Map());
    let barrier = this.#barriers.get(key);
    if (barrier === undefined) {
      barrier = { passed: new WeakSet(), repeatAt: 0 };
      this.#barriers.set(key, barrier);
    }
    return barrier;
  }

  /** Whether this peer can confirm the row alone. */
  #isWitness(row: SessionRow): boolean {
    const { peerId, inspector } = this.#engine;
    if (isPruned(row)) return listWitnesses(row).includes(toShortId(peerId));
    if (row.writerId === toShortId(inspector.writerId)) return inspector.hasOwnWrites();
    return row.writerId === toShortId(inspector.scanWitness);
  }

  /** Whether this peer has all writes that a witness announced after the pruning. That saves most queries. */
  #hasAnnouncedWrites(row: SessionRow, bucket: BucketState): boolean {
    if (!isPruned(row)) return false;
    const witnesses = new Set(listWitnesses(row));
    return this.#engine.inspector.listAnnouncements().some(({ peer, number, vectors, copies }) => {
      if (!witnesses.has(toShortId(peer))) return false;
      // An older announcement may lack writes that the row has replaced.
      const prunedAt = highest(row.seqs);
      if (stampMillis(number) < prunedAt) return false;
      // A copy that is moving may be incomplete.
      if (copies?.some(([name]) => name === bucket.name)) return false;
      return vectors.some(([name, announced]) => name === bucket.name && announced.within(bucket.vector));
    });
  }

  #queryIfDue(row: SessionRow, barrier: Barrier): void {
    if (performance.now() < barrier.repeatAt) return;
    barrier.repeatAt = Infinity;
    // If the query fails, the waiting calls fail with `SESSION_BEHIND`.
    void this.#query(row, barrier)
      .catch(() => undefined)
      .finally(() => {
        barrier.repeatAt = performance.now() + REPEAT_AFTER_MS;
      });
  }

  async #query(row: SessionRow, barrier: Barrier): Promise<void> {
    const askedAt = this.#wallClock();
    const result = await this.#queryVectors();
    let evidence = this.#evidence.get(result);
    if (evidence === undefined) {
      evidence = new RowEvidence(this.#engine, result);
      this.#evidence.set(result, evidence);
    }
    barrier.found = { vectors: evidence.vectors, covers: evidence.createCheck(row, askedAt) };
  }
}

function hasFoundWrites({ found }: Barrier, { name, vector }: BucketState): boolean {
  if (!found?.covers(name)) return false;
  const requiredWrites = found.vectors.get(name);
  // No responding peer has the bucket, so there is nothing to wait for.
  if (!requiredWrites) return true;
  return requiredWrites.within(vector);
}
