import { equalBytes } from '../../model/base/bytes.js';
import type { BucketName } from '../../model/base/ids.js';
import { PUSH_WINDOW_BYTES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { BucketDigest, Digest, SameMessage, Vectors } from '../../protocol/messages.js';
import { type BucketState, hasUncoveredDeletes } from '../core/bucket-state.js';
import { activeLinks, getSharedBucket, type ReplicaCore } from '../core/shared-state.js';
import { findMissingDots } from '../sync/remote-vectors.js';
import type { Turn } from '../core/turn-context.js';
import type { PullScheduler } from './pull-scheduler.js';
import type { DigestRounds } from './digest-rounds.js';
import { differsInTtlValues } from './ttl-digest.js';
import { VectorExchange } from './link-vector-tracker.js';

/** Pushes that are under way get this long to arrive before what they carry is asked for, milliseconds. */
const GRACE_MS = 50;

/**
 * Compares version vectors with the neighbours, on each new link and then periodically, to find missing
 * writes (Demers et al., "Epidemic algorithms for replicated database maintenance", 1987).
 */
export class DigestExchange {
  readonly #core: ReplicaCore;
  readonly #scheduler: PullScheduler;
  readonly #rounds: DigestRounds;
  readonly #exchange = new VectorExchange();
  #nextRoundAt = 0;
  #intervalMs: number;

  constructor(core: ReplicaCore, scheduler: PullScheduler, rounds: DigestRounds) {
    this.#core = core;
    this.#scheduler = scheduler;
    this.#rounds = rounds;
    this.#intervalMs = core.options.antiEntropyMs[0];
  }

  /** A new link: the HELLO's hashes say whether the vectors are to be exchanged. Each side decides for itself. */
  linkUp(turn: Turn, link: Link, digests: readonly BucketDigest[]): void {
    const different = this.#compare(turn, link, digests);
    if (different.length > 0) this.#sendVectors(turn, link, different, false);
    this.#speedUp(turn.now);
  }

  digest(turn: Turn, link: Link, message: Digest): void {
    link.traffic.rounds++;
    if (!equalBytes(message.membersHash, this.#core.members.hash()))
      turn.emit({ kind: 'membersDiffer', link });
    // Each digest has an answer; this one promises nothing.
    const names = message.buckets.map(({ bucket }) => bucket);
    const common = this.#listSharedBuckets(link, names);
    if (!this.#chargeComparison(turn, link, common)) return this.#sendVectors(turn, link, [], true);
    const different = this.#compare(turn, link, message.buckets, message);
    if (different.length === 0) turn.send(link, { type: 'same', round: message.round });
    else this.#sendVectors(turn, link, different, true);
  }

  /** The other side covers what we covered when we asked. */
  same(turn: Turn, link: Link, { round }: SameMessage): void {
    link.traffic.rounds++;
    this.#slowDown();
    for (const { bucket: name, vectorHash } of this.#rounds.answeredBySame(turn, link, round)) {
      const bucket = this.#core.buckets.get(name);
      if (bucket && equalBytes(bucket.vector.hash(), vectorHash)) markEqual(link, bucket);
    }
  }

  /**
   * Returns the buckets whose vectors differ, and reports buckets with equal vectors but different data.
   * @param message absent for a HELLO, which has no hashes of values with a TTL
   */
  #compare(turn: Turn, link: Link, digests: readonly BucketDigest[], message?: Digest): BucketState[] {
    const different: BucketState[] = [];
    for (const digest of digests) {
      const bucket = getSharedBucket(this.#core, link, digest.bucket);
      if (!bucket) continue;
      if (!equalBytes(digest.vectorHash, bucket.vector.hash())) {
        different.push(bucket);
        markDiffering(turn, link, bucket);
        continue;
      }
      markEqual(link, bucket);
      if (digest.stateHash === null || hasUncoveredDeletes(bucket)) continue;
      const hasTtlDifference = message !== undefined && differsInTtlValues(turn, link, bucket, message);
      if (!hasTtlDifference && equalBytes(digest.stateHash, bucket.stateHash.toBytes())) {
        turn.emit({ kind: 'same', bucket });
        continue;
      }
      turn.emit({ kind: 'remoteVector', link, bucket, covered: bucket.vector });
      // What we hold is about to change.
      if (this.#core.writerRetiredReason !== undefined) continue;
      this.#core.counters.divergences++;
      turn.emit({ kind: 'diverged', link, bucket, hasTtlDifference });
    }
    return different;
  }

  #sendVectors(turn: Turn, link: Link, buckets: readonly BucketState[], reply: boolean): void {
    turn.send(link, this.#exchange.buildMessage(link, buckets, reply));
  }

  vectors(turn: Turn, link: Link, message: Vectors): void {
    const isOurs = (name: BucketName): boolean => getSharedBucket(this.#core, link, name) !== undefined;
    const common = this.#listSharedBuckets(link, this.#exchange.receive(link, message, isOurs));
    // The next ones that we afford say this as well.
    const taken = this.#chargeComparison(turn, link, common) ? common : undefined;
    for (const bucket of taken ?? []) this.#applyVector(turn, link, bucket);
    // Those of a new link answer nothing.
    if (message.reply) this.#rounds.answeredByVectors(turn, link, areEqual(link, taken ?? []));
    if (!taken) return;
    if (message.reply && common.length > 0) this.#sendVectors(turn, link, common, false);
    // While writes stream in vectors always differ: rounds become more frequent only when there is something to fetch.
    this.#slowDown();
    if (!common.some((bucket) => findMissingDots(link, bucket).size > 0)) return;
    const isNew = turn.now - link.openedAt < GRACE_MS;
    this.#scheduler.schedule(isNew ? turn.now : turn.now + GRACE_MS);
  }

  /** What the other side has told of a bucket is from now on all that it is known to cover. */
  #applyVector(turn: Turn, link: Link, bucket: BucketState): void {
    const { name } = bucket;
    const vector = this.#exchange.getReceived(link, name);
    if (vector.equals(bucket.vector)) link.differsSince.delete(name);
    else markDiffering(turn, link, bucket);
    link.vectors.set(name, vector);
    link.completeVectors.add(name);
    turn.emit({ kind: 'remoteVector', link, bucket, covered: vector });
  }

  #listSharedBuckets(link: Link, names: readonly BucketName[]): BucketState[] {
    return names.flatMap((name) => getSharedBucket(this.#core, link, name) ?? []);
  }

  /** Whether these buckets are compared for the other side of a link. */
  #chargeComparison({ now }: Turn, link: Link, buckets: readonly BucketState[]): boolean {
    let rows = 0;
    for (const { name, vector } of buckets) rows += vector.size + (link.vectors.get(name)?.size ?? 0);
    return this.#exchange.chargeComparison(link, now, rows);
  }

  /** Nothing to fetch: rounds become rarer. */
  #slowDown(): void {
    this.#intervalMs = Math.min(this.#intervalMs * 2, this.#core.options.antiEntropyMs[1]);
  }

  #speedUp(now: number): void {
    this.#intervalMs = this.#core.options.antiEntropyMs[0];
    this.#nextRoundAt = Math.min(this.#nextRoundAt, now + this.#intervalMs);
  }

  wake(turn: Turn): void {
    if (this.#scheduler.wake(turn)) this.#speedUp(turn.now);
    for (const link of this.#core.links.values()) {
      if (!hasCaughtUp(link)) continue;
      link.flow.lagging = false;
      this.#rounds.sendDigest(turn, link);
    }
    if (turn.now >= this.#nextRoundAt) this.#startRound(turn);
  }

  #startRound(turn: Turn): void {
    const { random } = this.#core;
    this.#nextRoundAt = turn.now + this.#intervalMs * (0.5 + random.float() / 2);
    const links = activeLinks(this.#core);
    // Every second round goes where a difference was seen last: mostly it is gone, and nobody else would tell us.
    const differing = links.filter(({ differsSince }) => differsSince.size > 0);
    const link = random.pick(differing.length > 0 && random.float() < 0.5 ? differing : links);
    if (link) this.#rounds.sendDigest(turn, link);
  }

  nextWakeAt(now: number): number {
    for (const link of this.#core.links.values()) if (hasCaughtUp(link)) return now;
    return Math.min(this.#nextRoundAt, this.#scheduler.nextWakeAt());
  }
}

/** Whether the vectors that were just taken equal ours. An answer without vectors was rate-limited. */
const areEqual = ({ differsSince }: Link, taken: readonly BucketState[]): boolean =>
  taken.length > 0 && taken.every(({ name }) => !differsSince.has(name));

/** A link that missed pushes has drained: it is time to tell it what there is to fetch. */
const hasCaughtUp = ({ flow, closing }: Link): boolean =>
  flow.lagging && !closing && flow.sent - flow.acknowledged <= PUSH_WINDOW_BYTES / 2;

/** For people: the two sides differ, from now on unless they were known to before. */
function markDiffering(turn: Turn, link: Link, bucket: BucketState): void {
  const known = link.vectors.get(bucket.name);
  // Pushes and deltas may have made them equal since the difference was seen last.
  const wasEqual = known?.equals(bucket.vector) === true;
  if (wasEqual || !link.differsSince.has(bucket.name)) link.differsSince.set(bucket.name, turn.wall);
}

/** The other side of the link covers what we cover. */
function markEqual(link: Link, bucket: BucketState): void {
  link.differsSince.delete(bucket.name);
  link.completeVectors.add(bucket.name);
  const known = link.vectors.get(bucket.name);
  if (!known?.equals(bucket.vector)) link.vectors.set(bucket.name, bucket.vector.clone());
}
