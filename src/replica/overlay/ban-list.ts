import QuickLRU from 'quick-lru';
import type { PeerId } from '../../model/base/ids.js';
import { isLoopbackHost } from '../../model/base/address-checks.js';
import type { AddressBook } from '../../protocol/address-book.js';
import type { Link } from '../../protocol/link-state.js';
import { getRemoteHost } from '../core/remote-host.js';

/** Counts the links from one peer or host that were closed for abuse. */
interface Score {
  readonly offences: number;
  readonly at: number;
}

/** The length of the first ban. It doubles with each further offence. */
const FIRST_BAN_MS = 1_000;
interface BanPolicy {
  /** The number of offences tolerated before the first ban. */
  readonly freeOffences: number;
  readonly maxMs: number;
}

/**
 * The ban policy for a peer id at one particular host. Bans are tracked per combination of id and host.
 * Otherwise an attacker could get another peer banned by using that peer's id.
 */
const PEER_BAN: BanPolicy = { freeOffences: 0, maxMs: 600_000 };
/**
 * The ban policy that applies to all unknown peers on one host together. It is lenient, because honest peers
 * may share the host with an abuser.
 */
const HOST_BAN: BanPolicy = { freeOffences: 4, maxMs: 16_000 };
/** One offence is forgiven each time this interval elapses. */
const DECAY_MS = 600_000;
/** Scores are remembered for at least this many peers and hosts. */
const MIN_TRACKED = 2_048;

/**
 * Temporarily bans peers and hosts whose links were closed for abuse. Quotas are tracked per link, so without
 * a ban an abuser could reset its quotas by reconnecting.
 */
export class BanList {
  readonly #scores = new QuickLRU<string, Score>({ maxSize: MIN_TRACKED });

  /** Records that a link was closed for abuse. */
  recordOffence(link: Link, now: number): void {
    const host = getRemoteHost(link);
    // Never ban the loopback address, because all peers connect from it when this peer is behind a local
    // proxy.
    if (!isLoopbackHost(host)) this.#add(host, now);
    if (link.hello) this.#add(toPeerKey(host, link.hello.peer), now);
  }

  #add(key: string, now: number): void {
    const previous = this.#scores.get(key) ?? { offences: 0, at: now };
    const forgiven = Math.floor((now - previous.at) / DECAY_MS);
    const remaining = Math.max(0, previous.offences - forgiven);
    this.#scores.set(key, { offences: remaining + 1, at: now });
  }

  /**
   * Returns how long a peer remains banned, in milliseconds, or 0 if it is not banned. Seed peers and peers
   * added with `addPeer` are never banned. They are recognized by either URL or peer id. A ban on a host does
   * not apply to peers that were successfully dialled in the past.
   */
  getRemainingBanMs(link: Link, peer: PeerId, addresses: AddressBook, now: number): number {
    const host = getRemoteHost(link);
    const peerKey = toPeerKey(host, peer);
    const peerBanMs = computeBanMs(this.#scores.get(peerKey), PEER_BAN, now);
    const hostBanMs = computeBanMs(this.#scores.get(host), HOST_BAN, now);
    if (peerBanMs === 0 && hostBanMs === 0) return 0;
    let isUnknown = link.direction === 'in';
    for (const { record, isVerified } of addresses.active()) {
      const isPeerAddress = record.id === peer || record.url === link.url;
      if (!isPeerAddress) continue;
      if (record.source !== 'gossip') return 0;
      if (isVerified) isUnknown = false;
    }
    return isUnknown ? Math.max(peerBanMs, hostBanMs) : peerBanMs;
  }
}

const toPeerKey = (host: string, peer: PeerId): string => `${peer} ${host}`;

function computeBanMs(score: Score | undefined, { freeOffences, maxMs }: BanPolicy, now: number): number {
  if (!score || score.offences <= freeOffences) return 0;
  const earlierBans = score.offences - freeOffences - 1;
  const banMs = Math.min(maxMs, FIRST_BAN_MS * 2 ** earlierBans);
  return Math.max(0, score.at + banMs - now);
}
