import { isIP } from 'node:net';
import { isCanonicalUrl } from '../../model/base/url.js';
import { isLoopbackHost } from '../../model/base/addresses.js';
import type { KnownAddress } from '../../protocol/address-book.js';
import type { PeerId } from '../../model/base/ids.js';
import { MAX_ADDRESSES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { Address, Hello } from '../../protocol/messages.js';
import { activeLinks, type Core, linkedPeers } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import { hostOf } from './ban-list.js';
import { spend } from '../core/quotas.js';
import type { Liveness } from './suspicions.js';
import type { Views } from './views.js';

/** In a crowd a new neighbour is told of so many peers: enough to find a few links among them. */
const TOLD = 16;
/** What is passed on waits so long for more, milliseconds: when a mesh forms, everybody meets everybody at once. */
const GATHERING_MS = 50;
/** Addresses in one such message. */
const MOST_AT_ONCE = 256;

/** Which peers there are and where: what neighbours tell. In a mesh everybody hears of everybody, in a crowd of some. */
export class Discovery {
  readonly #core: Core;
  readonly #views: Views;
  readonly #liveness: Liveness;

  /** Addresses of peers that were met lately: they are passed on then. */
  readonly #met: Address[] = [];
  #passOnAt = 0;

  constructor(core: Core, views: Views, liveness: Liveness) {
    this.#core = core;
    this.#views = views;
    this.#liveness = liveness;
  }

  /**
   * There is a link to a peer. In a mesh the other neighbours hear where it is, once for each address, and what comes up
   * shortly after in the same message. What others told us is not passed on before that: made-up addresses go no further
   * than to those whom their inventor knows. In a crowd nothing is passed on: not everybody can know everybody.
   */
  met(now: number, link: Link, { url, peer }: Hello): void {
    if (!this.#core.options.discovery || this.#core.isCrowded) return;
    if (this.#met.length === 0) this.#passOnAt = now + GATHERING_MS;
    for (const at of [link.url, url]) {
      const known = this.#core.addresses.get(at ?? '');
      if (!known?.isUntold || known.record.removed || known.record.id !== peer) continue;
      known.isUntold = false;
      this.#met.push(...addressOf(known));
    }
  }

  /** @returns when there is more to do */
  wake(turn: Turn): number {
    if (this.#met.length === 0) return Infinity;
    if (turn.now < this.#passOnAt) return this.#passOnAt;
    const met = this.#met.splice(0, MOST_AT_ONCE);
    for (const link of activeLinks(this.#core)) {
      const addresses = met.filter(({ id }) => id !== link.hello?.peer);
      if (addresses.length === 0 || !spend(link.quotas.told, turn.now, addresses.length)) continue;
      turn.send(link, { type: 'peers', addresses });
    }
    return this.#met.length === 0 ? Infinity : turn.now;
  }

  /** Tells a new neighbour whom we know. */
  share(turn: Turn, link: Link, hello: Hello): void {
    if (!this.#core.options.discovery) return;
    const isCrowd = this.#core.isCrowded;
    const addresses = isCrowd
      ? [...this.ofNeighbours(TOLD / 2, link), ...this.ofOthers(TOLD / 2)]
      : [...this.#core.addresses.active()].flatMap(addressOf).filter(({ id }) => id !== hello.peer);
    if (addresses.length > 0) {
      turn.send(link, { type: 'peers', addresses: addresses.slice(0, MAX_ADDRESSES) });
    }
  }

  /** Up to `count` neighbours that can be dialled, at random. */
  ofNeighbours(count: number, but: Link): Address[] {
    const others = activeLinks(this.#core).filter((link) => link !== but);
    this.#core.random.shuffle(others);
    return others.flatMap(({ hello }) => toAddresses(hello?.url, hello?.peer, hello?.name)).slice(0, count);
  }

  /** Up to `count` addresses of peers without a link to us, at random: none that failed, or is down, nor of these. */
  ofOthers(count: number, but: readonly Address[] = []): Address[] {
    const left = new Set(but.map(({ url }) => url));
    const idle = [...this.#core.addresses.idle(linkedPeers(this.#core))];
    const sound = idle.filter(({ failures, record: { url, id } }) => {
      return failures === 0 && !left.has(url) && id !== undefined && !this.#liveness.isDown(id);
    });
    this.#core.random.shuffle(sound);
    return sound.flatMap(addressOf).slice(0, count);
  }

  /** Takes what a neighbour says into the book. */
  learn(from: Link, addresses: readonly Address[]): void {
    if (!this.#core.options.discovery) return;
    const bound = this.#views.sample();
    const usable = addresses.filter(
      ({ url, id }) => id !== this.#core.self.peer && isCanonicalUrl(url) && isReachableFrom(from, url),
    );
    for (const { url, id, name } of usable) this.#core.addresses.learn(url, id, name, bound);
  }
}

/** The address as peers tell it to each other; none of who cannot be dialled, or whom nobody has met. */
export function toAddresses(
  url: string | null | undefined,
  id: PeerId | undefined,
  name: string | undefined,
): Address[] {
  return typeof url !== 'string' || id === undefined ? [] : [{ url, id, name: name ?? '' }];
}

const addressOf = ({ record: { url, id, name } }: KnownAddress): Address[] => toAddresses(url, id, name);

/** A loopback address leads to whoever uses it: from a peer on another machine it means nothing here. */
function isReachableFrom(link: Link, url: string): boolean {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  const from = hostOf(link);
  return !isLoopbackHost(host) || isLoopbackHost(from) || !isIP(from);
}
