import { isIP } from 'node:net';
import { isCanonicalUrl, isLoopbackHost } from '../../model/base/addresses.js';
import type { KnownAddress } from '../../protocol/address-book.js';
import type { PeerId } from '../../model/base/ids.js';
import { MAX_ADDRESSES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { PeerAddress, Hello } from '../../protocol/messages.js';
import { activeLinks, type ReplicaCore, linkedPeers } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import { getRemoteHost } from './ban-list.js';
import { trySpend } from '../core/rate-limits.js';
import type { Liveness } from './failure-detector.js';
import type { PartialView } from './view-sizing.js';

/** In a crowd a new neighbour is told of so many peers: enough to find a few links among them. */
const SHARED_ADDRESSES = 16;
/** What is passed on waits so long for more, milliseconds: when a mesh forms, everybody meets everybody at once. */
const BATCH_DELAY_MS = 50;
/** Addresses in one such message. */
const MAX_ADDRESSES_PER_MESSAGE = 256;

/** Which peers there are and where: what neighbours tell. In a mesh everybody hears of everybody, in a crowd of some. */
export class Discovery {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #liveness: Liveness;

  /** Addresses of peers that were met lately: they are passed on then. */
  readonly #pending: PeerAddress[] = [];
  #forwardAt = 0;

  constructor(core: ReplicaCore, view: PartialView, liveness: Liveness) {
    this.#core = core;
    this.#view = view;
    this.#liveness = liveness;
  }

  /**
   * There is a link to a peer. In a mesh the other neighbours hear where it is, once for each address, and what comes up
   * shortly after in the same message. What others told us is not passed on before that: made-up addresses go no further
   * than to those whom their inventor knows. In a crowd nothing is passed on: not everybody can know everybody.
   */
  onConnected(now: number, link: Link, { url, peer }: Hello): void {
    if (!this.#core.options.discovery || this.#core.isPartialView) return;
    if (this.#pending.length === 0) this.#forwardAt = now + BATCH_DELAY_MS;
    for (const at of [link.url, url]) {
      const known = this.#core.addresses.get(at ?? '');
      if (!known?.isUnannounced || known.record.removed || known.record.id !== peer) continue;
      known.isUnannounced = false;
      this.#pending.push(...toPeerAddresses(known));
    }
  }

  /** @returns when there is more to do */
  wake(turn: Turn): number {
    if (this.#pending.length === 0) return Infinity;
    if (turn.now < this.#forwardAt) return this.#forwardAt;
    const met = this.#pending.splice(0, MAX_ADDRESSES_PER_MESSAGE);
    for (const link of activeLinks(this.#core)) {
      const addresses = met.filter(({ id }) => id !== link.hello?.peer);
      if (addresses.length === 0 || !trySpend(link.quotas.addressesSent, turn.now, addresses.length))
        continue;
      turn.send(link, { type: 'peers', addresses });
    }
    return this.#pending.length === 0 ? Infinity : turn.now;
  }

  /** Tells a new neighbour whom we know. */
  share(turn: Turn, link: Link, hello: Hello): void {
    if (!this.#core.options.discovery) return;
    const isPartialView = this.#core.isPartialView;
    const addresses = isPartialView
      ? [...this.sampleNeighbours(SHARED_ADDRESSES / 2, link), ...this.samplePassive(SHARED_ADDRESSES / 2)]
      : [...this.#core.addresses.active()].flatMap(toPeerAddresses).filter(({ id }) => id !== hello.peer);
    if (addresses.length > 0) {
      turn.send(link, { type: 'peers', addresses: addresses.slice(0, MAX_ADDRESSES) });
    }
  }

  /** Up to `count` neighbours that can be dialled, at random. */
  sampleNeighbours(count: number, but: Link): PeerAddress[] {
    const others = activeLinks(this.#core).filter((link) => link !== but);
    this.#core.random.shuffle(others);
    return others.flatMap(({ hello }) => toAddresses(hello?.url, hello?.peer, hello?.name)).slice(0, count);
  }

  /** Up to `count` addresses of peers without a link to us, at random: none that failed, or is down, nor of these. */
  samplePassive(count: number, but: readonly PeerAddress[] = []): PeerAddress[] {
    const left = new Set(but.map(({ url }) => url));
    const idle = [...this.#core.addresses.idle(linkedPeers(this.#core))];
    const healthy = idle.filter(({ failures, record: { url, id } }) => {
      return failures === 0 && !left.has(url) && id !== undefined && !this.#liveness.isDown(id);
    });
    this.#core.random.shuffle(healthy);
    return healthy.flatMap(toPeerAddresses).slice(0, count);
  }

  /** Takes what a neighbour says into the book. */
  learn(from: Link, addresses: readonly PeerAddress[]): void {
    if (!this.#core.options.discovery) return;
    const bound = this.#view.getSampleLimit();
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
): PeerAddress[] {
  return typeof url !== 'string' || id === undefined ? [] : [{ url, id, name: name ?? '' }];
}

const toPeerAddresses = ({ record: { url, id, name } }: KnownAddress): PeerAddress[] =>
  toAddresses(url, id, name);

/** A loopback address leads to whoever uses it: from a peer on another machine it means nothing here. */
function isReachableFrom(link: Link, url: string): boolean {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  const from = getRemoteHost(link);
  return !isLoopbackHost(host) || isLoopbackHost(from) || !isIP(from);
}
