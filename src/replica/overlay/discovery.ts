import { isCanonicalUrl } from '../../model/base/address-checks.ts';
import type { KnownAddress } from '../../protocol/address-book.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { MAX_ADDRESSES } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isEvicted } from '../../protocol/member-records.ts';
import type { PeerAddress, Hello } from '../../protocol/messages.ts';
import { activeLinks, type ReplicaCore, findLink, linkedPeers } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { isReachableFrom } from '../core/remote-host.ts';
import type { Liveness } from './failure-detector.ts';
import type { PartialView } from './partial-view.ts';

/**
 * The number of addresses sent to a new neighbour in a partial view. That is enough for the neighbour to open
 * a few links of its own.
 */
const SHARED_ADDRESSES = 16;
/**
 * New addresses are collected for this long and then forwarded together, because many links open at once
 * while a mesh is forming.
 */
const BATCH_DELAY_MS = 50;
const MAX_ADDRESSES_PER_MESSAGE = 256;
/** The address of a peer that is not a member is no longer shared after this many failed dials. */
const MAX_SHARED_FAILURES = 10;

/**
 * Exchanges peer addresses with the neighbours: all live ones in a full mesh, and a sample in a partial view.
 */
export class Discovery {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #liveness: Liveness;

  /** The addresses of newly connected peers, which are forwarded at `#forwardAt`. */
  readonly #pending: PeerAddress[] = [];
  #forwardAt = 0;

  constructor(core: ReplicaCore, view: PartialView, liveness: Liveness) {
    this.#core = core;
    this.#view = view;
    this.#liveness = liveness;
  }

  /**
   * Queues the address of a newly connected peer to be forwarded to the other neighbours. Each address is
   * forwarded once, and only in a full mesh. Waiting until the peer has connected keeps a dead address from
   * spreading.
   */
  onConnected(now: number, link: Link, { url, peer }: Hello): void {
    if (!this.#core.options.discovery || this.#core.isPartialView) return;
    if (this.#pending.length === 0) this.#forwardAt = now + BATCH_DELAY_MS;
    for (const peerUrl of [link.url, url]) {
      const address = this.#core.addresses.get(peerUrl ?? '');
      if (!address?.isUnannounced) continue;
      if (address.record.removed) continue;
      // A copied config can make a peer advertise the address of another peer.
      if (address.record.id !== peer) continue;
      address.isUnannounced = false;
      this.#pending.push(...toPeerAddresses(address));
    }
  }

  /** Forwards the queued addresses if they are due, and returns the next wake time. */
  wake(turn: Turn): number {
    if (this.#pending.length === 0) return Infinity;
    if (turn.now < this.#forwardAt) return this.#forwardAt;
    const batch = this.#pending.splice(0, MAX_ADDRESSES_PER_MESSAGE);
    for (const link of activeLinks(this.#core)) {
      const addresses = batch.filter(({ id }) => id !== link.hello?.peer);
      if (addresses.length === 0) continue;
      turn.send(link, { type: 'peers', addresses });
    }
    return this.#pending.length === 0 ? Infinity : turn.now;
  }

  /** Sends known addresses to a new neighbour. */
  share(turn: Turn, link: Link, hello: Hello): void {
    if (!this.#core.options.discovery) return;
    const addresses = this.#selectShared(link, hello);
    if (addresses.length > 0) {
      turn.send(link, { type: 'peers', addresses: addresses.slice(0, MAX_ADDRESSES) });
    }
  }

  #selectShared(link: Link, { peer }: Hello): PeerAddress[] {
    if (this.#core.isPartialView) {
      const neighbours = this.sampleNeighbours(SHARED_ADDRESSES / 2, link);
      const passive = this.samplePassive(SHARED_ADDRESSES / 2);
      return [...neighbours, ...passive];
    }
    const shareable = [...this.#core.addresses.active()].filter((address) => this.#isShareable(address));
    return shareable.flatMap(toPeerAddresses).filter(({ id }) => id !== peer);
  }

  /** Requires a sign of life. Each new peer would otherwise pass all dead addresses on to the next one. */
  #isShareable({ record: { id }, hasAnswered, failures }: KnownAddress): boolean {
    if (id === undefined) return false;
    if (findLink(this.#core, id)) return true;
    const member = this.#core.members.get(id);
    if (member) return !isEvicted(member);
    return hasAnswered === true && failures < MAX_SHARED_FAILURES;
  }

  /** Picks up to `count` random neighbours among those that can be dialled, and returns their addresses. */
  sampleNeighbours(count: number, except: Link): PeerAddress[] {
    const others = activeLinks(this.#core).filter((link) => link !== except);
    this.#core.random.shuffle(others);
    return others.flatMap(({ hello }) => toAddresses(hello?.url, hello?.peer, hello?.name)).slice(0, count);
  }

  /**
   * Returns up to `count` random addresses of peers that are not neighbours. It leaves out addresses whose
   * last dial failed, peers that are down, and the addresses in `except`.
   */
  samplePassive(count: number, except: readonly PeerAddress[] = []): PeerAddress[] {
    const excluded = new Set(except.map(({ url }) => url));
    const idle = [...this.#core.addresses.idle(linkedPeers(this.#core))];
    const healthy = idle.filter(({ failures, record: { url, id } }) => {
      if (failures > 0 || excluded.has(url)) return false;
      return id !== undefined && !this.#liveness.isDown(id);
    });
    this.#core.random.shuffle(healthy);
    return healthy.flatMap(toPeerAddresses).slice(0, count);
  }

  /** Adds the addresses received from a neighbour to the address book. */
  learn(from: Link, addresses: readonly PeerAddress[]): void {
    if (!this.#core.options.discovery) return;
    const limit = this.#view.getSampleLimit();
    for (const { url, id, name } of addresses) {
      if (id === this.#core.self.peer) continue;
      if (!isCanonicalUrl(url)) continue;
      // A loopback address from another machine would lead to this machine.
      if (!isReachableFrom(from, url)) continue;
      if (this.#core.members.isBanned(id)) continue;
      this.#core.addresses.learn(url, id, name, limit);
    }
  }
}

/**
 * Converts an address to wire format and returns it as a one-element list. Returns an empty list if the URL
 * or the peer id is unknown.
 */
export function toAddresses(
  url: string | null | undefined,
  id: PeerId | undefined,
  name: string | undefined,
): PeerAddress[] {
  if (typeof url !== 'string' || id === undefined) return [];
  return [{ url, id, name: name ?? '' }];
}

const toPeerAddresses = ({ record: { url, id, name, temporary } }: KnownAddress): PeerAddress[] =>
  temporary ? [] : toAddresses(url, id, name);
