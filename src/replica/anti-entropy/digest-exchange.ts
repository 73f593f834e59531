import { equalBytes } from '../../model/base/bytes.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { type Rate, TokenBuckets } from '../../model/base/token-bucket.ts';
import { countBucketIntervals, type VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_SENT_INTERVALS, PUSH_WINDOW_BYTES } from '../../protocol/limits.ts';
import { type Link, mayBeNew } from '../../protocol/link-state.ts';
import type { BucketDigest, Digest, SameMessage, Vectors } from '../../protocol/messages.ts';
import { type BucketState, hasUncoveredDeletes, isPurgedAheadOfVector } from '../core/bucket-state.ts';
import {
  activeLinks,
  countWrites,
  getSharedBucket,
  gossipLinks,
  type ReplicaCore,
} from '../core/replica-core.ts';
import { checkRemoteVector, findMissingDots } from '../sync/remote-vectors.ts';
import type { Turn } from '../core/turn.ts';
import type { PullScheduler } from './pull-scheduler.ts';
import type { DigestRounds } from './digest-rounds.ts';
import { differsInTtlValues } from './ttl-digest.ts';

/**
 * How long to wait before requesting missing writes in a delta. They may already be on their way in a push.
 */
const GRACE_MS = 50;

/** The random part of the interval between rounds, so that peers do not send their digests in step. */
const INTERVAL_JITTER = 0.5;

/**
 * The share of rounds that go to a neighbour whose vectors differed in the last comparison. The peers have
 * usually converged since then, but it takes another digest exchange to confirm it.
 */
const RECHECK_PROBABILITY = 0.5;

/**
 * The per-link rate limit on version vector rows compared. While a peer of an old cluster catches up, each
 * digest causes a walk over two large vectors. Two entirely different vectors of the maximum size can be
 * compared once per second, which uses 6% of a CPU core.
 */
const COMPARISON_RATE: Rate = { burst: 2 ** 21, perMs: 128 };

/**
 * Compares version vectors with the neighbours, on each new link and then periodically, to find missing
 * writes (Demers et al., "Epidemic algorithms for replicated database maintenance", 1987).
 */
export class DigestExchange {
  readonly #core: ReplicaCore;
  readonly #scheduler: PullScheduler;
  readonly #rounds: DigestRounds;
  readonly #comparisonBudgets = new TokenBuckets<Link>(COMPARISON_RATE);
  /** The buckets that matched the neighbour's `hello`, and whose vector has not been sent on the link since. */
  readonly #unsentVectors = new WeakMap<Link, Set<BucketName>>();
  #nextRoundAt = 0;
  #intervalMs: number;
  #writesAtLastRound = 0;
  /** How many rounds in a row have followed no write. */
  #quietRounds = 0;

  constructor(core: ReplicaCore, scheduler: PullScheduler, rounds: DigestRounds) {
    this.#core = core;
    this.#scheduler = scheduler;
    this.#rounds = rounds;
    const [minIntervalMs] = core.options.antiEntropyMs;
    this.#intervalMs = minIntervalMs;
  }

  /**
   * Compares the hashes in the `hello` of a new link with the local hashes, and sends the version vectors of
   * the buckets that differ. Both ends of the link do this.
   */
  linkUp(turn: Turn, link: Link, digests: readonly BucketDigest[]): void {
    const different = this.#compare(turn, link, digests);
    this.#unsentVectors.set(link, new Set(link.shared.keys()));
    if (different.length > 0) this.#sendVectors(turn, link, different, 'unprompted');
    this.#speedUp(turn.now);
  }

  /** Starts the exchange for a bucket that the link did not share before. Both ends of the link do this. */
  onShared(turn: Turn, link: Link, bucket: BucketState): void {
    markDiffering(turn, link, bucket);
    this.sendVector(turn, link, bucket);
    this.#speedUp(turn.now);
  }

  /** Sends the version vector of a shared bucket. Beyond the rate limit, the next digest does so instead. */
  sendVector(turn: Turn, link: Link, bucket: BucketState): void {
    if (link.shared.has(bucket.name) && this.#chargeComparison(turn, link, [bucket])) {
      this.#sendVectors(turn, link, [bucket], 'unprompted');
    }
  }

  /** Shows the new neighbours what this peer has fetched, because they must now catch up with it. */
  onCaughtUp(turn: Turn): void {
    for (const link of activeLinks(this.#core).filter(mayBeNew)) {
      this.#sendVectors(turn, link, this.#listSharedBuckets(link, [...link.shared.keys()]), 'unprompted');
    }
  }

  onDigest(turn: Turn, link: Link, message: Digest): void {
    link.traffic.rounds++;
    if (!equalBytes(message.membersHash, this.#core.members.hash())) {
      turn.emit({ kind: 'membersDiffer', link });
    }
    // Every digest needs a response, even if it exceeds the rate limit. In that case the response is an empty
    // `vectors` message, which does not imply that the peers agree.
    const names = message.buckets.map(({ bucket }) => bucket);
    const common = this.#listSharedBuckets(link, names);
    if (!this.#chargeComparison(turn, link, common)) return this.#sendVectors(turn, link, [], 'digestReply');
    const different = this.#compare(turn, link, message.buckets, message);
    if (different.length === 0) return turn.send(link, { type: 'same', round: message.round });
    const needed = different.filter((bucket) => !isOnlyCatchingUp(link, bucket));
    if (needed.length === different.length) return this.#sendVectors(turn, link, needed, 'digestReply');
    if (needed.length > 0) this.#sendVectors(turn, link, needed, 'unprompted');
    // The reply is empty, because a reply with some vectors would imply that all other buckets are equal.
    this.#sendVectors(turn, link, [], 'digestReply');
  }

  /**
   * Handles a `same` response: the remote peer has exactly the writes that the local peer had when it sent
   * the digest.
   */
  onSame(link: Link, { round }: SameMessage): void {
    link.traffic.rounds++;
    this.#slowDown();
    for (const { bucket: name, vectorHash } of this.#rounds.onSameResponse(link, round)) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (bucket && equalBytes(bucket.vector.hash(), vectorHash)) markEqual(link, bucket);
    }
  }

  /**
   * Returns the buckets whose version vectors differ. Emits `diverged` for each bucket whose vectors are
   * equal but whose data differs.
   * @param message the digest message. It is absent for a `hello`, which carries no hashes of values with a
   *   TTL.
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
      this.#compareData(turn, link, bucket, digest, message);
    }
    return different;
  }

  /** Checks that two peers with equal version vectors store the same data. */
  #compareData(turn: Turn, link: Link, bucket: BucketState, digest: BucketDigest, message?: Digest): void {
    // While either peer has applied deletes that its vector does not cover, equal vectors do not imply equal
    // data. The remote peer then sends no state hash.
    const { stateHash } = digest;
    const isAheadOfVector =
      stateHash === null || hasUncoveredDeletes(bucket) || isPurgedAheadOfVector(bucket);
    // The leader will send those deletes.
    if (isAheadOfVector && bucket.policy.usesConsensus) return;
    const hasTtlDifference = message !== undefined && differsInTtlValues(turn, link, bucket, message);
    if (!hasTtlDifference && stateHash && equalBytes(stateHash, bucket.stateHash.toBytes())) {
      turn.emit({ kind: 'same', bucket });
      return;
    }
    turn.emit({ kind: 'remoteVector', link, bucket, covered: bucket.vector });
    // A difference is expected if the local writes are about to be reissued under a new writer id.
    if (this.#core.writerRetiredReason !== undefined) return;
    if (isAheadOfVector) {
      turn.emit({ kind: 'purgedAhead', link, bucket, hasTtlDifference });
      return;
    }
    this.#core.counters.divergences++;
    turn.emit({ kind: 'diverged', link, bucket, hasTtlDifference });
  }

  #sendVectors(
    turn: Turn,
    link: Link,
    buckets: readonly BucketState[],
    kind: 'digestReply' | 'unprompted',
  ): void {
    const reply = kind === 'digestReply';
    if (countBucketIntervals(buckets) > MAX_SENT_INTERVALS) {
      // Replication must continue beyond the limit. Later rounds pick the other buckets.
      const shuffled = [...buckets];
      this.#core.random.shuffle(shuffled);
      this.#sendVectors(turn, link, shuffled.slice(0, buckets.length / 2), 'unprompted');
      // The reply is empty, because a reply with some vectors would imply that all other buckets are equal.
      if (reply) this.#sendVectors(turn, link, [], kind);
      return;
    }
    for (const { name } of buckets) this.#unsentVectors.get(link)?.delete(name);
    const vectors = buckets.map(({ name, vector }) => [name, vector] as const);
    turn.send(link, { type: 'vectors', reply, buckets: vectors });
  }

  onVectors(turn: Turn, link: Link, message: Vectors): void {
    for (const [, vector] of message.buckets) checkRemoteVector(vector);
    const names = message.buckets.map(([name]) => name);
    const common = this.#listSharedBuckets(link, names);
    // Skipping a rate-limited comparison loses nothing, because the next one sees the same differences.
    if (!this.#chargeComparison(turn, link, common)) {
      if (message.reply) this.#rounds.onVectorsResponse(link, []);
      return;
    }
    for (const [name, vector] of message.buckets) {
      const bucket = getSharedBucket(this.#core, link, name);
      if (bucket) this.#applyVector(turn, link, bucket, vector);
    }
    // Only a `vectors` message with `reply` set answers a digest. Peers also send their vectors unprompted on
    // a new link.
    if (message.reply) {
      this.#rounds.onVectorsResponse(link, message.buckets);
      // The digest carried only hashes, so the remote peer still needs the local vectors.
      const needed = common.filter((bucket) => !isOnlyCatchingUp(link, bucket));
      if (needed.length > 0) this.#sendVectors(turn, link, needed, 'unprompted');
    } else {
      // After a write during the handshake, only the neighbour may have seen a difference. Send it the local
      // vector now, because a link outside the partial view gets no periodic digest.
      const unsent = common.filter(({ name }) => this.#unsentVectors.get(link)?.has(name));
      if (unsent.length > 0) this.#sendVectors(turn, link, unsent, 'unprompted');
    }
    // Under write load the vectors always differ, so a difference alone is no reason to compare more often.
    // The interval between comparisons is shortened only when a delta actually starts.
    this.#slowDown();
    const lacksWrites = common.some((bucket) => findMissingDots(link, bucket).size > 0);
    if (!lacksWrites) return;
    // A new link has no push in flight that is worth waiting for.
    const isNew = turn.now - link.openedAt < GRACE_MS;
    this.#scheduler.schedule(isNew ? turn.now : turn.now + GRACE_MS);
  }

  /** Replaces the local copy of the remote peer's version vector with the vector that has just arrived. */
  #applyVector(turn: Turn, link: Link, bucket: BucketState, vector: VersionVector): void {
    const { name } = bucket;
    if (vector.equals(bucket.vector)) link.differsSince.delete(name);
    else markDiffering(turn, link, bucket);
    link.vectors.set(name, vector);
    link.completeVectors.add(name);
    turn.emit({ kind: 'remoteVector', link, bucket, covered: vector });
  }

  #listSharedBuckets(link: Link, names: readonly BucketName[]): BucketState[] {
    return names.flatMap((name) => getSharedBucket(this.#core, link, name) ?? []);
  }

  /**
   * Charges the cost of comparing these buckets to the link's rate limit. Returns whether the comparison is
   * allowed.
   */
  #chargeComparison({ now }: Turn, link: Link, buckets: readonly BucketState[]): boolean {
    const budget = this.#comparisonBudgets.get(link);
    if (budget.readyAt(now) > now) return false;
    let rows = 0;
    for (const { name, vector } of buckets) rows += vector.measureComparison(link.vectors.get(name));
    budget.spend(now, rows);
    return true;
  }

  #slowDown(): void {
    const [, maxIntervalMs] = this.#core.options.antiEntropyMs;
    this.#intervalMs = Math.min(this.#intervalMs * 2, maxIntervalMs);
  }

  #speedUp(now: number): void {
    const [minIntervalMs] = this.#core.options.antiEntropyMs;
    this.#intervalMs = minIntervalMs;
    this.#nextRoundAt = Math.min(this.#nextRoundAt, now + this.#intervalMs);
  }

  wake(turn: Turn): void {
    const hasStartedDelta = this.#scheduler.wake(turn);
    if (hasStartedDelta) this.#speedUp(turn.now);
    for (const link of this.#core.links.values()) {
      if (!hasDrained(link)) continue;
      link.flow.lagging = false;
      this.#rounds.sendDigest(turn, link);
    }
    if (turn.now >= this.#nextRoundAt) this.#startRound(turn);
  }

  #startRound(turn: Turn): void {
    const { counters, random } = this.#core;
    const intervalFactor = 1 - INTERVAL_JITTER + INTERVAL_JITTER * random.float();
    this.#nextRoundAt = turn.now + this.#intervalMs * intervalFactor;
    const links = gossipLinks(this.#core);
    const differing = links.filter(({ differsSince }) => differsSince.size > 0);
    const writes = countWrites(counters);
    this.#quietRounds = writes === this.#writesAtLastRound ? this.#quietRounds + 1 : 0;
    this.#writesAtLastRound = writes;
    const isRecheck = differing.length > 0 && random.float() < RECHECK_PROBABILITY;
    const link = random.pick(isRecheck ? differing : links);
    if (!link) return;
    // Once writes stop, one more comparison settles each difference that can end. The status shows it until then.
    const targets = new Set(this.#quietRounds === 1 ? [link, ...differing] : [link]);
    // Few neighbours may hold a placed bucket, so a random neighbour would rarely be one of them.
    const holder = this.#pickOtherHolder(link);
    if (holder) targets.add(holder);
    for (const target of targets) this.#rounds.sendDigest(turn, target);
  }

  /** Picks a placed bucket that `compared` does not share, and returns a link that shares it. */
  #pickOtherHolder(compared: Link): Link | undefined {
    const { buckets, placement, random, sparseBuckets } = this.#core;
    const skipped = [...buckets.keys()].filter(
      (name) => !compared.shared.has(name) && (placement.isPlaced(name) || sparseBuckets.has(name)),
    );
    if (skipped.length === 0) return undefined;
    const name = random.pick(skipped) as BucketName;
    return random.pick(activeLinks(this.#core).filter(({ shared }) => shared.has(name)));
  }

  /** Whether a link is congested, or a pull or a repair is running. */
  get isBusy(): boolean {
    const { links, buckets } = this.#core;
    const isCongested = [...links.values()].some(({ flow }) => flow.lagging);
    return isCongested || [...buckets.values()].some(({ activeSync }) => activeSync);
  }

  nextWakeAt(now: number): number {
    for (const link of this.#core.links.values()) {
      if (hasDrained(link)) return now;
    }
    return Math.min(this.#nextRoundAt, this.#scheduler.nextWakeAt());
  }
}

/**
 * Whether this peer is fetching a bucket with many writers on this link, and has nothing to offer in return.
 * The source knows what it has sent, so the thousands of changed rows would add nothing.
 */
function isOnlyCatchingUp(link: Link, { name, vector, activeSync }: BucketState): boolean {
  if (activeSync?.link !== link || !vector.isLarge) return false;
  const remoteVector = link.vectors.get(name);
  return remoteVector !== undefined && vector.within(remoteVector);
}

/**
 * Returns whether a congested link has drained. Push messages were skipped while it was congested, so the
 * remote peer should now be sent a digest.
 */
const hasDrained = ({ flow, closing }: Link): boolean =>
  flow.lagging && !closing && flow.sent - flow.acknowledged <= PUSH_WINDOW_BYTES / 2;

/** Records the time at which the two peers started to differ, for status reports. */
function markDiffering(turn: Turn, link: Link, bucket: BucketState): void {
  const remoteVector = link.vectors.get(bucket.name);
  // `differsSince` records when the two version vectors started to differ. Reset it if push messages and
  // deltas have made the vectors equal in the meantime.
  const wasEqual = remoteVector?.equals(bucket.vector) === true;
  if (wasEqual || !link.differsSince.has(bucket.name)) link.differsSince.set(bucket.name, turn.wall);
}

/** Records that the remote peer has the same version vector as this peer. */
function markEqual(link: Link, bucket: BucketState): void {
  link.differsSince.delete(bucket.name);
  link.completeVectors.add(bucket.name);
  const remoteVector = link.vectors.get(bucket.name);
  if (!remoteVector?.equals(bucket.vector)) link.vectors.set(bucket.name, bucket.vector.clone());
}
