import { TokenBucket, type Rate } from '../../model/base/token-bucket.ts';
import { CALL_PROTECTION_MS, type Link } from '../../protocol/link-state.ts';
import type { Hello } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';

/**
 * How long a link counts as new. When a link must be closed to make room, new links are chosen last. The
 * estimate of the cluster size ignores new inbound links.
 */
export const NEW_LINK_MS = 5_000;
/**
 * Limits how often a link is closed to make room. When many peers start with the same seed, each would
 * otherwise displace the previous one before that one has synced.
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
 * Only a peer that can be dialled helps to reconnect the cluster, so the policy prefers such peers. It
 * reserves a few slots for the others, such as peers behind NAT.
 */
export class LinkEvictionPolicy {
  readonly #core: ReplicaCore;
  readonly #limits: ViewLimits;
  readonly #evictions = new TokenBucket(0, EVICTION_RATE);

  constructor(core: ReplicaCore, limits: ViewLimits) {
    this.#core = core;
    this.#limits = limits;
  }

  /** Whether a bucket or a call needs a link. Such a link is never closed to make room. */
  #isNeeded({ hello, calledAt }: Link, now: number): boolean {
    return now - calledAt < CALL_PROTECTION_MS || this.#core.addresses.isPinned(hello?.peer);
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

  /**
   * Decides what happens to a new link if the view is full.
   * @returns `free`, `full`, or the existing link that must be closed
   */
  makeRoom(link: Link, hello: Hello, active: readonly Link[], now: number): 'free' | 'full' | Link {
    const { addresses, options } = this.#core;
    const isRemoteIsolated = hello.links === 0;
    const isUrgent = isRemoteIsolated || link.direction === 'out' || addresses.isPinned(hello.peer);
    const { dialable, undialable } = this.#listEvictable(active, now);
    const outranksUndialable = isUrgent || canBeDialled(link, hello);
    const displacesUndialable = outranksUndialable && undialable.length > 0;
    // The remote peer has other links, so it can look for a free slot elsewhere.
    if (!isUrgent && !displacesUndialable) return 'full';
    if (!this.#evictions.trySpend(now)) return 'full';
    const candidates = displacesUndialable ? undialable : dialable;
    if (candidates.length > 0) return this.#pickLink(candidates, now);
    // Calls must not keep a new peer out. The view shrinks again when they have ended.
    return active.length < options.links ? 'free' : 'full';
  }

  /** Returns an on-demand link that is no longer needed, or a random link if this peer has too many. */
  pickSurplus(active: readonly Link[], now: number): Link | undefined {
    // Only the peer that has dialled an on-demand link knows when its need ends.
    const unused = active.find(
      (link) => link.isOnDemand && link.direction === 'out' && !this.#isNeeded(link, now),
    );
    if (unused) return unused;
    const { degree, maxLinks } = this.#limits;
    const { dialable, undialable } = this.#listEvictable(active, now);
    const view = active.filter(isInView);
    const isOverLimit = view.length > maxLinks;
    if (this.countLinks(view) > degree && dialable.length > 0) return this.#pickLink(dialable, now);
    return isOverLimit && undialable.length > 0 ? this.#pickLink(undialable, now) : undefined;
  }

  /** Picks one of the links, preferably one that is established. */
  #pickLink(links: Link[], now: number): Link {
    const established = links.filter(({ openedAt }) => now - openedAt > NEW_LINK_MS);
    return this.#core.random.pick(established.length > 0 ? established : links) as Link;
  }

  /** Returns the links of the view that no bucket or call needs, and that have no reserved slot. */
  #listEvictable(active: readonly Link[], now: number): LinksByDialability {
    const links = active.filter((link) => isInView(link) && !this.#isNeeded(link, now));
    const reservedSlots = Math.max(1, Math.floor(UNDIALABLE_SHARE * this.#limits.degree));
    return {
      dialable: links.filter((link) => canBeDialled(link)),
      undialable: links.filter((link) => !canBeDialled(link)).slice(reservedSlots),
    };
  }
}

/** Whether a link belongs to the active view. A temporary peer does not, because it cannot be dialled. */
export const isInView = ({ hello, isOnDemand }: Link): boolean => !hello?.temporary && !isOnDemand;

interface LinksByDialability {
  readonly dialable: Link[];
  readonly undialable: Link[];
}

const canBeDialled = (link: Link, hello = link.hello): boolean =>
  link.url !== undefined || typeof hello?.url === 'string';
