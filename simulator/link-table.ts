import type { LinkId } from '../src/model/base/ids.ts';
import type { Random } from '../src/model/base/random.ts';
import type { ReceivedMessage } from '../src/replica/core/inputs-and-effects.ts';

/** One connection between two processes. */
export interface SimLink<Peer> {
  readonly ends: readonly [LinkEnd<Peer>, LinkEnd<Peer>];
}

/** One end of a link, with the state of the messages in flight to it. */
export interface LinkEnd<Peer> {
  readonly peer: Peer;
  readonly incarnation: number;
  readonly link: LinkId;
  readonly random: Random;
  readonly delayMs: readonly [min: number, max: number];
  /** Whether the peer at this end considers the link open. */
  open: boolean;
  /** Arrival time of the last message in flight to this end. Later messages arrive after it. */
  lastArrival: number;
  /** When the last byte in flight to this end has left the sender, if the bandwidth is limited. */
  transmittedAt: number;
  /**
   * An extra delay of `ms` milliseconds for every message to this end of the link. The delay applies until
   * the time `until`.
   */
  lag: { readonly ms: number; readonly until: number };
  /** True once a message to this end has been lost. As with TCP, no later message is delivered. */
  hasLostMessage: boolean;
  /** Deliveries that a `hold` partition is delaying. */
  held: (() => void)[];
  /** The last messages in flight to this end, if the network delivers simultaneous messages together. */
  packet: { readonly sentAt: number; readonly messages: ReceivedMessage[] } | undefined;
  /**
   * The versions of the writes that push messages have carried to this end. Used to detect a write that is
   * pushed twice.
   */
  readonly pushed: Set<string>;
  /** For each write version, the number of graft requests from this end that have not been answered yet. */
  readonly graftCounts: Map<string, number>;
}

/** The local and the remote end of a link. */
type Sides<Peer> = readonly [here: LinkEnd<Peer>, there: LinkEnd<Peer>];

/** The links that are open at one or both ends, in the order in which they were opened. */
export class LinkTable<Peer> {
  /** Keyed by the link id of the local end. Ids are never reused. */
  readonly #sides = new Map<LinkId, Sides<Peer>>();
  readonly #all = new Set<SimLink<Peer>>();
  readonly #byPeer = new Map<Peer, Set<SimLink<Peer>>>();
  readonly #byEnd = new Map<LinkId, SimLink<Peer>>();
  #last = 0;

  get all(): SimLink<Peer>[] {
    return [...this.#all];
  }

  get size(): number {
    return this.#all.size;
  }

  /** Returns the peer's links that are still open at one or both ends. */
  listByPeer(peer: Peer): SimLink<Peer>[] {
    return [...(this.#byPeer.get(peer) ?? [])];
  }

  nextId(): LinkId {
    return ++this.#last as LinkId;
  }

  add(link: SimLink<Peer>): void {
    const [a, b] = link.ends;
    this.#sides.set(a.link, [a, b]).set(b.link, [b, a]);
    this.#all.add(link);
    for (const { peer, link: id } of link.ends) {
      this.#byEnd.set(id, link);
      const links = this.#byPeer.get(peer);
      if (links) links.add(link);
      else this.#byPeer.set(peer, new Set([link]));
    }
  }

  /** Closes one end. The link is removed when both ends are closed. */
  remove({ link: id }: LinkEnd<Peer>): void {
    this.#sides.delete(id);
    const link = this.#byEnd.get(id);
    this.#byEnd.delete(id);
    if (!link) return;
    const hasOpenEnd = link.ends.some((end) => this.#sides.has(end.link));
    if (hasOpenEnd) return;
    this.#all.delete(link);
    for (const { peer } of link.ends) this.#byPeer.get(peer)?.delete(link);
  }

  /** Returns the local and the remote end, if the local end is open. */
  ends(id: LinkId): Sides<Peer> | undefined {
    return this.#sides.get(id);
  }

  /** Returns the n-th link, wrapping around. */
  nth(n: number): SimLink<Peer> | undefined {
    const all = this.all;
    return all[n % Math.max(1, all.length)];
  }
}
