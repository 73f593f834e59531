import { getOrCreate } from '../../model/base/collections.js';
import { type BucketName, isSystemBucket } from '../../model/base/ids.js';
import {
  ALL_BUCKETS,
  createCoarseRow,
  PRUNED_MARK,
  type SessionRow,
  toShortId,
} from '../../model/base/session-token.js';
import { stampMillis } from '../../model/timestamp.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { isEvicted, type MemberRecord } from '../../protocol/member-records.js';
import type { Engine } from '../../runtime/engine.js';
import type { QueryResult } from '../diagnostics/cluster-query.js';

/** How long a view is reused, in milliseconds. */
const REFRESH_MS = 1_000;
/** The minimum time between two status queries in a cluster without members, in milliseconds. */
const QUERY_INTERVAL_MS = 5_000;
/** This many short ids take a quarter of a token. */
const MAX_PRUNED_WITNESSES = 100;

/** The writes that a peer has reported in an announcement or a status response. */
interface WriteReport {
  readonly peer: string;
  readonly writerIds: readonly string[];
  /** An upper bound on the peer's clock at the time of the report, in milliseconds since 1970. */
  readonly at: number;
  readonly vectors: readonly (readonly [bucket: string, writes: VersionVector])[];
}

export interface StableView {
  /** The pruned row that may replace these writes in a token. */
  readonly row: SessionRow;
  /** Each witness of the row has reported these writes, in every bucket of which it has a copy. */
  readonly vectors: ReadonlyMap<string, VersionVector>;
  /** The writer ids of the peers that have reported. Any other writer may be gone for good. */
  readonly writerIds: ReadonlySet<string>;
}

/** Finds the writes that a token may omit, and the peers that are known to have them. */
export class StableWrites {
  readonly #engine: Engine;
  readonly #queryVectors: () => Promise<QueryResult>;
  readonly #wallClock: () => number;
  #view: StableView | undefined;
  #refreshAt = 0;

  constructor(engine: Engine, queryVectors: () => Promise<QueryResult>, wallClock: () => number) {
    this.#engine = engine;
    this.#queryVectors = queryVectors;
    this.#wallClock = wallClock;
  }

  /** An outdated view is still safe, because it states only what its witnesses have reported. */
  get view(): StableView | undefined {
    if (performance.now() < this.#refreshAt) return this.#view;
    const members = this.#engine.inspector.listAnnouncements().filter((record) => !isEvicted(record));
    if (members.length > 0) {
      this.#refreshAt = performance.now() + REFRESH_MS;
      this.#update(members.map((record) => this.#toReport(record)));
    } else {
      this.#refreshAt = performance.now() + QUERY_INTERVAL_MS;
      // A failed query only postpones pruning.
      this.#query().catch(() => undefined);
    }
    return this.#view;
  }

  #toReport({ peer, writerIds, number, vectors }: MemberRecord): WriteReport {
    return { peer, writerIds, at: stampMillis(number), vectors };
  }

  /** In-memory peers announce nothing, and the vector of a link includes writes that are still in transit. */
  async #query(): Promise<void> {
    const { responses } = await this.#queryVectors();
    const now = this.#wallClock();
    this.#update(
      responses.map(({ id, writerId, clockOffsetMs, vectors }) => ({
        peer: id,
        writerIds: writerId === undefined ? [] : [writerId],
        at: now + clockOffsetMs,
        vectors: [...vectors],
      })),
    );
  }

  #update(reports: readonly WriteReport[]): void {
    const vectors = new Map<string, VersionVector>();
    const behind = new Set<string>();
    for (const [name, copies] of groupByBucket(reports)) {
      const stable = this.#findStable(name, copies);
      vectors.set(name, stable);
      // An assigned peer may already serve a copy that it has not announced yet.
      const holders = new Set([...copies.keys(), ...this.#engine.placement.listAssigned(name)]);
      for (const peer of holders) {
        const reported = copies.get(peer) ?? new VersionVector();
        if (!stable.within(reported)) behind.add(peer);
      }
    }
    const upToDate = reports.filter(({ peer }) => !behind.has(peer));
    if (upToDate.length === 0) return;
    upToDate.sort((a, b) => (a.peer < b.peer ? -1 : 1));
    const witnesses = upToDate.slice(0, MAX_PRUNED_WITNESSES);
    const ids = witnesses.map(({ peer }) => toShortId(peer));
    // The time covers every report, because the holders of a shard may not be among the witnesses.
    const reportTimes = reports.map(({ at }) => at);
    const latestReportAt = Math.ceil(Math.max(...reportTimes));
    const writerIds = new Set(reports.flatMap((report) => report.writerIds));
    this.#view = {
      // The interval of a pruned row holds a time instead of sequence numbers.
      row: createCoarseRow(ALL_BUCKETS, [PRUNED_MARK, ...ids], [1, latestReportAt]),
      vectors,
      writerIds,
    };
  }

  #findStable(name: BucketName, copies: ReadonlyMap<string, VersionVector>): VersionVector {
    const reported = [...copies.values()];
    const stable = reported.reduce((common, vector) => common.intersect(vector)).clone();
    const isLocal = this.#engine.placement.getCopyState(name) === 'serving';
    const collected = isLocal ? this.#engine.bucket(name).gcWatermark : undefined;
    // Tokens must stay short while a new member catches up. That member is no witness until then.
    for (const earlier of [this.#view?.vectors.get(name), collected]) {
      if (earlier && reported.some((vector) => earlier.within(vector))) stable.merge(earlier);
    }
    return stable;
  }
}

/** Returns the vector of each peer, for each user bucket. */
function groupByBucket(reports: readonly WriteReport[]): Map<BucketName, Map<string, VersionVector>> {
  const buckets = new Map<BucketName, Map<string, VersionVector>>();
  for (const { peer, vectors } of reports) {
    for (const [name, vector] of vectors) {
      if (isSystemBucket(name)) continue;
      getOrCreate(buckets, name as BucketName, () => new Map<string, VersionVector>()).set(peer, vector);
    }
  }
  return buckets;
}
