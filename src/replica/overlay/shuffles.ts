import { getBackoffMs } from '../../model/base/backoff.ts';
import type { LinkId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Shuffle, Shuffled } from '../../protocol/messages.ts';
import { gossipLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { type Discovery, toAddresses } from './discovery.ts';
import type { PartialView } from './partial-view.ts';

/** The average interval between shuffles. It doubles each time, because a passive view soon has enough addresses. */
const SHUFFLE_BACKOFF = { firstMs: 10_000, maxMs: 300_000 };
/**
 * The number of hops in a shuffle's random walk. That is enough for the walk to end at a nearly random peer.
 */
const HOPS = 4;
/**
 * The number of addresses that a shuffle carries from the active view and from the passive view, as in
 * HyParView. A shuffle also carries the sender's own address, unless the sender is temporary.
 */
const ACTIVE_SAMPLES = 3;
const PASSIVE_SAMPLES = 4;
/**
 * The number of shuffles remembered so that their responses can be routed back. That is enough for about 30
 * seconds of shuffles from all neighbours.
 */
const MAX_ROUTES = 2_048;

/**
 * The path of a shuffle through this peer. `to` is the link on which this peer sent the shuffle. `from` holds
 * the link on which the shuffle arrived, and the shuffle's id on that link. `from` is `undefined` if this
 * peer started the shuffle.
 */
interface Route {
  readonly to: LinkId;
  readonly from: { readonly link: LinkId; readonly id: number } | undefined;
}

/**
 * Regularly swaps addresses with a random peer, so that the passive view (the addresses of peers that are not
 * neighbours) remains a random sample of the cluster.
 */
export class Shuffles {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #discovery: Discovery;
  readonly #routes = new Map<number, Route>();
  #lastId = 0;
  #rounds = 0;
  #dueAt = 0;

  constructor(core: ReplicaCore, view: PartialView, discovery: Discovery) {
    this.#core = core;
    this.#view = view;
    this.#discovery = discovery;
  }

  /** Starts a shuffle if one is due, and returns the next wake time. */
  wake(turn: Turn): number {
    if (!this.#core.isPartialView) return Infinity;
    // Shuffles carry the estimates of the cluster's size, which must agree before a return to a full mesh.
    if (this.#view.isSmall) {
      this.#rounds = 0;
      this.#dueAt = Math.min(this.#dueAt, turn.now + 2 * SHUFFLE_BACKOFF.firstMs);
    }
    if (turn.now < this.#dueAt) return this.#dueAt;
    this.#rounds++;
    this.#dueAt = turn.now + this.#core.random.jitter(getBackoffMs(SHUFFLE_BACKOFF, this.#rounds));
    const link = this.#core.random.pick(gossipLinks(this.#core));
    if (!link) return this.#dueAt;
    const { options, self } = this.#core;
    // Other peers would take the address of a temporary peer for that of a member, and wait for it.
    const ownUrl = options.temporary ? null : options.url;
    const addresses = [
      ...toAddresses(ownUrl, self.peer, options.name),
      ...this.#discovery.sampleNeighbours(ACTIVE_SAMPLES, link),
      ...this.#discovery.samplePassive(PASSIVE_SAMPLES),
    ];
    this.#send(turn, link, { hops: HOPS - 1, addresses }, undefined);
    return this.#dueAt;
  }

  #send(
    turn: Turn,
    to: Link,
    { hops, addresses }: Pick<Shuffle, 'hops' | 'addresses'>,
    from: Route['from'],
  ): void {
    const id = ++this.#lastId;
    this.#routes.set(id, { to: to.id, from });
    this.#routes.delete(id - MAX_ROUTES);
    turn.send(to, { type: 'shuffle', id, hops, partialViewPeers: this.#view.advertisedPeerCount, addresses });
  }

  onShuffle(turn: Turn, link: Link, { id, hops, partialViewPeers, addresses }: Shuffle): void {
    link.partialViewPeers = partialViewPeers;
    const onwardLinks = gossipLinks(this.#core).filter((candidate) => candidate !== link);
    const next = hops > 0 ? this.#core.random.pick(onwardLinks) : undefined;
    if (next) {
      const hopsLeft = hops - 1;
      this.#send(turn, next, { hops: hopsLeft, addresses }, { link: link.id, id });
      return;
    }
    const sample = this.#discovery.samplePassive(addresses.length, addresses);
    this.#discovery.learn(link, addresses);
    turn.send(link, {
      type: 'shuffled',
      id,
      partialViewPeers: this.#view.advertisedPeerCount,
      addresses: sample,
    });
  }

  onShuffleResponse(turn: Turn, link: Link, { id, partialViewPeers, addresses }: Shuffled): void {
    const route = this.#routes.get(id);
    if (route?.to !== link.id) return;
    this.#routes.delete(id);
    link.partialViewPeers = partialViewPeers;
    // This peer started the shuffle.
    if (!route.from) {
      this.#discovery.learn(link, addresses);
      return;
    }
    const back = this.#core.links.get(route.from.link);
    if (back) {
      turn.send(back, {
        type: 'shuffled',
        id: route.from.id,
        partialViewPeers: this.#view.advertisedPeerCount,
        addresses,
      });
    }
  }
}
