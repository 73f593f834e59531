import type { LinkId } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link.js';
import type { Shuffle, Shuffled } from '../../protocol/messages.js';
import { activeLinks, type ReplicaCore } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import { type Discovery, toAddresses } from './discovery.js';
import type { PartialView } from './view-sizing.js';

/** About so often a peer in a crowd sends a shuffle, milliseconds. */
const SHUFFLE_MS = 10_000;
/** Links that a shuffle crosses: far enough that whoever it ends at is about any peer of the cluster. */
const HOPS = 4;
/** Addresses of neighbours, and others, in a shuffle besides its sender's own. As in the paper. */
const ACTIVE_SAMPLES = 3;
const PASSIVE_SAMPLES = 4;
/** Shuffles that are remembered until their answers come back: what all neighbours are sent in half a minute. */
const MAX_ROUTES = 2_048;

/** Who a shuffle was sent to, and from whom and under which id it had come; without that it was our own. */
interface Route {
  readonly to: LinkId;
  readonly from: { readonly link: LinkId; readonly id: number } | undefined;
}

/** Keeps the address books of a crowd random samples of all: by and by everybody swaps a few addresses with somebody. */
export class Shuffles {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #discovery: Discovery;
  readonly #routes = new Map<number, Route>();
  #lastId = 0;
  #dueAt = 0;

  constructor(core: ReplicaCore, view: PartialView, discovery: Discovery) {
    this.#core = core;
    this.#view = view;
    this.#discovery = discovery;
  }

  /** @returns when there is more to do */
  wake(turn: Turn): number {
    if (!this.#core.isPartialView) return Infinity;
    if (turn.now < this.#dueAt) return this.#dueAt;
    this.#dueAt = turn.now + SHUFFLE_MS * (0.5 + this.#core.random.float());
    const link = this.#core.random.pick(this.#listLinksWithQuota(turn.now));
    if (!link) return this.#dueAt;
    const { options, self } = this.#core;
    const addresses = [
      ...toAddresses(options.url, self.peer, options.name),
      ...this.#discovery.sampleNeighbours(ACTIVE_SAMPLES, link),
      ...this.#discovery.samplePassive(PASSIVE_SAMPLES),
    ];
    this.#send(turn, link, { hops: HOPS - 1, addresses }, undefined);
    return this.#dueAt;
  }

  /** Who may be sent a shuffle: what others send without end is not to make us a nuisance to our neighbours. */
  #listLinksWithQuota(now: number): Link[] {
    return activeLinks(this.#core).filter(({ quotas }) => quotas.shufflesSent.readyAt(now) <= now);
  }

  #send(
    turn: Turn,
    to: Link,
    { hops, addresses }: Pick<Shuffle, 'hops' | 'addresses'>,
    from: Route['from'],
  ): void {
    const id = ++this.#lastId;
    to.quotas.shufflesSent.spend(turn.now, 1);
    this.#routes.set(id, { to: to.id, from });
    this.#routes.delete(id - MAX_ROUTES);
    turn.send(to, { type: 'shuffle', id, hops, partialViewPeers: this.#view.advertisedPeerCount, addresses });
  }

  shuffle(turn: Turn, link: Link, { id, hops, partialViewPeers, addresses }: Shuffle): void {
    link.partialViewPeers = partialViewPeers;
    const others = this.#listLinksWithQuota(turn.now).filter((other) => other !== link);
    const next = hops > 0 ? this.#core.random.pick(others) : undefined;
    if (next)
      return this.#send(turn, next, { hops: Math.min(hops, HOPS) - 1, addresses }, { link: link.id, id });
    const answer = this.#discovery.samplePassive(addresses.length, addresses);
    this.#discovery.learn(link, addresses);
    turn.send(link, {
      type: 'shuffled',
      id,
      partialViewPeers: this.#view.advertisedPeerCount,
      addresses: answer,
    });
  }

  shuffled(turn: Turn, link: Link, { id, partialViewPeers, addresses }: Shuffled): 'unasked' | undefined {
    const route = this.#routes.get(id);
    if (route?.to !== link.id) return 'unasked';
    this.#routes.delete(id);
    link.partialViewPeers = partialViewPeers;
    const back = route.from && this.#core.links.get(route.from.link);
    if (!route.from) this.#discovery.learn(link, addresses);
    else if (back)
      turn.send(back, {
        type: 'shuffled',
        id: route.from.id,
        partialViewPeers: this.#view.advertisedPeerCount,
        addresses,
      });
    return undefined;
  }
}
