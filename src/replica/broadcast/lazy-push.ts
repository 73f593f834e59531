import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import type { Have } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, carriesWrites, MAX_LINKS_FACTOR, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { remoteHas } from '../sync/remote-vectors.ts';
import { type DotsByBucket, getOrCreateVector } from './dots-by-bucket.ts';
import { isZoneRouted } from './zone-routes.ts';

/** Prunes and urgent announcements wait for this share of the interval, so that several share a message. */
const URGENT_SHARE = 0.1;
/** The random part of the interval. The end of a link that announces first saves the other end its message. */
const INTERVAL_JITTER = 0.25;

/**
 * Implements Plumtree's lazy push. In each round, this peer sends a `have` with its new writes to the neighbours
 * that are not known to have them.
 *
 * An open link loses no push, so the regular rounds are rare. They only cover a peer that has failed without
 * closing its links. A closed link, a missed write or a prune makes the next round urgent.
 */
export class LazyPush {
  readonly #core: ReplicaCore;
  #unannounced: DotsByBucket = new Map();
  /** For each link that has opened during the pending round, the writes of that round that preceded it. */
  readonly #earlierWrites = new Map<Link, DotsByBucket>();
  #announceAt = Infinity;
  #isUrgent = false;
  /** The pending prunes of each link, by placed bucket. `undefined` represents all other buckets. */
  readonly #prunes = new Map<Link, Map<BucketName | undefined, Set<WriterId>>>();
  #pruneAt = Infinity;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Schedules a `have` for new local or received writes. Call it after pushing them. */
  announce(turn: Turn, bucket: BucketState, writerId: WriterId, seqs: Intervals): void {
    if (this.#announceAt === Infinity) {
      // A round without a message would only wake the process.
      if (!this.#isMissedByNeighbour(bucket, writerId, seqs)) return;
      const { options, random } = this.#core;
      this.#announceAt = turn.now + options.lazyPushIntervalMs * (1 - INTERVAL_JITTER * random.float());
    }
    getOrCreateVector(this.#unannounced, bucket).addAll(writerId, seqs);
  }

  #isMissedByNeighbour(bucket: BucketState, writerId: WriterId, seqs: Intervals): boolean {
    for (const link of this.#core.links.values()) {
      if (!carriesWrites(this.#core, link, bucket.name)) continue;
      if (!remoteHas(link, bucket, writerId, seqs)) return true;
    }
    return false;
  }

  /**
   * Leaves the writes so far to the version vectors that a new link exchanges. A `have` would cause a graft besides
   * the delta, and that graft would add the link to a tree that is not broken.
   */
  onLinkUp(link: Link): void {
    if (this.#unannounced.size === 0) return;
    const earlier: DotsByBucket = new Map();
    for (const [bucket, dots] of this.#unannounced) earlier.set(bucket, dots.clone());
    this.#earlierWrites.set(link, earlier);
  }

  /** Makes the pending round urgent, because the neighbours may have missed its writes. */
  hurry({ now }: Turn): void {
    if (this.#announceAt === Infinity) return;
    this.#isUrgent = true;
    this.#announceAt = Math.min(this.#announceAt, now + this.#urgentDelayMs);
  }

  get #urgentDelayMs(): number {
    return URGENT_SHARE * this.#core.options.lazyPushIntervalMs;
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
    const neighbours = this.#listLinks(bucket).filter((link) => !isZoneRouted(this.#core, link));
    const offered = new VersionVector([[writerId, seqs]]);
    for (const link of new Set([...neighbours, ...gateways])) {
      if (!link.shared.has(bucket.name) || remoteHas(link, bucket, writerId, seqs)) continue;
      this.#send(turn, link, { type: 'have', buckets: [[bucket.name, offered]], onRequest: true });
    }
  }

  /** Schedules a `prune`, which asks the remote peer to stop pushing the writes of the given writer. */
  prune(turn: Turn, link: Link, { name }: BucketState, writerId: WriterId): void {
    const byBucket = getOrCreate(this.#prunes, link, () => new Map());
    const placedBucket = this.#core.placement.isPlaced(name) ? name : undefined;
    const writerIds = getOrCreate(byBucket, placedBucket, () => new Set());
    writerIds.add(writerId);
    this.#pruneAt = Math.min(this.#pruneAt, turn.now + this.#urgentDelayMs);
  }

  forget(bucket: BucketState): void {
    this.#unannounced.delete(bucket);
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#pruneAt) this.#sendPrunes(turn);
    if (turn.now >= this.#announceAt) this.#sendHaves(turn);
  }

  nextWakeAt(): number {
    return Math.min(this.#pruneAt, this.#announceAt);
  }

  #sendPrunes(turn: Turn): void {
    this.#pruneAt = Infinity;
    for (const [link, byBucket] of this.#prunes) {
      for (const [bucket, writerIds] of byBucket) {
        this.#core.counters.prunesSent++;
        turn.send(link, { type: 'prune', writerIds: [...writerIds], ...(bucket && { bucket }) });
      }
    }
    this.#prunes.clear();
  }

  #sendHaves(turn: Turn): void {
    const rowsByLink = new Map<Link, [BucketName, VersionVector][]>();
    for (const [bucket, unannounced] of this.#unannounced) {
      const links = this.#listLinks(bucket);
      const targets = this.#isUrgent ? links : selectTargets(this.#core, links);
      for (const link of targets) {
        const earlier = this.#earlierWrites.get(link)?.get(bucket);
        const dots = earlier ? unannounced.minus(earlier) : unannounced;
        if (dots.size === 0) continue;
        const known = link.vectors.get(bucket.name);
        if (known && dots.within(known)) continue;
        getOrCreate(rowsByLink, link, () => []).push([bucket.name, dots]);
      }
    }
    this.#unannounced = new Map();
    this.#earlierWrites.clear();
    this.#announceAt = Infinity;
    this.#isUrgent = false;
    for (const [link, buckets] of rowsByLink) {
      this.#send(turn, link, { type: 'have', buckets, onRequest: false });
    }
  }

  #listLinks({ name }: BucketState): Link[] {
    return activeLinks(this.#core).filter((link) => carriesWrites(this.#core, link, name));
  }

  #send(turn: Turn, link: Link, have: Have): void {
    if (!canPush(link)) {
      turn.emit({ kind: 'congested', link });
      return;
    }
    this.#core.counters.havesSent++;
    turn.send(link, have);
  }
}

const getPeerId = ({ hello }: Link): string => hello?.peer ?? '';

/**
 * Selects the links for a regular round. In a full mesh with more links than a partial view allows, these lead
 * to the `activeViewSize` peers whose ids follow that of this peer.
 *
 * Every peer then receives `have` messages from the same number of peers, and the traffic per peer does not
 * grow with the mesh. With a random selection, some peers would get no `have` at all.
 */
function selectTargets(core: ReplicaCore, links: Link[]): Link[] {
  const { activeViewSize } = core.options;
  if (core.isPartialView || links.length <= MAX_LINKS_FACTOR * activeViewSize) return links;
  links.sort((a, b) => (getPeerId(a) < getPeerId(b) ? -1 : 1));
  const before = links.filter((link) => getPeerId(link) < core.self.peer);
  const after = links.slice(before.length);
  return [...after, ...before].slice(0, activeViewSize);
}
