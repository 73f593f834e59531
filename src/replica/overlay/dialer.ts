import { explainLinkFailure, type LinkFailure } from '../../model/links/link-failure.js';
import type { KnownAddress } from '../../protocol/address-book.js';
import { activeLinks, type ReplicaCore, linkedPeers } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import type { Liveness } from './failure-detector.js';
import type { PartialView } from './partial-view.js';

/** The maximum number of concurrent dials. */
const MAX_DIALS = 16;
/**
 * The maximum number of concurrent urgent dials in a partial view. It leaves slots for other dials, so that
 * unresponsive hosts cannot block the search for new neighbours.
 */
const MAX_URGENT_DIALS = 8;
/** In a partial view, a peer with enough links still dials one more address at about this interval. */
const RENEW_MS = 60_000;
/**
 * In a partial view, a verified address is removed after this many failed dials. An unverified address is
 * removed after a single failure.
 */
const MAX_VERIFIED_FAILURES = 3;
/** In a full mesh, an address is dialled for at least this long before it counts as abandoned. */
const MIN_ABANDONED_MS = 3_600_000;

/** Explains why the last attempt to link to an address failed, if it did. */
export function explainLastFailure(
  { options }: ReplicaCore,
  { record, claimedBy, lastFailure }: KnownAddress,
): LinkFailure | undefined {
  if (!lastFailure) return undefined;
  const admittedKeys = options.trustStore?.state.trustedKeys.size ?? 0;
  return explainLinkFailure(lastFailure, {
    url: record.url,
    peer: record.id ?? claimedBy?.peer,
    ownUrl: options.temporary ? null : options.url,
    hasMembers: admittedKeys > 0,
  });
}

/** Returns up to `count` addresses, earliest first. The addresses that are already due keep their order. */
function takeEarliest(candidates: KnownAddress[], count: number, now: number): KnownAddress[] {
  if (count <= 0) return [];
  const getDialAt = ({ dueAt }: KnownAddress): number => Math.max(dueAt, now);
  return candidates.sort((a, b) => getDialAt(a) - getDialAt(b)).slice(0, count);
}

/**
 * Decides which addresses to dial. In a full mesh, it dials every address. In a partial view, it dials random
 * addresses until this peer has enough links, and then occasionally dials one more. That extra dial replaces
 * old links over time, tests addresses, and reconnects the two sides after a long partition.
 */
export class Dialer {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #liveness: Liveness;
  /** The number of consecutive failed dials. The more dials fail, the more are started in parallel. */
  #consecutiveFailures = 0;
  #renewAt = 0;

  constructor(core: ReplicaCore, view: PartialView, liveness: Liveness) {
    this.#core = core;
    this.#view = view;
    this.#liveness = liveness;
  }

  /** Starts the dials that are due, and returns the time at which the next dial is due. */
  wake(turn: Turn): number {
    const { addresses, random } = this.#core;
    const isRenewing = this.#core.isPartialView && turn.now >= this.#renewAt;
    // The first renewal only starts the timer.
    const isTimerStarted = this.#renewAt > 0;
    const needsExtraDial = isRenewing && isTimerStarted;
    let next = Infinity;
    for (const { record, dueAt } of this.#selectAddresses(turn.now, needsExtraDial)) {
      if (dueAt > turn.now) {
        next = Math.min(next, dueAt);
      } else {
        addresses.dialStarted(record.url);
        turn.dial(record.url);
      }
    }
    if (isRenewing) this.#renewAt = turn.now + random.jitter(RENEW_MS);
    return this.#core.isPartialView ? Math.min(next, this.#renewAt) : next;
  }

  /**
   * Returns the addresses to dial next. Some of them may not be due yet.
   * @param isRenewing if true, selects at least one address even if this peer has enough links
   */
  #selectAddresses(now: number, isRenewing: boolean): KnownAddress[] {
    const { addresses, options, random } = this.#core;
    const dialing = [...addresses.active()].filter((address) => address.dialing);
    const idle = [...addresses.idle(linkedPeers(this.#core))];
    if (!this.#core.isPartialView) {
      const slots = Math.min(MAX_DIALS, options.links - activeLinks(this.#core).length);
      return takeEarliest(idle, slots - dialing.length, now);
    }
    random.shuffle(idle);
    const isUrgent = (address: KnownAddress): boolean => this.#isUrgent(address);
    const urgentDials = dialing.filter(isUrgent).length;
    const urgent = takeEarliest(idle.filter(isUrgent), MAX_URGENT_DIALS - urgentDials, now);

    // Unreached seeds are dialled one at a time.
    const isUnreachedSeed = (address: KnownAddress): boolean => this.#isUnreachedSeed(address);
    const seeds = dialing.some(isUnreachedSeed) ? [] : takeEarliest(idle.filter(isUnreachedSeed), 1, now);

    const regularDials = dialing.length - urgentDials;
    let missing = this.#countMissingLinks() - regularDials;
    if (isRenewing) missing = Math.max(missing, 1);
    const candidates = idle.filter((address) => !isUrgent(address) && this.#isCandidate(address));
    const regular = takeEarliest(candidates, missing, now);

    const wanted = new Set([...urgent, ...seeds, ...regular]);
    const freeSlots = Math.max(0, MAX_DIALS - dialing.length);
    return [...wanted].slice(0, freeSlots);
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
  #isUnreachedSeed({ record: { id, source } }: KnownAddress): boolean {
    if (source === 'gossip') return false;
    return id === undefined || this.#liveness.isDown(id);
  }

  #isCandidate({ record: { id, source } }: KnownAddress): boolean {
    // A seed is dialled even if its peer is down.
    if (source !== 'gossip') return true;
    return id === undefined || !this.#liveness.isDown(id);
  }

  /** Returns how many parallel dials are needed to replace the missing links in a partial view. */
  #countMissingLinks(): number {
    const { linkCount, minLinks } = this.#view;
    const missing = Math.max(0, minLinks - linkCount);
    const dialsPerLink = 1 + this.#consecutiveFailures;
    const freeSlots = this.#core.options.links - linkCount;
    return Math.min(missing * dialsPerLink, freeSlots);
  }

  succeeded(): void {
    this.#consecutiveFailures = 0;
  }

  failed(url: string, now: number): void {
    const { addresses } = this.#core;
    this.#consecutiveFailures++;
    addresses.dialFailed(url, now);
    const address = addresses.get(url);
    if (!address) return;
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
