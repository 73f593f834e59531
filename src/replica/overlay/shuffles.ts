import type { LinkId } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link.js';
import type { Shuffle, Shuffled } from '../../protocol/messages.js';
import { activeLinks, type Core } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import { type Discovery, toAddresses } from './discovery.js';
import type { Views } from './views.js';

/** About so often a peer in a crowd sends a shuffle, milliseconds. */
const SHUFFLE_MS = 10_000;
/** Links that a shuffle crosses: far enough that whoever it ends at is about any peer of the cluster. */
const HOPS = 4;
/** Addresses of neighbours, and others, in a shuffle besides its sender's own. As in the paper. */
const OF_NEIGHBOURS = 3;
const OF_OTHERS = 4;
/** Shuffles that are remembered until their answers come back: what all neighbours are sent in half a minute. */
const REMEMBERED = 2_048;

/** Who a shuffle was sent to, and from whom and under which id it had come; without that it was our own. */
interface Way {
  readonly to: LinkId;
  readonly from: { readonly link: LinkId; readonly id: number } | undefined;
}

/** Keeps the address books of a crowd random samples of all: by and by everybody swaps a few addresses with somebody. */
export class Shuffles {
  readonly #core: Core;
  readonly #views: Views;
  readonly #discovery: Discovery;
  readonly #ways = new Map<number, Way>();
  #lastId = 0;
  #dueAt = 0;

  constructor(core: Core, views: Views, discovery: Discovery) {
    this.#core = core;
    this.#views = views;
    this.#discovery = discovery;
  }

  /** @returns when there is more to do */
  wake(turn: Turn): number {
    if (!this.#core.isCrowded) return Infinity;
    if (turn.now < this.#dueAt) return this.#dueAt;
    this.#dueAt = turn.now + SHUFFLE_MS * (0.5 + this.#core.random.float());
    const link = this.#core.random.pick(this.#patient(turn.now));
    if (!link) return this.#dueAt;
    const { options, self } = this.#core;
    const addresses = [
      ...toAddresses(options.url, self.peer, options.name),
      ...this.#discovery.ofNeighbours(OF_NEIGHBOURS, link),
      ...this.#discovery.ofOthers(OF_OTHERS),
    ];
    this.#send(turn, link, { hops: HOPS - 1, addresses }, undefined);
    return this.#dueAt;
  }

  /** Who may be sent a shuffle: what others send without end is not to make us a nuisance to our neighbours. */
  #patient(now: number): Link[] {
    return activeLinks(this.#core).filter(({ quotas }) => quotas.walked.readyAt(now) <= now);
  }

  #send(
    turn: Turn,
    to: Link,
    { hops, addresses }: Pick<Shuffle, 'hops' | 'addresses'>,
    from: Way['from'],
  ): void {
    const id = ++this.#lastId;
    to.quotas.walked.spend(turn.now, 1);
    this.#ways.set(id, { to: to.id, from });
    this.#ways.delete(id - REMEMBERED);
    turn.send(to, { type: 'shuffle', id, hops, crowd: this.#views.crowd, addresses });
  }

  shuffle(turn: Turn, link: Link, { id, hops, crowd, addresses }: Shuffle): void {
    link.crowd = crowd;
    const others = this.#patient(turn.now).filter((other) => other !== link);
    const next = hops > 0 ? this.#core.random.pick(others) : undefined;
    if (next)
      return this.#send(turn, next, { hops: Math.min(hops, HOPS) - 1, addresses }, { link: link.id, id });
    const answer = this.#discovery.ofOthers(addresses.length, addresses);
    this.#discovery.learn(link, addresses);
    turn.send(link, { type: 'shuffled', id, crowd: this.#views.crowd, addresses: answer });
  }

  shuffled(turn: Turn, link: Link, { id, crowd, addresses }: Shuffled): 'unasked' | undefined {
    const way = this.#ways.get(id);
    if (way?.to !== link.id) return 'unasked';
    this.#ways.delete(id);
    link.crowd = crowd;
    const back = way.from && this.#core.links.get(way.from.link);
    if (!way.from) this.#discovery.learn(link, addresses);
    else if (back)
      turn.send(back, { type: 'shuffled', id: way.from.id, crowd: this.#views.crowd, addresses });
    return undefined;
  }
}
