import type { Link } from '../../protocol/link.js';
import type { Hello } from '../../protocol/messages.js';
import type { SampleLimit } from '../../protocol/address-book.js';
import { activeLinks, type ReplicaCore, linkedPeers } from '../core/shared-state.js';
import { LinkEvictionPolicy, NEW_LINK_MS } from './link-eviction-policy.js';
import type { Liveness } from './failure-detector.js';

/** Below this part of `fullMeshMaxPeers` a crowd is none any more: who sits near the bound changes nothing for a while. */
const HYSTERESIS = 0.8;
/** About so often a link beyond the wanted number ends, milliseconds. */
const TRIM_MS = 1_000;
/**
 * Decides between a full mesh and a partial view, and sizes the latter: an *active view* of a few links and a
 * *passive view* of addresses (docs/internals/protocol.md#views). In HyParView (Leitão, Pereira and Rodrigues, 2007)
 * views are always full and each join evicts a link. Here most joins evict none.
 */
export class PartialView {
  readonly #core: ReplicaCore;
  readonly #liveness: Liveness;
  readonly #evictionPolicy: LinkEvictionPolicy;
  /** Live peers that we know, as far as we know. */
  #known = 0;
  #trimAt = 0;

  constructor(core: ReplicaCore, liveness: Liveness) {
    this.#core = core;
    this.#liveness = liveness;
    this.#evictionPolicy = new LinkEvictionPolicy(core, this);
  }

  /** What we tell neighbours: how many live peers we know, if we keep links to a few only. */
  get advertisedPeerCount(): number {
    return this.#core.isPartialView ? this.#known : 0;
  }

  /** Up to so many other peers all are linked to all. */
  get #fullMeshLimit(): number {
    return Math.min(this.#core.options.fullMeshMaxPeers, this.#core.options.links);
  }

  /** Links at a time. */
  get maxLinks(): number {
    const { links, activeViewSize } = this.#core.options;
    return this.#core.isPartialView ? Math.min(links, Math.ceil(1.5 * activeViewSize)) : links;
  }

  /** In a crowd, how many links are kept: below `most`, so that there is room for newcomers, unless that is next to none. */
  get degree(): number {
    return Math.min(
      this.#core.options.activeViewSize,
      Math.max(this.maxLinks - 1, Math.min(2, this.maxLinks)),
    );
  }

  /** In a crowd, how many links are too few. */
  get minLinks(): number {
    return Math.ceil(0.75 * this.degree);
  }

  /** How many links we have that count towards what is wanted. */
  get linkCount(): number {
    return this.#evictionPolicy.countLinks(activeLinks(this.#core));
  }

  /** How many addresses are kept, and which of them do not make room. */
  getSampleLimit(): SampleLimit {
    const capacity = this.#core.isPartialView ? 2 * this.#core.options.fullMeshMaxPeers : Infinity;
    return { capacity, isLinked: linkedPeers(this.#core) };
  }

  /**
   * Looks anew how many there are. Hearsay alone makes no crowd: half of a mesh must be linked to us, or more than half of
   * our neighbours say that they are in one, as a newcomer knows hardly anybody. Of those who dialled us only those who
   * have stayed for a while count: else a storm of strangers that come and go would make a crowd of a few.
   * @returns when the next one counts
   */
  #update(now: number): number {
    const links = activeLinks(this.#core);
    const isYoung = ({ direction, openedAt }: Link): boolean =>
      direction === 'in' && now - openedAt <= NEW_LINK_MS;
    const settled = links.filter((link) => !isYoung(link));
    const wasPartialView = this.#core.isPartialView;
    this.#known = this.#countLive(links, settled);
    this.#core.isPartialView = this.#needsPartialView(settled, this.#known);
    // Who is wanted now is not the first to go.
    if (this.#core.isPartialView && !wasPartialView) this.#trimAt = now + TRIM_MS;
    return Math.min(...links.filter(isYoung).map(({ openedAt }) => openedAt + NEW_LINK_MS + 1));
  }

  #needsPartialView(links: readonly Link[], known: number): boolean {
    if (!this.#core.options.discovery) return false;
    const claimed = computeMedian(links.map(({ partialViewPeers }) => partialViewPeers));
    const limit = this.#fullMeshLimit;
    const few = HYSTERESIS * limit;
    if (this.#core.isPartialView) return Math.max(claimed, known) >= few;
    return (claimed > 0 && claimed >= few) || (known > limit && links.length >= limit / 2);
  }

  /** Of those that are linked to us only these may count. */
  #countLive(links: readonly Link[], counting = links): number {
    const live = new Set<string>();
    // Somebody who has dialled us while we were about to: whose address it is was not proven, but is plain.
    const linkedAt = new Set<string | null | undefined>();
    for (const { hello } of counting) if (hello) live.add(hello.peer);
    for (const { hello, url } of links) linkedAt.add(url).add(hello?.url);
    for (const { record, failures } of this.#core.addresses.active()) {
      const { id, url } = record;
      if (id === undefined && linkedAt.has(url)) continue;
      if (failures === 0 && (id === undefined || !this.#liveness.isDown(id))) live.add(id ?? url);
    }
    return live.size;
  }

  /**
   * Whether there is room for the peer that has introduced itself; else which link makes room for it. Somebody who has no
   * other link always finds room, and whoever we dialled was wanted.
   */
  findSlot(link: Link, hello: Hello, now: number): boolean | Link {
    const active = activeLinks(this.#core);
    if (
      active.length < this.#core.options.links &&
      this.#evictionPolicy.listUnpinned(active).length < this.maxLinks
    )
      return true;
    return this.#core.isPartialView && (this.#evictionPolicy.pickVictim(link, hello, active, now) ?? false);
  }

  /**
   * In a crowd, links beyond the wanted number end, one by one, at random.
   * @returns when there is more to do
   */
  wake(now: number, end: (link: Link) => void): number {
    const settledAt = this.#update(now);
    const surplus = this.#core.isPartialView
      ? this.#evictionPolicy.pickSurplus(activeLinks(this.#core), now)
      : undefined;
    if (!surplus) return settledAt;
    if (now >= this.#trimAt) {
      this.#trimAt = now + TRIM_MS * (0.5 + this.#core.random.float());
      end(surplus);
    }
    return Math.min(this.#trimAt, settledAt);
  }
}

/** The middle one; of an even number, the lower of the two in the middle: more than half say as much. */
function computeMedian(numbers: number[]): number {
  numbers.sort((a, b) => a - b);
  return numbers[(numbers.length - 1) >> 1] ?? 0;
}
