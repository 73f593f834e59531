import { Allowance, type Rate } from '../../model/base/token-bucket.js';
import type { PeerId } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link.js';
import type { Hello } from '../../protocol/messages.js';
import type { Core } from '../core/core.js';
import { spend } from '../core/quotas.js';

/** Who is so young was wanted just now, and is spared; and may be gone as fast as it came, milliseconds. */
export const YOUNG_MS = 5_000;
/** Links that make room for a peer which has none: a few at once, then one in two seconds. */
const DISPLACED: Rate = { most: 16, perMs: 1 / 2_000 };

/** How many links a peer in a crowd wants, and how many it takes. */
export interface Bounds {
  readonly degree: number;
  readonly most: number;
}

/**
 * Who keeps its place in a crowd, by the rules of docs/PROTOCOL.md#views. Whoever likes may come without end, or come and
 * stay, and pass nothing on: so age counts (as Bitcoin Core spares its oldest inbound connections), and what cannot be dialled
 * counts little, but may have nobody else.
 */
export class Places {
  readonly #core: Core;
  readonly #bounds: Bounds;
  readonly #displaced = new Allowance(0, DISPLACED);
  readonly #undialableDisplaced = new Allowance(0, DISPLACED);

  constructor(core: Core, bounds: Bounds) {
    this.#core = core;
    this.#bounds = bounds;
  }

  /** Those that a bucket with a leader needs come on top of the others. */
  free(active: readonly Link[]): Link[] {
    return active.filter(({ hello }) => !this.#core.addresses.isNeeded(hello?.peer));
  }

  /** How many of these links count towards what is wanted: in a sparse cluster none that cannot be dialled. */
  counted(all: readonly Link[]): number {
    const active = this.free(all);
    const undialable = active.filter((link) => !canBeDialled(link)).length;
    return active.length - Math.max(0, undialable - Math.floor(this.#bounds.degree / 4));
  }

  /** Who makes room for somebody who has just come, if anybody does. */
  loserFor(link: Link, hello: Hello, active: readonly Link[], now: number): Link | undefined {
    const { random } = this.#core;
    const isPressing =
      hello.links === 0 || link.direction === 'out' || this.#core.addresses.isNeeded(hello.peer);
    const { dialable, undialable } = this.#displaceable(active);
    if (undialable.length > 0 && (isPressing || canBeDialled(link, hello))) {
      return spend(this.#undialableDisplaced, now, 1) ? random.pick(undialable) : undefined;
    }
    const losers = this.#grown(dialable.length > 0 ? dialable : this.#unnamed(active).dialable, now);
    return isPressing && losers.length > 0 && spend(this.#displaced, now, 1)
      ? random.pick(losers)
      : undefined;
  }

  /** A link that ends if there are too many, at random. */
  surplus(active: readonly Link[], now: number): Link | undefined {
    const { random } = this.#core;
    const { degree, most } = this.#bounds;
    const { dialable, undialable } = this.#displaceable(active);
    const isTooMany = this.counted(active) > degree && dialable.length > 0;
    if (isTooMany) return random.pick(this.#grown(dialable, now));
    return this.free(active).length > most ? random.pick(undialable) : undefined;
  }

  #grown(links: Link[], now: number): Link[] {
    const grown = links.filter(({ openedAt }) => now - openedAt > YOUNG_MS);
    return grown.length > 0 ? grown : links;
  }

  #displaceable(active: readonly Link[]): ByDialling {
    const { degree } = this.#bounds;
    const { dialable, undialable } = this.#unnamed(active);
    return {
      dialable: dialable.slice(Math.floor(degree / 2)),
      undialable: undialable.slice(Math.max(1, Math.floor(degree / 4))),
    };
  }

  /** Oldest first. */
  #unnamed(active: readonly Link[]): ByDialling {
    const named = this.#namedPeers();
    const links = this.free(active).filter(({ hello }) => hello && !named.has(hello.peer));
    links.sort((a, b) => a.openedAt - b.openedAt);
    return {
      dialable: links.filter((link) => canBeDialled(link)),
      undialable: links.filter((link) => !canBeDialled(link)),
    };
  }

  /** Peers behind the addresses that the config or an addPeer names. */
  #namedPeers(): Set<PeerId> {
    const named = new Set<PeerId>();
    for (const { record } of this.#core.addresses.active()) {
      if (record.source !== 'gossip' && record.id !== undefined) named.add(record.id);
    }
    return named;
  }
}

interface ByDialling {
  readonly dialable: Link[];
  readonly undialable: Link[];
}

const canBeDialled = ({ url, hello }: Link, introduced = hello): boolean =>
  url !== undefined || typeof introduced?.url === 'string';
