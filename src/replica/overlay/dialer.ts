import { isCanonicalUrl } from '../../model/base/address-checks.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';
import { explainLinkFailure, type LinkFailure } from '../../model/links/link-failure.ts';
import type { KnownAddress } from '../../protocol/address-book.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isDown } from '../../protocol/member-records.ts';
import { activeLinks, type ReplicaCore, linkedPeers } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Liveness } from './failure-detector.ts';
import type { PartialView } from './partial-view.ts';

/** The maximum number of concurrent dials. */
const MAX_DIALS = 16;
/**
 * The maximum number of concurrent urgent dials in a partial view. It leaves slots for other dials, so that
 * unresponsive hosts cannot block the search for new neighbours.
 */
const MAX_URGENT_DIALS = 8;
/** In a partial view, a peer with enough links still dials one more address at about this interval. */
const RENEWAL_BACKOFF = { firstMs: 60_000, maxMs: 960_000 };
/** In a partial view, a peer dials one of the members that are down at about this interval. */
const RECONNECT_MS = 60_000;
/** In a partial view, the minimum interval between two dials of unreached seeds. A config may list every peer. */
const SEED_INTERVAL_MS = 1_000;
/**
 * In a partial view, a verified address is removed after this many failed dials. An unverified address is
 * removed after a single failure.
 */
const MAX_VERIFIED_FAILURES = 3;
/** In a full mesh, an address is dialled for at least this long before it counts as abandoned. */
const MIN_ABANDONED_MS = 3_600_000;

/** Explains why the last attempt to link to an address failed, if it did. */
export function explainLastFailure(
  { options, links }: ReplicaCore,
  { record, claimedBy, lastFailure }: KnownAddress,
): LinkFailure | undefined {
  if (!lastFailure) return undefined;
  const admittedKeys = options.trustStore?.state.trustedKeys.size ?? 0;
  return explainLinkFailure(lastFailure, {
    url: record.url,
    peer: record.id ?? claimedBy?.peer,
    ownUrl: options.temporary ? null : options.url,
    hasMembers: admittedKeys > 0,
    isOffline: !links.values().some(({ hello }) => hello !== undefined),
    // A temporary peer has no address, and cannot invite.
    isSecure: options.temporary ? undefined : options.trustStore !== undefined,
  });
}

/** Whether another address of the same peer, such as `localhost` for `127.0.0.1`, has failed in the same way. */
export function isFailureRepeated(
  { addresses }: ReplicaCore,
  { record, lastFailure }: KnownAddress,
): boolean {
  if (record.id === undefined) return false;
  return [...addresses.active()].some((other) => {
    const isAlias = other.record.id === record.id && other.record.url !== record.url;
    return isAlias && other.lastFailure?.reason === lastFailure?.reason;
  });
}

/** Returns up to `count` addresses, earliest first. The addresses that are already due keep their order. */
function takeEarliest(candidates: KnownAddress[], count: number, now: number): KnownAddress[] {
  if (count <= 0) return [];
  const getDialAt = ({ dueAt }: KnownAddress): number => Math.max(dueAt, now);
  return candidates.sort((a, b) => getDialAt(a) - getDialAt(b)).slice(0, count);
}

/** Makes an on-demand link a part of the partial view. Both ends of the link do this. */
export function addToView(turn: Turn, link: Link): void {
  if (!link.isOnDemand) return;
  link.isOnDemand = false;
  turn.emit({ kind: 'resumed', link, isOlder: true });
}

/**
 * Decides which addresses to dial. In a full mesh, it dials every address. In a partial view, it dials random
 * addresses until this peer has enough links. Two rare dials follow: a *renewal* mixes the links and tests an
 * address, and a *reconnection* tries a member that is down, which rejoins the sides of a partition.
 */
export class Dialer {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #liveness: Liveness;
  /** The number of consecutive dials for a missing link that got no answer. Each one adds a parallel dial. */
  #unansweredDials = 0;
  /** The number of renewals since the last sign that the cluster has changed. */
  #renewals = 0;
  #renewAt: number | undefined;
  #reconnectAt: number | undefined;
  #downMembers = 0;
  #seedAt = 0;
  #identifiedVersion = -1;

  constructor(core: ReplicaCore, view: PartialView, liveness: Liveness) {
    this.#core = core;
    this.#view = view;
    this.#liveness = liveness;
  }

  /** Starts the dials that are due, and returns the time at which the next dial is due. */
  wake(turn: Turn): number {
    return this.#core.isPartialView ? this.#fillView(turn) : this.#fillMesh(turn);
  }

  #fillMesh(turn: Turn): number {
    const slots = Math.min(MAX_DIALS, this.#core.options.links - activeLinks(this.#core).length);
    const freeSlots = slots - this.#listDialing().length;
    return this.#dialDue(turn, takeEarliest(this.#listIdle(), freeSlots, turn.now));
  }

  #fillView(turn: Turn): number {
    const { now } = turn;
    const { random } = this.#core;
    this.#renewAt ??= now + random.jitter(RENEWAL_BACKOFF.firstMs);
    this.#reconnectAt ??= now + random.jitter(RECONNECT_MS);
    this.#identifyAddresses();
    if (now >= this.#reconnectAt) this.#reconnect(turn);
    const idle = this.#listIdle();
    random.shuffle(idle);
    const urgentAt = this.#dialUrgent(turn, idle);
    const seedAt = this.#dialSeed(turn, idle);
    const regularAt = this.#dialRegular(turn, idle, now >= this.#renewAt);
    if (now >= this.#renewAt) {
      this.#renewals++;
      this.#renewAt = now + random.jitter(getBackoffMs(RENEWAL_BACKOFF, this.#renewals + 1));
    }
    return Math.min(urgentAt, seedAt, regularAt, this.#renewAt, this.#reconnectAt);
  }

  /** Takes the peer of each address from the member records, because a partial view never dials most addresses. */
  #identifyAddresses(): void {
    const { addresses, members, self } = this.#core;
    if (this.#identifiedVersion === members.version) return;
    this.#identifiedVersion = members.version;
    const live = members.listActive().filter((member) => member.peer !== self.peer && !isDown(member));
    // If a member has replaced another at its address, the later announcement wins.
    live.sort((a, b) => (a.number < b.number ? -1 : 1));
    const membersByUrl = new Map(live.map((member) => [member.url, member]));
    for (const address of this.#listIdle()) {
      const member = membersByUrl.get(address.record.url);
      if (member) addresses.setIdentity(address, member.peer, member.name);
    }
  }

  #listIdle(): KnownAddress[] {
    return [...this.#core.addresses.idle(linkedPeers(this.#core))];
  }

  #listDialing(): KnownAddress[] {
    return [...this.#core.addresses.active()].filter((address) => address.dialing);
  }

  /** Dials the addresses that are due, and returns the time at which the first of the others is due. */
  #dialDue(turn: Turn, addresses: readonly KnownAddress[]): number {
    let next = Infinity;
    for (const { record, dueAt } of addresses) {
      if (dueAt > turn.now) {
        next = Math.min(next, dueAt);
      } else {
        this.#core.addresses.dialStarted(record.url);
        turn.dial(record.url);
      }
    }
    return next;
  }

  #dialUrgent(turn: Turn, idle: readonly KnownAddress[]): number {
    const isUrgent = (address: KnownAddress): boolean => this.#isUrgent(address);
    const dialing = this.#listDialing();
    const slots = Math.min(MAX_URGENT_DIALS - dialing.filter(isUrgent).length, MAX_DIALS - dialing.length);
    return this.#dialDue(turn, takeEarliest(idle.filter(isUrgent), slots, turn.now));
  }

  /** Unreached seeds are dialled one at a time. */
  #dialSeed(turn: Turn, idle: readonly KnownAddress[]): number {
    const isUnreachedSeed = (address: KnownAddress): boolean => this.#isUnreachedSeed(address);
    if (this.#listDialing().some(isUnreachedSeed)) return Infinity;
    const unreached = idle.filter((address) => !address.dialing && isUnreachedSeed(address));
    const seeds = takeEarliest(unreached, 1, turn.now);
    if (seeds.length === 0) return Infinity;
    if (turn.now < this.#seedAt) return this.#seedAt;
    const dueAt = this.#dialDue(turn, seeds);
    if (dueAt === Infinity) this.#seedAt = turn.now + SEED_INTERVAL_MS;
    return dueAt;
  }

  /** @param isRenewing whether to dial an address even if this peer has enough links */
  #dialRegular(turn: Turn, idle: readonly KnownAddress[], isRenewing: boolean): number {
    const dialing = this.#listDialing();
    const regularDials = dialing.filter((address) => !this.#isUrgent(address)).length;
    const missing = this.#countMissingLinks() - regularDials;
    // A view that keeps more links than its target has no link that it could close.
    const renewals = isRenewing && this.#view.linkCount <= this.#view.degree ? 1 : 0;
    const count = Math.min(Math.max(missing, renewals), MAX_DIALS - dialing.length);
    if (count <= 0) return Infinity;
    const candidates = idle.filter((address) => this.#isCandidate(address));
    const selected = takeEarliest(candidates, count, turn.now);
    const due = selected.filter(({ dueAt }) => dueAt <= turn.now);
    if (regularDials + due.length === 0) this.#adoptOnDemandLinks(turn);
    return this.#dialDue(turn, selected);
  }

  /** Fills the view from the on-demand links. A peer that calls many others may have no other peer to dial. */
  #adoptOnDemandLinks(turn: Turn): void {
    const links = activeLinks(this.#core).filter(({ isOnDemand, hello }) => isOnDemand && !hello?.temporary);
    this.#core.random.shuffle(links);
    for (const link of links) {
      if (this.#view.linkCount >= this.#view.minLinks) return;
      turn.send(link, { type: 'joinView' });
      addToView(turn, link);
    }
  }

  #reconnect(turn: Turn): void {
    const { addresses, members, random } = this.#core;
    this.#reconnectAt = turn.now + random.jitter(RECONNECT_MS);
    const down = members.listActive().filter(isDown);
    // The sides of a healed partition are joined by only a few links.
    if (down.length < this.#downMembers) this.#renewSoon(turn.now);
    this.#downMembers = down.length;
    const member = random.pick(down);
    if (!member?.url || !isCanonicalUrl(member.url)) return;
    addresses.learn(member.url, member.peer, member.name);
    const idle = this.#listIdle().filter(({ record }) => record.url === member.url);
    this.#dialDue(turn, idle);
  }

  #renewSoon(now: number): void {
    this.#renewals = 0;
    this.#renewAt = Math.min(
      this.#renewAt ?? Infinity,
      now + this.#core.random.jitter(RENEWAL_BACKOFF.firstMs),
    );
  }

  /**
   * A dial is urgent if the target was just added with `addPeer`, is pinned, or is suspected of being
   * down.
   */
  #isUrgent({ record: { id, readmits } }: KnownAddress): boolean {
    if (readmits) return true;
    if (this.#core.addresses.isPinned(id)) return true;
    return id !== undefined && this.#liveness.isSuspect(id);
  }

  /**
   * Returns whether this is a seed address whose peer was never reached or is down. Such addresses are
   * retried forever, because a peer may later start there with no seed addresses of its own. That peer can
   * join only by being dialled.
   */
  #isUnreachedSeed({ record, hasAnswered, lastFailure }: KnownAddress): boolean {
    if (record.source === 'gossip') return false;
    // A seed that has answered has no id if this peer had no room for the link.
    if (record.id === undefined) return !hasAnswered || lastFailure !== undefined;
    if (this.#liveness.isDown(record.id)) return true;
    // No peer reports the failure of a peer that is not a member.
    return lastFailure !== undefined && !this.#core.members.get(record.id);
  }

  #isCandidate(address: KnownAddress): boolean {
    if (address.dialing || this.#isUrgent(address)) return false;
    const { id, source } = address.record;
    // A seed is dialled even if its peer is down.
    if (source !== 'gossip') return true;
    return id === undefined || !this.#liveness.isDown(id);
  }

  /** Returns how many parallel dials are needed to replace the missing links in a partial view. */
  #countMissingLinks(): number {
    const { linkCount, minLinks } = this.#view;
    const missing = Math.max(0, minLinks - linkCount);
    const dialsPerLink = 1 + this.#unansweredDials;
    const freeSlots = this.#core.options.links - linkCount;
    return Math.min(missing * dialsPerLink, freeSlots);
  }

  succeeded(): void {
    this.#unansweredDials = 0;
  }

  /**
   * @param wasRefused a refusal costs only a round trip, so it adds no parallel dial. Those would make surplus links,
   *   and closing one makes its other end dial again.
   */
  failed(url: string, now: number, wasRefused: boolean): void {
    const { addresses } = this.#core;
    addresses.dialFailed(url, now);
    const address = addresses.get(url);
    if (!address) return;
    // Dials to seeds, suspects and members that are down say nothing about the other addresses.
    const isLinkMissing = this.#view.linkCount < this.#view.minLinks;
    if (isLinkMissing && !wasRefused && !this.#isUrgent(address)) this.#unansweredDials++;
    // Other addresses may be stale too, and only renewals test them.
    if (this.#core.isPartialView && address.failures === 1) this.#renewSoon(now);
    // The address shows that this peer is refused for its version.
    if (address.lastFailure?.incompatiblePeer !== undefined) return;
    const maxFailures = address.isVerified ? MAX_VERIFIED_FAILURES : 1;
    const hasFailedTooOften = this.#core.isPartialView && address.failures >= maxFailures;
    if (address.record.temporary || hasFailedTooOften || this.#isAbandoned(address, now)) {
      addresses.forget(url);
    }
  }

  /** Whether an address belongs to no member, and has been unreachable for a long time. */
  #isAbandoned({ record, failingSince, isVerified }: KnownAddress, now: number): boolean {
    const { members, options } = this.#core;
    const failingMs = now - (failingSince ?? now);
    if (failingMs < MIN_ABANDONED_MS) return false;
    if (isVerified && failingMs < options.evictAfterMs) return false;
    // An isolated peer needs every address to rejoin.
    if (activeLinks(this.#core).every(({ hello }) => hello?.temporary)) return false;
    // The address of a member is dropped together with its record.
    if (record.id && members.get(record.id)) return false;
    return !members.listActive().some(({ url }) => url === record.url);
  }
}
