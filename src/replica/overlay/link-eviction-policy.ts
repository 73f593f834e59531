import { TokenBucket, type Rate } from '../../model/base/token-bucket.js';
import type { PeerId } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link-state.js';
import type { Hello } from '../../protocol/messages.js';
import type { ReplicaCore } from '../core/replica-core.js';
import { trySpend } from '../core/rate-limits.js';

/**
 * How long a link counts as new. When a link must be closed to make room, new links are chosen last. The
 * estimate of the cluster size ignores new inbound links.
 */
export const NEW_LINK_MS = 5_000;
/**
 * Limits how often an existing link is closed to make room for a new link: a small burst, then one every two
 * seconds.
 */
const EVICTION_RATE: Rate = { burst: 16, perMs: 1 / 2_000 };
/** The share of a partial view that is reserved for peers without a dialable address. */
const UNDIALABLE_SHARE = 0.25;

/** The target and the maximum number of links in a partial view. */
export interface ViewLimits {
  readonly degree: number;
  readonly maxLinks: number;
}

/**
 * Chooses which link to drop from a partial view (docs/internals/gossip.md#partial-views).
 *
 * An attacker can open any number of connections and then forward nothing. The policy therefore protects the
 * oldest links, as Bitcoin Core does. It also prefers peers that can be dialled, while reserving a few slots
 * for peers that cannot.
 */
export class LinkEvictionPolicy {
  readonly #core: ReplicaCore;
  readonly #limits: ViewLimits;
  readonly #evictions = new TokenBucket(0, EVICTION_RATE);
  readonly #undialableEvictions = new TokenBucket(0, EVICTION_RATE);

  constructor(core: ReplicaCore, limits: ViewLimits) {
    this.#core = core;
    this.#limits = limits;
  }

  /**
   * Returns the links that count towards the limits. Links that a bucket needs at either end are
   * exempt. So are links to temporary peers, which cannot replace a closed link by linking to each other.
   */
  listUnpinned(active: readonly Link[]): Link[] {
    return active.filter((link) => isInView(link) && !this.#isPinned(link));
  }

  #isPinned({ hello }: Link): boolean {
    return this.#core.addresses.isPinned(hello?.peer);
  }

  /**
   * Returns the number of links that count towards the target size of the partial view. At most a quarter of
   * that target can be filled by links to peers that have no dialable address.
   */
  countLinks(active: readonly Link[]): number {
    const undialable = active.filter((link) => !canBeDialled(link)).length;
    const reservedSlots = Math.floor(UNDIALABLE_SHARE * this.#limits.degree);
    const dialable = active.length - undialable;
    return dialable + Math.min(undialable, reservedSlots);
  }

  /** Returns the link to close to make room for a new link, or `undefined` if no link may be closed. */
  pickVictim(link: Link, hello: Hello, active: readonly Link[], now: number): Link | undefined {
    const { random } = this.#core;
    const isRemoteIsolated = hello.links === 0;
    const isUrgent =
      isRemoteIsolated || link.direction === 'out' || this.#core.addresses.isPinned(hello.peer);
    const { dialable, undialable } = this.#listEvictable(active);
    const outranksUndialable = isUrgent || canBeDialled(link, hello);
    if (outranksUndialable && undialable.length > 0) {
      if (!trySpend(this.#undialableEvictions, now, 1)) return undefined;
      return random.pick(undialable);
    }
    // The remote peer has other links, so it can look for a free slot elsewhere.
    if (!isUrgent) return undefined;
    // The oldest links lose their protection if there are no others.
    const candidates = dialable.length > 0 ? dialable : this.#listDiscovered(active).dialable;
    if (candidates.length === 0) return undefined;
    if (!trySpend(this.#evictions, now, 1)) return undefined;
    return random.pick(this.#preferEstablished(candidates, now));
  }

  /** Returns an on-demand link that is no longer needed, or a random link if this peer has too many. */
  pickSurplus(active: readonly Link[], now: number): Link | undefined {
    // Only the peer that has dialled an on-demand link knows when its need ends.
    const unused = active.find(
      (link) => link.isOnDemand && link.direction === 'out' && !this.#isPinned(link),
    );
    if (unused) return unused;
    const { random } = this.#core;
    const { degree, maxLinks } = this.#limits;
    const { dialable, undialable } = this.#listEvictable(active);
    const isTooMany = this.countLinks(this.listUnpinned(active)) > degree && dialable.length > 0;
    if (isTooMany) return random.pick(this.#preferEstablished(dialable, now));
    return this.listUnpinned(active).length > maxLinks ? random.pick(undialable) : undefined;
  }

  #preferEstablished(links: Link[], now: number): Link[] {
    const established = links.filter(({ openedAt }) => now - openedAt > NEW_LINK_MS);
    return established.length > 0 ? established : links;
  }

  #listEvictable(active: readonly Link[]): LinksByDialability {
    const { degree } = this.#limits;
    const { dialable, undialable } = this.#listDiscovered(active);
    // The oldest links of each kind are protected.
    const protectedDialable = Math.floor(degree / 2);
    const protectedUndialable = Math.max(1, Math.floor(UNDIALABLE_SHARE * degree));
    return { dialable: dialable.slice(protectedDialable), undialable: undialable.slice(protectedUndialable) };
  }

  /** Returns the unpinned links, oldest first. Links to seed peers are left out. */
  #listDiscovered(active: readonly Link[]): LinksByDialability {
    const seeds = this.#listSeedPeers();
    const links = this.listUnpinned(active).filter(({ hello }) => hello && !seeds.has(hello.peer));
    links.sort((a, b) => a.openedAt - b.openedAt);
    return {
      dialable: links.filter((link) => canBeDialled(link)),
      undialable: links.filter((link) => !canBeDialled(link)),
    };
  }

  /** Returns the peers whose addresses came from the config or from `addPeer`. */
  #listSeedPeers(): Set<PeerId> {
    const seeds = new Set<PeerId>();
    for (const { record } of this.#core.addresses.active()) {
      if (record.source !== 'gossip' && record.id !== undefined) seeds.add(record.id);
    }
    return seeds;
  }
}

/** Whether a link belongs to the active view. */
export const isInView = ({ hello, isOnDemand }: Link): boolean => !hello?.temporary && !isOnDemand;

interface LinksByDialability {
  readonly dialable: Link[];
  readonly undialable: Link[];
}

const canBeDialled = (link: Link, hello = link.hello): boolean =>
  link.url !== undefined || typeof hello?.url === 'string';
