import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName, PeerId, WriterId } from '../../model/base/ids.ts';
import { atLeast } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_BUCKETS } from '../../protocol/limits.ts';
import type { AckLevel, AckRequest } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';

/** The request is renewed at this interval while writes keep coming. Their acks then overlap the local flush. */
const RENEWAL_MS = 1_000;
const REQUEST_TTL_MS = 2 * RENEWAL_MS;

/** The writes that other peers must acknowledge. */
export interface AckTarget {
  readonly bucket: BucketName;
  /** If it is empty, the target needs only a response. */
  readonly dots: VersionVector;
  /** In awake time. */
  readonly startedAt: number;
}

/** The state of a bucket that has recent targets. */
interface ActiveBucket<T> {
  /** Oldest first. */
  readonly waiting: Set<T>;
  latest: T;
  /** For each writer, the first sequence number that the current request covers. */
  readonly requested: Map<WriterId, number>;
  readonly acked: Map<PeerId, VersionVector>;
}

/**
 * Waits until other peers cover a target, as applied or as flushed. All targets share one request, which asks
 * every peer to acknowledge the writes as they arrive.
 *
 * The policy that owns the tracker adds its targets, passes on each ack, and deletes a target once the right peers
 * cover it, or its time is up. It calls `sendRequest` when `getRequestAt` is reached.
 */
export class AckTracker<T extends AckTarget> {
  /** The number of waiting targets. */
  size = 0;
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  readonly #level: AckLevel;
  readonly #retryMs: number;
  readonly #buckets = new Map<BucketName, ActiveBucket<T>>();
  /** In awake time. */
  #requestedAt = -Infinity;
  #mustRequest = false;
  #firstRow = 0;

  /** @param retryMs the request is repeated at this interval while a target waits */
  constructor(core: ReplicaCore, flood: Flood, level: AckLevel, retryMs: number) {
    this.#core = core;
    this.#flood = flood;
    this.#level = level;
    this.#retryMs = retryMs;
  }

  add(target: T): void {
    const bucket = getOrCreate(this.#buckets, target.bucket, () => createActiveBucket(target));
    bucket.latest = target;
    bucket.waiting.add(target);
    this.size++;
    const hasGrown = this.#extendRequest(bucket, target);
    if (hasGrown || target.dots.size === 0) this.#mustRequest = true;
  }

  delete(target: T): void {
    const wasWaiting = this.#buckets.get(target.bucket)?.waiting.delete(target);
    if (wasWaiting) this.size--;
  }

  /** Drops the acks of a bucket. No target of that bucket may be waiting. */
  forget(bucket: BucketName): void {
    this.#buckets.delete(bucket);
  }

  /** Lists the buckets that the request covers. */
  listBuckets(): Iterable<BucketName> {
    return this.#buckets.keys();
  }

  isActive(bucket: BucketName): boolean {
    return this.#buckets.has(bucket);
  }

  /** Oldest first. The caller may delete targets while it iterates. */
  listWaiting(bucket: BucketName): Iterable<T> {
    return this.#buckets.get(bucket)?.waiting ?? [];
  }

  findLatest(bucket: BucketName): T | undefined {
    return this.#buckets.get(bucket)?.latest;
  }

  recordAck(peer: PeerId, bucket: BucketName, dots: VersionVector): void {
    const acked = this.#buckets.get(bucket)?.acked;
    if (acked) getOrCreate(acked, peer, () => new VersionVector()).merge(dots);
  }

  isCoveredBy(peer: PeerId, { bucket, dots }: AckTarget): boolean {
    const acked = this.#buckets.get(bucket)?.acked.get(peer);
    return acked !== undefined && dots.within(acked);
  }

  listCoveringPeers(target: AckTarget): PeerId[] {
    const peers = this.#buckets.get(target.bucket)?.acked.keys() ?? [];
    return [...peers].filter((peer) => this.isCoveredBy(peer, target));
  }

  /** Makes the request due now, because some peer may not have seen it. */
  repeatRequest(): void {
    if (this.#buckets.size > 0) this.#mustRequest = true;
  }

  /** Returns when the oldest waiting target has started, in awake time, or `Infinity`. */
  findOldestStart(): number {
    let startedAt = Infinity;
    if (this.size === 0) return startedAt;
    for (const { waiting } of this.#buckets.values()) {
      const [oldest] = waiting;
      if (oldest) startedAt = Math.min(startedAt, oldest.startedAt);
    }
    return startedAt;
  }

  /** Returns the monotonic time of the next request. */
  getRequestAt(now: number): number {
    if (this.#buckets.size === 0) return Infinity;
    if (this.#mustRequest) return now;
    const retryAt = Math.max(this.findOldestStart(), this.#requestedAt) + this.#retryMs;
    return this.#core.pauses.toMonotonicTime(Math.min(retryAt, this.#requestedAt + RENEWAL_MS));
  }

  /**
   * Broadcasts the request, and returns it. When no target remains, it is empty, which stops the responses.
   * @param probes earlier targets that no longer wait, but whose acks the policy still needs
   */
  sendRequest(
    turn: Turn,
    probes: readonly T[] = [],
    fields: Pick<AckRequest, 'zone' | 'skipped' | 'exempt'> = {},
  ): AckRequest {
    this.#requestedAt = this.#core.pauses.toAwakeTime(turn.now);
    this.#mustRequest = false;
    for (const [name, bucket] of this.#buckets) this.#rebuildRequest(name, bucket, probes);
    const request: AckRequest = {
      type: 'ackRequest',
      ...this.#flood.nextHeader(),
      level: this.#level,
      writes: this.#takeRows(),
      timeoutMs: REQUEST_TTL_MS,
      ...fields,
    };
    this.#flood.request(turn, request);
    return request;
  }

  /** Rebuilds `requested` from the targets that still matter, and drops the state that none of them needs. */
  #rebuildRequest(name: BucketName, bucket: ActiveBucket<T>, probes: readonly T[]): void {
    const { waiting, latest, requested, acked } = bucket;
    requested.clear();
    for (const target of waiting) this.#extendRequest(bucket, target);
    for (const probe of probes) {
      if (probe.bucket === name) this.#extendRequest(bucket, probe);
    }
    if (this.#requestedAt - latest.startedAt < RENEWAL_MS) this.#extendRequest(bucket, latest);
    if (requested.size === 0) this.#buckets.delete(name);
    for (const [peer, dots] of acked) {
      const rows = Array.from(requested, ([id, from]) => [id, atLeast(dots.get(id), from)] as const);
      const needed = new VersionVector(rows);
      if (needed.size > 0) acked.set(peer, needed);
      else acked.delete(peer);
    }
  }

  /** Makes `requested` cover a target. Returns whether it has changed. */
  #extendRequest({ requested }: ActiveBucket<T>, { dots }: AckTarget): boolean {
    // Any row makes the holders respond.
    if (dots.size === 0 && requested.size === 0) requested.set(this.#core.writerId, 1);
    let hasChanged = false;
    for (const [writerId, [first = 1]] of dots.entries()) {
      if (first >= (requested.get(writerId) ?? Infinity)) continue;
      requested.set(writerId, first);
      hasChanged = true;
    }
    return hasChanged;
  }

  /** If the rows do not fit in one request, the next one continues with the rest. */
  #takeRows(): AckRequest['writes'] {
    const rows = [...this.#buckets].flatMap(([bucket, { requested }]) =>
      Array.from(requested, ([writerId, from]) => ({ bucket, writerId, from })),
    );
    if (rows.length <= MAX_BUCKETS) return rows;
    const first = this.#firstRow % rows.length;
    this.#firstRow = first + MAX_BUCKETS;
    return [...rows.slice(first), ...rows.slice(0, first)].slice(0, MAX_BUCKETS);
  }
}

function createActiveBucket<T>(latest: T): ActiveBucket<T> {
  return { waiting: new Set(), latest, requested: new Map(), acked: new Map() };
}
