import type { Link } from '../../protocol/link-state.ts';
import type { Hello } from '../../protocol/messages.ts';
import type { SampleLimit } from '../../protocol/address-book.ts';
import { activeLinks, MAX_LINKS_FACTOR, type ReplicaCore, linkedPeers } from '../core/replica-core.ts';
import { isInView, LinkEvictionPolicy, NEW_LINK_MS } from './link-eviction-policy.ts';
import type { Liveness } from './failure-detector.ts';

/**
 * A partial view switches back to a full mesh only when the cluster shrinks below this fraction of
 * `fullMeshMaxPeers`. The margin prevents flapping between the two modes.
 */
const HYSTERESIS = 0.8;
/** The average interval at which surplus links are closed. */
const TRIM_MS = 1_000;
/** Temporary peers and on-demand links may use this fraction of `limits.links`. The rest is reserved. */
const EXTRA_LINK_SHARE = 0.75;
/** A peer dials below this fraction of the target size. Inbound links fill the rest of the view. */
const MIN_LINK_SHARE = 0.75;
/** The passive view has room for a whole cluster of the supported size. */
const MIN_PASSIVE_VIEW = 128;

/**
 * Chooses between a full mesh and a partial view, and sets the size of the partial view. A partial view
 * consists of an *active view* of a few links and a *passive view* of spare addresses
 * (docs/internals/gossip.md#partial-views).
 *
 * In HyParView (Leitão, Pereira and Rodrigues, 2007), active views are always full, so an existing link must
 * be closed whenever a peer joins. Rumeur leaves spare slots, so most peers can join without closing any
 * link.
 */
export class PartialView {
  readonly #core: ReplicaCore;
  readonly #liveness: Liveness;
  readonly #evictionPolicy: LinkEvictionPolicy;
  /** The estimated number of live peers. */
  #livePeers = 0;
  #trimAt = 0;

  constructor(core: ReplicaCore, liveness: Liveness) {
    this.#core = core;
    this.#liveness = liveness;
    this.#evictionPolicy = new LinkEvictionPolicy(core, this);
  }

  /**
   * The cluster size that this peer reports to its neighbours. It is the estimated number of live peers in a
   * partial view, and 0 in a full mesh.
   */
  get advertisedPeerCount(): number {
    return this.#core.isPartialView ? this.#livePeers : 0;
  }

  /** The maximum number of other peers in a full mesh. */
  get #fullMeshLimit(): number {
    return Math.min(this.#core.options.fullMeshMaxPeers, this.#core.options.links);
  }

  /** Whether this peer knows few enough live peers to return to a full mesh. */
  get isSmall(): boolean {
    return this.#livePeers < HYSTERESIS * this.#fullMeshLimit;
  }

  get maxLinks(): number {
    const { links, activeViewSize } = this.#core.options;
    if (!this.#core.isPartialView) return links;
    return Math.min(links, Math.ceil(MAX_LINKS_FACTOR * activeViewSize));
  }

  /**
   * The target number of links in a partial view. It stays below `maxLinks` to leave a slot for joining
   * peers, unless `maxLinks` is very small.
   */
  get degree(): number {
    const { maxLinks } = this;
    const usableLinks = maxLinks > 2 ? maxLinks - 1 : maxLinks;
    return Math.min(this.#core.options.activeViewSize, usableLinks);
  }

  /** In a partial view, this peer dials more addresses whenever it has fewer links than this. */
  get minLinks(): number {
    return Math.ceil(MIN_LINK_SHARE * this.degree);
  }

  /** The number of links that count towards the target size of the partial view. */
  get linkCount(): number {
    return this.#evictionPolicy.countLinks(activeLinks(this.#core).filter(isInView));
  }

  /** Returns the capacity of the address book, and which addresses must stay in it when it is full. */
  getSampleLimit(): SampleLimit {
    const passiveView = Math.max(MIN_PASSIVE_VIEW, 2 * this.#core.options.fullMeshMaxPeers);
    const capacity = this.#core.isPartialView ? passiveView : Infinity;
    return { capacity, isLinked: linkedPeers(this.#core) };
  }

  /**
   * Counts the live peers, and chooses between a full mesh and a partial view.
   *
   * Gossiped addresses alone never trigger a switch to a partial view. A new peer may know only a few
   * addresses, so it also switches if most of its neighbours report that they use a partial view.
   *
   * New inbound links are ignored, so that a burst of short-lived connections cannot switch a small cluster
   * to a partial view.
   * @returns the time at which the next new inbound link becomes old enough to count
   */
  update(now: number): number {
    const links = activeLinks(this.#core).filter(({ hello }) => !hello?.temporary);
    const isNewInbound = ({ direction, openedAt }: Link): boolean =>
      direction === 'in' && now - openedAt <= NEW_LINK_MS;
    const settled = links.filter((link) => !isNewInbound(link));
    const wasPartialView = this.#core.isPartialView;
    this.#livePeers = this.#countLive(links, settled);
    this.#core.isPartialView = this.#needsPartialView(settled, this.#livePeers);
    // Do not close surplus links immediately after switching to a partial view.
    if (this.#core.isPartialView && !wasPartialView) this.#trimAt = now + TRIM_MS;
    const settleTimes = links.filter(isNewInbound).map(({ openedAt }) => openedAt + NEW_LINK_MS + 1);
    return Math.min(...settleTimes);
  }

  #needsPartialView(links: readonly Link[], livePeers: number): boolean {
    if (!this.#core.options.discovery) return false;
    const claimed = computeMedian(links.map(({ partialViewPeers }) => partialViewPeers));
    const limit = this.#fullMeshLimit;
    const lowerLimit = HYSTERESIS * limit;
    if (this.#core.isPartialView) return Math.max(claimed, livePeers) >= lowerLimit;
    // Most neighbours use a partial view.
    if (claimed > 0 && claimed >= lowerLimit) return true;
    if (livePeers <= limit) return false;
    // Gossiped addresses can be stale, so the links, the members or the seeds must confirm the size.
    if (links.length >= limit / 2) return true;
    const { addresses, members, options } = this.#core;
    const seeds = [...addresses.active()].filter(({ record }) => record.source !== 'gossip');
    return Math.max(members.listActive().length, seeds.length) > options.fullMeshMaxPeers;
  }

  /**
   * Counts the distinct live peers. A peer is live if `settled` contains a link to it, or if it has a
   * healthy address.
   */
  #countLive(links: readonly Link[], settled: readonly Link[]): number {
    const live = new Set<string>();
    // If a neighbour advertises the same URL as an unverified address, that address almost certainly belongs
    // to the neighbour. Do not count it as a second peer.
    const linkedAt = new Set<string | null | undefined>();
    for (const { hello } of settled) {
      if (hello) live.add(hello.peer);
    }
    for (const { hello, url } of links) linkedAt.add(url).add(hello?.url);
    for (const { record, failures } of this.#core.addresses.active()) {
      const { id, url } = record;
      if (record.temporary || failures > 0) continue;
      if (id === undefined && linkedAt.has(url)) continue;
      if (id !== undefined && this.#liveness.isDown(id)) continue;
      live.add(id ?? url);
    }
    return live.size;
  }

  /**
   * Finds room for a new link. An existing link is closed to make room only if the remote peer has no other
   * links, or if this peer dialled the new link.
   * @returns `free`, `full`, or the existing link that must be closed to free a slot
   */
  findSlot(link: Link, hello: Hello, now: number): 'free' | 'full' | Link {
    const active = activeLinks(this.#core);
    const { links } = this.#core.options;
    const isBelowLimit = active.length < links;
    const extra = active.filter((existing) => !isInView(existing));
    const hasExtraSlot = isBelowLimit && extra.length < EXTRA_LINK_SHARE * links;
    if (hello.temporary) return hasExtraSlot ? 'free' : 'full';
    if (link.isOnDemand && hasExtraSlot) return 'free';
    // A voter or a holder that this peer needs may also use the reserve.
    if (link.isOnDemand && !this.#core.addresses.isPinned(hello.peer)) return 'full';
    if (isBelowLimit && active.length - extra.length < this.maxLinks) return 'free';
    if (!this.#core.isPartialView) return 'full';
    return this.#evictionPolicy.makeRoom(link, hello, active, now);
  }

  /**
   * In a partial view, closes random surplus links one at a time.
   * @returns the next wake time
   */
  trim(now: number, closeLink: (link: Link) => void): number {
    if (!this.#core.isPartialView) return Infinity;
    const surplus = this.#evictionPolicy.pickSurplus(activeLinks(this.#core), now);
    if (!surplus) return Infinity;
    if (now >= this.#trimAt) {
      this.#trimAt = now + this.#core.random.jitter(TRIM_MS);
      closeLink(surplus);
    }
    return this.#trimAt;
  }
}

/**
 * Returns the lower median, so that more than half of the numbers are greater than or equal to the result.
 */
function computeMedian(numbers: number[]): number {
  numbers.sort((a, b) => a - b);
  const middle = Math.floor((numbers.length - 1) / 2);
  return numbers[middle] ?? 0;
}
