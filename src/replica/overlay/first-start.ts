import type { KnownAddress } from '../../protocol/address-book.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import { listSeeds, mayBeUnusedIpv6, resolvePeerId } from '../core/peer-addresses.ts';
import { activeLinks, findLink, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { isInView } from './link-eviction-policy.ts';
import type { PartialView } from './partial-view.ts';

/** A cluster is new if this many hops along the seeds lead only to new peers. */
const MAX_NEW_HOPS = 8;

/**
 * Reports to the neighbours that this peer is new, and detects whether the whole cluster is.
 *
 * Seeds form cycles, so a peer cannot wait for the verdict of its seeds. Instead, it reports one hop more than
 * the least of them. A seed that is unreached or not new limits each count to the distance from that seed
 * (Szymanski, Shi and Prywes, "Terminating iterative solution of simultaneous equations in distributed message
 * passing systems", 1985).
 */
export class FirstStart implements Component {
  readonly name = 'first-start';
  readonly handlers: MessageHandlers = {
    ping: (turn, link, { newHops }) => {
      if (link.newHops !== undefined && newHops === undefined) this.#caughtUpAt.set(link, turn.now);
      link.newHops = newHops;
    },
  };
  readonly inputs: InputHandlers = {
    startedNew: (turn) => this.#report(turn, this.#countNewHops()),
    caughtUp: (turn) => {
      // The neighbours need the version vectors before the report.
      turn.emit({ kind: 'caughtUp' });
      this.#report(turn, undefined);
    },
  };
  readonly on: EventListeners = { linked: (_turn, { link }) => this.#redialSeeds(link) };
  readonly #core: ReplicaCore;
  readonly #view: PartialView;
  readonly #caughtUpAt = new WeakMap<Link, number>();
  #newHops: number | undefined;

  constructor(core: ReplicaCore, view: PartialView) {
    this.#core = core;
    this.#view = view;
  }

  /** Set while this peer is new: how many hops along its seeds lead only to new peers. */
  get newHops(): number | undefined {
    return this.#newHops;
  }

  get isClusterNew(): boolean {
    return this.#newHops === MAX_NEW_HOPS;
  }

  /** Returns when a neighbour stopped reporting that it is new. */
  getCaughtUpAt(link: Link): number | undefined {
    return this.#caughtUpAt.get(link);
  }

  end(turn: Turn): void {
    if (this.isBusy) this.#report(turn, this.#countNewHops());
  }

  /** Whether this peer is new, and does not know yet whether the whole cluster is. */
  get isBusy(): boolean {
    return this.#newHops !== undefined && !this.isClusterNew;
  }

  #report(turn: Turn, newHops: number | undefined): void {
    if (newHops === this.#newHops) return;
    this.#newHops = newHops;
    for (const link of this.#core.links.values()) {
      if (link.hello && !link.closing) turn.emit({ kind: 'rttWanted', link });
    }
  }

  #countNewHops(): number {
    if (this.#core.addresses.awaitsDns) return 0;
    const counts = this.#listSeedLinks().map((link) => (link?.newHops === undefined ? 0 : link.newHops + 1));
    return Math.min(MAX_NEW_HOPS, ...counts);
  }

  /** An unreached seed yields `undefined`. */
  #listSeedLinks(): (Link | undefined)[] {
    const core = this.#core;
    // A partial view does not keep links to its seeds, so its neighbours replace them.
    if (core.isPartialView && this.#view.linkCount >= this.#view.minLinks) {
      return activeLinks(core).filter(isInView);
    }
    const seeds = listSeeds(core).filter(
      (seed) => seed.failures === 0 || !mayBeUnusedIpv6(core, seed.record),
    );
    return seeds.map((seed) => this.#findSeedLink(seed));
  }

  #findSeedLink({ record }: KnownAddress): Link | undefined {
    const peer = resolvePeerId(this.#core, record.url);
    return peer && findLink(this.#core, peer);
  }

  /** An inbound link may come from a seed that advertises another address. Only a dial shows that. */
  #redialSeeds({ direction }: Link): void {
    if (!this.isBusy || direction === 'out') return;
    for (const seed of listSeeds(this.#core)) {
      if (!this.#findSeedLink(seed)) seed.dueAt = 0;
    }
  }
}
