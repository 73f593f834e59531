import { getOrCreate } from '../../model/base/collections.js';
import type { BucketName, WriterId } from '../../model/base/ids.js';
import { type Intervals, NO_INTERVALS, subtract } from '../../model/base/intervals.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import { canPush, type Link } from '../../protocol/link-state.js';
import type { BucketState } from '../core/bucket-state.js';
import { activeLinks, MAX_LINKS_FACTOR, type ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { isZoneRouted } from './zone-routes.js';
import { type DotsByBucket, RecentDots, filterUnknown } from './recent-dots.js';

/**
 * The minimum and maximum loss timeout. If a neighbour has had a write for longer than this timeout and the
 * local peer still lacks the write, the neighbour resends it. The timeout starts at `min` and adapts to the
 * network.
 */
const LOSS_TIMEOUT_MS = { min: 20, max: 1_000 };
/** The factors by which the loss timeout adapts after a useful resend, and after a needless one. */
const LOSS_TIMEOUT_DECREASE = 0.8;
const LOSS_TIMEOUT_INCREASE = 1.5;
/** The resolution of the recorded arrival times. */
const SLICES_PER_ROUND = 5;
/** One check for lost writes covers this many rounds, so that consecutive checks overlap. */
const CHECKED_ROUNDS = 1.5;
/** How often one link is checked for lost writes. Only an abusive peer sends `have` messages faster. */
const MAX_CHECKS_PER_ROUND = 4;
/** How long the versions of received writes are remembered. Anti-entropy recovers older lost writes. */
const HISTORY_MS = 2_000;
/**
 * How long a peer sends `have` messages at twice the usual rate after it has missed a write. Losses come in
 * bursts, so more are likely to follow.
 */
const ALERT_MS = 2_000;

/**
 * Implements Plumtree's lazy push as push-pull gossip (Demers et al., 1987). In each round, this peer sends
 * one neighbour a `have` message that lists the recently received writes. The neighbour sends back its own
 * recent writes that are not on that list. Pending `prune` messages go out in the same round.
 */
export class LazyPush {
  readonly #core: ReplicaCore;
  readonly #recent: RecentDots;
  /** The writes that neighbours have recently resent because this peer had missed them. */
  readonly #repaired = new RecentDots(HISTORY_MS / 10, HISTORY_MS);
  /** The pending prunes of each link, by placed bucket. `undefined` represents all other buckets. */
  readonly #prunes = new Map<Link, Map<BucketName | undefined, Set<WriterId>>>();
  #lossTimeoutMs = LOSS_TIMEOUT_MS.min;
  #alertUntil = -Infinity;
  /** When each link was last sent a `have`. */
  readonly #sentAt = new WeakMap<Link, number>();
  /** When each link was last checked for lost writes. */
  readonly #checkedAt = new WeakMap<Link, number>();
  #lastWriteAt = -Infinity;
  #dueAt = Infinity;

  constructor(core: ReplicaCore) {
    this.#core = core;
    const { lazyPushIntervalMs, activeViewSize } = core.options;
    // Keep the versions of recent writes long enough to send every target neighbour a `have` that lists them.
    const maxTargets = MAX_LINKS_FACTOR * activeViewSize;
    const historyMs = Math.max(HISTORY_MS, (maxTargets + 2) * lazyPushIntervalMs);
    this.#recent = new RecentDots(lazyPushIntervalMs / SLICES_PER_ROUND, historyMs);
  }

  /** Schedules a `have` for new local or received writes. */
  announce(turn: Turn, bucket: BucketState, writerId: WriterId, seqs: Intervals): void {
    this.#recent.add(turn.now, bucket, writerId, seqs);
    this.#lastWriteAt = turn.now;
    this.#scheduleRound(turn.now);
  }

  /**
   * Immediately announces writes that are too large for an eager push. The announcement goes to every
   * neighbour that may lack them, but in another zone only to the gateway.
   */
  offer(
    turn: Turn,
    bucket: BucketState,
    writerId: WriterId,
    seqs: Intervals,
    gateways: readonly Link[],
  ): void {
    const offered = new VersionVector([[writerId, seqs]]);
    const dots = new Map([[bucket, offered]]);
    for (const link of activeLinks(this.#core)) {
      if (isZoneRouted(this.#core, link) && !gateways.includes(link)) continue;
      this.#sendHave(turn, link, dots, 'offer');
    }
  }

  /** Schedules a `prune`, which asks the remote peer to stop pushing the writes of the given writer. */
  prune(turn: Turn, link: Link, { name }: BucketState, writerId: WriterId): void {
    const byBucket = getOrCreate(this.#prunes, link, () => new Map());
    const placedBucket = this.#core.placement.isPlaced(name) ? name : undefined;
    const writerIds = getOrCreate(byBucket, placedBucket, () => new Set());
    writerIds.add(writerId);
    this.#scheduleRound(turn.now);
  }

  forget(bucket: BucketState): void {
    this.#recent.forget(bucket);
    this.#repaired.forget(bucket);
  }

  #scheduleRound(now: number): void {
    const { lazyPushIntervalMs } = this.#core.options;
    const isScheduled = this.#dueAt !== Infinity;
    if (isScheduled) return;
    const delayMs = now < this.#alertUntil ? lazyPushIntervalMs / 2 : lazyPushIntervalMs;
    this.#dueAt = now + delayMs;
  }

  /** Called when a neighbour has sent writes that this peer had missed. */
  onRepaired({ now }: Turn, bucket: BucketState, writerId: WriterId, seqs: Intervals): void {
    this.#alertUntil = now + ALERT_MS;
    this.#lossTimeoutMs = Math.max(LOSS_TIMEOUT_MS.min, LOSS_TIMEOUT_DECREASE * this.#lossTimeoutMs);
    this.#repaired.add(now, bucket, writerId, seqs);
  }

  /**
   * Called when a neighbour has resent writes that this peer already had. If the writes first arrived in a
   * regular push, they were late rather than lost, so the loss timeout is increased. If they first arrived in
   * another resend, the timeout stays the same, because two neighbours often resend the same lost write.
   */
  onNeedlessRepair({ now }: Turn, bucket: BucketState, writerId: WriterId, seqs: Intervals): void {
    const repaired = this.#repaired.between(now - HISTORY_MS, now).get(bucket);
    const repairedSeqs = repaired?.get(writerId) ?? NO_INTERVALS;
    const wereLate = subtract(seqs, repairedSeqs).length > 0;
    if (wereLate) {
      this.#lossTimeoutMs = Math.min(LOSS_TIMEOUT_MS.max, LOSS_TIMEOUT_INCREASE * this.#lossTimeoutMs);
    }
  }

  /**
   * Returns the versions of the writes that the remote peer still lacks, although the local peer has had them
   * for `lossTimeoutMs`.
   */
  findLostDots({ now }: Turn, link: Link, lossTimeoutMs: number): DotsByBucket {
    const { lazyPushIntervalMs } = this.#core.options;
    // A peer in another zone gets a write later, from its gateway. It requests the write if the gateway
    // has failed.
    if (isZoneRouted(this.#core, link)) return new Map();
    // Without a round-trip time, a lost write looks the same as a write in transit.
    if (link.rttMs === null) return new Map();
    const checkedAt = this.#checkedAt.get(link) ?? -Infinity;
    if (now - checkedAt < lazyPushIntervalMs / MAX_CHECKS_PER_ROUND) return new Map();
    this.#checkedAt.set(link, now);
    const haveSentAt = now - link.rttMs / 2;
    const until = haveSentAt - lossTimeoutMs;
    const since = until - CHECKED_ROUNDS * lazyPushIntervalMs;
    return filterUnknown(link, this.#recent.between(since, until));
  }

  wake(turn: Turn): void {
    if (turn.now < this.#dueAt) return;
    this.#dueAt = Infinity;
    for (const [link, byBucket] of this.#prunes) {
      for (const [bucket, writerIds] of byBucket) {
        this.#core.counters.prunesSent++;
        turn.send(link, { type: 'prune', writerIds: [...writerIds], ...(bucket && { bucket }) });
      }
    }
    this.#prunes.clear();
    const getSentAt = (link: Link): number => this.#sentAt.get(link) ?? -1;
    // Pick the neighbour that has gone longest without being sent a `have`. List all writes received since
    // the last `have` to that neighbour.
    const links = this.#listTargets().sort((a, b) => getSentAt(a) - getSentAt(b));
    const [next] = links;
    if (!next) return;
    const unannounced = this.#recent.between(getSentAt(next), turn.now);
    this.#sendHave(turn, next, unannounced, 'round');
    this.#sentAt.set(next, turn.now);
    if (links.some((link) => getSentAt(link) < this.#lastWriteAt)) this.#scheduleRound(turn.now);
  }

  /** Lists the links that get `have` messages: a selection of all links, and of each placed bucket's holders. */
  #listTargets(): Link[] {
    const links = activeLinks(this.#core);
    const targets = new Set(selectTargets(this.#core, links));
    if (targets.size === links.length) return [...targets];
    for (const { name } of this.#recent.listBuckets()) {
      if (!this.#core.placement.isPlaced(name)) continue;
      const holders = links.filter(({ shared }) => shared.has(name));
      for (const link of selectTargets(this.#core, holders)) targets.add(link);
    }
    return [...targets];
  }

  /**
   * Sends a `have` that lists all of `dots`, including those that the remote peer already has. From the full
   * list, the remote peer can work out which writes the local peer lacks. Sends nothing if the remote peer is
   * known to have all of `dots`.
   */
  #sendHave(turn: Turn, link: Link, dots: DotsByBucket, kind: 'offer' | 'round'): void {
    if (filterUnknown(link, dots).size === 0) return;
    if (!canPush(link)) {
      link.flow.lagging = true;
      return;
    }
    this.#core.counters.havesSent++;
    const buckets: [BucketName, VersionVector][] = [];
    for (const [{ name }, vector] of dots) {
      if (link.shared.has(name)) buckets.push([name, vector]);
    }
    const onRequest = kind === 'offer';
    turn.send(link, { type: 'have', buckets, onRequest, lossTimeoutMs: Math.round(this.#lossTimeoutMs) });
  }

  nextWakeAt(): number {
    return this.#dueAt;
  }
}

const getPeerId = ({ hello }: Link): string => hello?.peer ?? '';

/**
 * Selects the links on which to send `have` messages. Normally all links are selected. If this peer has more
 * links than a partial view allows, it sorts the peers by id and selects the `activeViewSize` peers that come
 * after its own id.
 *
 * Every peer in a full mesh then receives `have` messages from the same number of peers, and the traffic per
 * peer does not grow with the cluster. With a random selection, some peers would get no `have` at all.
 */
function selectTargets(core: ReplicaCore, links: Link[]): Link[] {
  const { activeViewSize } = core.options;
  if (links.length <= MAX_LINKS_FACTOR * activeViewSize) return links;
  links.sort((a, b) => (getPeerId(a) < getPeerId(b) ? -1 : 1));
  const before = links.filter((link) => getPeerId(link) < core.self.peer);
  const after = links.slice(before.length);
  return [...after, ...before].slice(0, activeViewSize);
}
