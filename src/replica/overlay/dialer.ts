import type { KnownAddress } from '../../protocol/address-book.js';
import { activeLinks, type ReplicaCore, linkedPeers } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import type { Liveness } from './failure-detector.js';
import type { PartialView } from './view-sizing.js';

/** Dials under way at once. */
const MAX_DIALS = 16;
/** In a crowd, of these to peers in doubt: hosts that swallow packets are not to hold up the search for others. */
const MAX_URGENT_DIALS = 8;
/** In a crowd a peer that has its links tries one more address about so often, milliseconds. */
const RENEW_MS = 60_000;
/** Failures after which, in a crowd, an address is forgotten that once led to a peer; hearsay goes at the first. */
const MAX_VERIFIED_FAILURES = 3;

/**
 * Decides whom to dial: up to the bound of a mesh everybody, in a crowd as many as are missing, at random. There one more
 * is tried now and then: so links are renewed, addresses are tested, and two crowds that were apart for long meet again.
 */
export class Dialer {
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #liveness: Liveness;
  /** Dials that failed in a row: the more do, the more are tried at once. */
  #failing = 0;
  #renewAt = 0;

  constructor(core: ReplicaCore, view: PartialView, liveness: Liveness) {
    this.#core = core;
    this.#view = view;
    this.#liveness = liveness;
  }

  /** Starts the dials that are due. @returns when the next one is */
  wake(turn: Turn): number {
    const { addresses, random } = this.#core;
    const isRenewing = this.#core.isPartialView && turn.now >= this.#renewAt;
    let next = Infinity;
    for (const { record, dueAt } of this.#selectAddresses(turn.now, isRenewing && this.#renewAt > 0)) {
      if (dueAt > turn.now) next = Math.min(next, dueAt);
      else {
        addresses.dialStarted(record.url);
        turn.dial(record.url);
      }
    }
    if (isRenewing) this.#renewAt = turn.now + RENEW_MS * (0.5 + random.float());
    return this.#core.isPartialView ? Math.min(next, this.#renewAt) : next;
  }

  /** Whom to dial once it is due. @param isRenewing one at least, though no link is missing */
  #selectAddresses(now: number, isRenewing: boolean): KnownAddress[] {
    const { addresses, options, random } = this.#core;
    const dialing = [...addresses.active()].filter((known) => known.dialing);
    const idle = [...addresses.idle(linkedPeers(this.#core))];
    const first = (among: KnownAddress[], count: number): KnownAddress[] =>
      among.sort((a, b) => Math.max(a.dueAt, now) - Math.max(b.dueAt, now)).slice(0, Math.max(0, count));
    if (!this.#core.isPartialView) {
      const slots = Math.min(MAX_DIALS, options.links - activeLinks(this.#core).length);
      return first(idle, slots - dialing.length);
    }
    random.shuffle(idle);
    const isUrgent = (known: KnownAddress): boolean => this.#isUrgent(known);
    const urgent = dialing.filter(isUrgent).length;
    const missing = this.#countMissingLinks() - (dialing.length - urgent);
    const others = idle.filter((known) => !isUrgent(known) && this.#isCandidate(known));
    const isUnreachedSeed = (known: KnownAddress): boolean => this.#isUnreachedSeed(known);
    const wanted = new Set([
      ...first(idle.filter(isUrgent), MAX_URGENT_DIALS - urgent),
      ...first(idle.filter(isUnreachedSeed), 1 - dialing.filter(isUnreachedSeed).length),
      ...first(others, Math.max(missing, Number(isRenewing))),
    ]);
    return [...wanted].slice(0, Math.max(0, MAX_DIALS - dialing.length));
  }

  /** Added by hand just now, a fellow voter, or in doubt: whether it can be reached tells whether it lives. */
  #isUrgent({ record: { id, readmits } }: KnownAddress): boolean {
    return (
      readmits === true ||
      this.#core.addresses.isPinned(id) ||
      (id !== undefined && this.#liveness.isSuspect(id))
    );
  }

  /** People named it and nobody was met there: who starts there later, and names nobody, waits for somebody to call. */
  #isUnreachedSeed({ record: { id, source } }: KnownAddress): boolean {
    return source !== 'gossip' && (id === undefined || this.#liveness.isDown(id));
  }

  #isCandidate({ record: { id, source } }: KnownAddress): boolean {
    return source !== 'gossip' || id === undefined || !this.#liveness.isDown(id);
  }

  /** In a crowd, how many are to be dialled at a time for the links that are missing. */
  #countMissingLinks(): number {
    const { linkCount, minLinks } = this.#view;
    const missing = Math.max(0, minLinks - linkCount);
    return Math.min(missing * (1 + this.#failing), this.#core.options.links - linkCount);
  }

  succeeded(): void {
    this.#failing = 0;
  }

  failed(url: string, now: number): void {
    const { addresses } = this.#core;
    this.#failing++;
    addresses.dialFailed(url, now);
    const known = addresses.get(url);
    if (
      known &&
      this.#core.isPartialView &&
      known.failures >= (known.isVerified ? MAX_VERIFIED_FAILURES : 1)
    ) {
      addresses.forget(url);
    }
  }
}
