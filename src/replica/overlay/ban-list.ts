import { LruMap } from '../../model/base/lru-map.js';
import type { PeerId } from '../../model/base/ids.js';
import { isLoopbackHost } from '../../model/base/addresses.js';
import type { AddressBook } from '../../protocol/address-book.js';
import type { Link } from '../../protocol/link.js';

/** Ends of links that are held against somebody. */
interface Score {
  readonly offences: number;
  readonly at: number;
}

/** How long whose links were ended for abuse is refused: the first pause doubles with each end. */
const FIRST_BAN_MS = 1_000;
interface BanPolicy {
  /** Ends that cost nothing. */
  readonly free: number;
  readonly maxMs: number;
}

/** A peer, as long as it calls from the same host: anybody may say that it is somebody else. */
const PEER_BAN: BanPolicy = { free: 0, maxMs: 600_000 };
/** All strangers at a host: honest ones may share it, so that they do not wait for long, and only for a nuisance. */
const HOST_BAN: BanPolicy = { free: 4, maxMs: 16_000 };
/** One end is forgiven in this time, milliseconds. */
const DECAY_MS = 600_000;
/** Hosts, and peers at hosts, that are remembered at least. */
const MIN_TRACKED = 2_048;

/**
 * Temporarily bans peers and hosts whose links were closed for abuse. Quotas belong to a link, so without a
 * ban an abuser could reset them by reconnecting.
 */
export class BanList {
  readonly #scores = new LruMap<string, Score>(MIN_TRACKED);

  /** A link was ended for abuse. */
  recordOffence(link: Link, now: number): void {
    const host = getRemoteHost(link);
    // Behind a proxy on this machine everybody comes from here.
    if (!isLoopbackHost(host)) this.#add(host, now);
    if (link.hello) this.#add(toPeerKey(host, link.hello.peer), now);
  }

  #add(key: string, now: number): void {
    const former = this.#scores.get(key);
    const left = former ? Math.max(0, former.offences - Math.floor((now - former.at) / DECAY_MS)) : 0;
    this.#scores.set(key, { offences: left + 1, at: now });
  }

  /**
   * How long the peer that has introduced itself is still refused, milliseconds; 0: not at all. Never whom people named,
   * by the address that we dialled or by the id that was met there. For its host alone nobody is whom a dial of ours has
   * found, now or before.
   */
  getRemainingBanMs(link: Link, peer: PeerId, addresses: AddressBook, now: number): number {
    const host = getRemoteHost(link);
    const ofPeer = computeBanMs(this.#scores.get(toPeerKey(host, peer)), PEER_BAN, now);
    const ofHost = computeBanMs(this.#scores.get(host), HOST_BAN, now);
    if (ofPeer === 0 && ofHost === 0) return 0;
    let isStranger = link.direction === 'in';
    for (const { record, isVerified } of addresses.active()) {
      if (record.id !== peer && record.url !== link.url) continue;
      if (record.source !== 'gossip') return 0;
      isStranger &&= !isVerified;
    }
    return isStranger ? Math.max(ofPeer, ofHost) : ofPeer;
  }
}

/** The host that a link comes from, or leads to. */
export const getRemoteHost = ({ remote }: Link): string =>
  remote.replace(/ port \d+$/, '').replace(/^::ffff:/, '');

const toPeerKey = (host: string, peer: PeerId): string => `${peer} ${host}`;

function computeBanMs(score: Score | undefined, { free, maxMs }: BanPolicy, now: number): number {
  if (!score || score.offences <= free) return 0;
  const pause = Math.min(maxMs, FIRST_BAN_MS * 2 ** (score.offences - free - 1));
  return Math.max(0, score.at + pause - now);
}
