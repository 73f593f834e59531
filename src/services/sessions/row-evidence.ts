/** Derives the writes of a coarse row from a status query. See "Coarse tokens" in docs/internals/sessions.md. */
import { getOrCreate } from '../../model/base/collections.js';
import { type BucketName, isSystemBucket } from '../../model/base/ids.js';
import { highest, prefix } from '../../model/base/intervals.js';
import {
  ALL_WRITERS,
  isPruned,
  listWitnesses,
  type SessionRow,
  toShortId,
} from '../../model/base/session-token.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { isEvicted } from '../../protocol/member-records.js';
import type { Engine } from '../../runtime/engine.js';
import type { QueryResult } from '../diagnostics/cluster-query.js';
import type { PeerResponse } from '../diagnostics/response-collector.js';
import { type DepartureRecord, findDeparture, findHandIn } from './departures.js';
import { isAtOrBefore } from './row-stamps.js';

/** Whether the vectors of a query are known to include a row's writes in a bucket. */
export type CoverageCheck = (bucket: BucketName) => boolean;

/** `copies` lists only the copies that are joining or leaving. */
const isServing = ({ vectors, copies }: PeerResponse, bucket: string): boolean =>
  vectors.has(bucket) && copies?.[bucket] === undefined;

export class RowEvidence {
  /** For each bucket, the writes of all peers that have answered. */
  readonly vectors = new Map<BucketName, VersionVector>();
  readonly #engine: Engine;
  readonly #responses: readonly PeerResponse[];
  readonly #answered: ReadonlySet<string>;
  readonly #hasAllMembers: boolean;
  /** The checks for the short writer ids of the peers and leader buckets that have answered. */
  readonly #writers = new Map<string, CoverageCheck>();

  constructor(engine: Engine, { responses, silent }: QueryResult) {
    this.#engine = engine;
    this.#responses = responses;
    this.#answered = new Set(responses.map(({ id }) => id));
    this.#hasAllMembers = engine.inspector.members().every(({ id }) => this.#answered.has(id));
    this.#writers.set(ALL_WRITERS, () => silent.length === 0);
    // After a crash, only other peers may have the last writes of a former writer id.
    for (const record of engine.inspector.listAnnouncements()) {
      if (!this.#answered.has(record.peer)) continue;
      // A member that is leaving may have handed its last id in.
      const writerIds = isEvicted(record) ? record.writerIds.slice(1) : record.writerIds;
      for (const id of writerIds) this.#writers.set(toShortId(id), () => this.#hasAllMembers);
    }
    for (const response of responses) this.#addResponse(response);
  }

  #addResponse(response: PeerResponse): void {
    // No other peer can write under an id that this peer uses or has in its pool.
    const { writerId, witnesses = [] } = response;
    const hasWrites: CoverageCheck = (bucket) => isServing(response, bucket) || this.#hasAllHolders(bucket);
    if (writerId !== undefined) this.#writers.set(toShortId(writerId), hasWrites);
    for (const id of witnesses) this.#writers.set(toShortId(id), hasWrites);
    for (const [name, vector] of response.vectors) {
      if (isSystemBucket(name)) continue;
      getOrCreate(this.vectors, name as BucketName, () => new VersionVector()).merge(vector);
      if (!response.status.buckets[name]?.leadership) continue;
      // This writer id belongs to the bucket, and writes nowhere else.
      for (const [id] of vector.entries()) {
        this.#writers.set(toShortId(id), (bucket) => {
          const written = this.vectors.get(bucket)?.get(id) ?? [];
          return written.length === 0 || this.#hasLeader(bucket);
        });
      }
    }
  }

  /** @param askedAt a time before the start of the query, in milliseconds since 1970 */
  createCheck(row: SessionRow, askedAt: number): CoverageCheck {
    if (isPruned(row)) return this.#checkPruned(row, askedAt);
    const checks = listWitnesses(row).map(
      (id) => this.#writers.get(id) ?? this.#checkDeparted(id, row.stamp),
    );
    return (bucket) => checks.every((check) => check(bucket));
  }

  /** One witness is enough, because each had all the writes. */
  #checkPruned(row: SessionRow, askedAt: number): CoverageCheck {
    const ids = new Set(listWitnesses(row));
    // An earlier response may lack writes that a later token omits under the same row.
    const prunedAt = highest(row.seqs);
    const isRecent = ({ clockOffsetMs }: PeerResponse): boolean => askedAt + clockOffsetMs >= prunedAt;
    const witnesses = this.#responses.filter(
      (response) => ids.has(toShortId(response.id)) && isRecent(response),
    );
    if (witnesses.length > 0) {
      return (bucket) =>
        witnesses.some((response) => isServing(response, bucket)) || this.#hasAllHolders(bucket);
    }
    // A decommissioned witness has handed its writes to the other members.
    const checks = Array.from(ids, (id) => this.#checkDeparted(id));
    return (bucket) => checks.some((check) => check(bucket));
  }

  #findCoveringHandIn(shortId: string, stamp: string | undefined): DepartureRecord | undefined {
    if (!stamp) return undefined;
    const handIn = findHandIn(this.#engine, shortId);
    // A later row may include writes of the next holder.
    return handIn && isAtOrBefore(stamp, handIn.upTo) ? handIn : undefined;
  }

  #checkDeparted(shortId: string, stamp?: string): CoverageCheck {
    // The peer may have handed its writes to any member.
    if (!this.#hasAllMembers) return () => false;
    const departure = this.#findCoveringHandIn(shortId, stamp) ?? findDeparture(this.#engine, shortId);
    if (!departure) return () => false;
    const lastSeqs = new Map(departure.lastSeqs);
    return (bucket) => {
      const found = this.vectors.get(bucket)?.get(departure.writerId) ?? [];
      const contiguousUpTo = prefix(found);
      const lastWrittenSeq = lastSeqs.get(bucket) ?? 0;
      return contiguousUpTo >= lastWrittenSeq;
    };
  }

  /** A witness without a copy may have handed it to any holder. */
  #hasAllHolders(bucket: BucketName): boolean {
    const { placement } = this.#engine;
    const holders = [
      ...placement.listAssigned(bucket),
      ...placement.listCopies(bucket).map(({ peer }) => peer),
    ];
    return holders.every((peer) => this.#answered.has(peer));
  }

  /** A deposed leader may not know it yet, so the other holders must answer too. */
  #hasLeader(bucket: BucketName): boolean {
    const isLeader = ({ status }: PeerResponse): boolean =>
      status.buckets[bucket]?.leadership?.role === 'leader';
    return this.#responses.some(isLeader) && this.#hasAllHolders(bucket);
  }
}
