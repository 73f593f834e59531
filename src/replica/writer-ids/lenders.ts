import type { PeerId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import { activeLinks, linkedPeers, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** The neighbours that lend writer ids, and this peer's open request to one of them. */
export class Lenders {
  readonly #core: ReplicaCore;
  /** How many ids each neighbour offers. `null` means that it neither lends nor accepts ids. */
  readonly #offers = new WeakMap<Link, number | null>();
  #asked: Link | undefined;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  #listCandidates(): Link[] {
    return activeLinks(this.#core).filter((link) => !link.hello?.temporary);
  }

  #getOffer(link: Link): number {
    return this.#offers.get(link) ?? 0;
  }

  onOffer(link: Link, count: number | null): void {
    this.#offers.set(link, count);
  }

  /** Requests an id from the neighbour that offers the most, if it offers at least `minOffer`. */
  request(turn: Turn, minOffer: number): void {
    if (this.#asked) return;
    const [fullest] = this.#listCandidates().sort((a, b) => this.#getOffer(b) - this.#getOffer(a));
    if (!fullest || this.#getOffer(fullest) < minOffer) return;
    this.#asked = fullest;
    turn.send(fullest, { type: 'writerRequest' });
  }

  /** Returns whether a request was open on the link. */
  endRequest(link: Link): boolean {
    if (this.#asked !== link) return false;
    this.#asked = undefined;
    return true;
  }

  /** Whether a lender offers an id, or may soon do so. */
  mayLend(now: number): boolean {
    if (this.#asked) return true;
    const mayHaveIds = (link: Link): boolean => !this.#offers.has(link) || this.#getOffer(link) > 0;
    return this.#listCandidates().some(mayHaveIds) || this.#expectsLink(now);
  }

  /** Whether a dial is under way or due, to an address that has not failed. */
  #expectsLink(now: number): boolean {
    const { addresses, options, isPartialView } = this.#core;
    if (options.usesDns && addresses.size === 0) return true;
    if ([...addresses.active()].some(({ dialing, failures }) => dialing && failures === 0)) return true;
    // A partial view never dials most of its addresses.
    if (isPartialView) return false;
    const idle = [...addresses.idle(linkedPeers(this.#core))];
    return idle.some(({ failures, dueAt }) => failures === 0 && dueAt <= now);
  }

  /** Chooses the neighbour that gets the ids of this peer: a member if possible, because it runs longest. */
  findRecipient(isSuspect: (peer: PeerId) => boolean): Link | undefined {
    const responsive = this.#listCandidates().filter(({ hello }) => hello && !isSuspect(hello.peer));
    const accepting = responsive.filter((link) => typeof this.#offers.get(link) === 'number');
    const member = accepting.find(({ hello }) => hello && this.#core.members.get(hello.peer));
    return member ?? accepting[0];
  }
}
