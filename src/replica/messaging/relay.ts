import { CATALOG_BUCKET, type PeerId } from '../../model/base/ids.ts';
import { isClosedAsUnused, type Link } from '../../protocol/link-state.ts';
import type { Component, EventListeners, InputHandlers, MessageHandlers } from '../core/component.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** How long a link stays pinned after its last use, in milliseconds. */
const PIN_MS = 600_000;
/** The share of `limits.links` that may be pinned for forwarded calls. */
const MAX_PINNED_SHARE = 0.5;
/**
 * States that a stopping peer has started no call of this link, and will start none. The first call may be in
 * transit. On a link that has carried calls, the services list the running ones instead.
 */
const STOP_NOTICE = { type: 'relay', payload: new Uint8Array(0) } as const;

/**
 * Carries the bytes of forwarded calls between the services of two neighbours, without interpreting them. It
 * dials holders on demand, and keeps the links that are in use open in a partial view.
 */
export class Relay implements Component {
  readonly name = 'relay';
  readonly #core: ReplicaCore;
  /** When each pin ends, in the order of last use. */
  readonly #pinned = new Map<PeerId, number>();
  readonly #used = new WeakSet<Link>();
  /** The links on which `STOP_NOTICE` has arrived. */
  readonly #stopped = new WeakSet<Link>();
  readonly #sentBytes = new WeakMap<Link, number>();
  #isStopping = false;

  readonly handlers: MessageHandlers = {
    relay: (turn, link, { payload }) => {
      const isStopNotice = payload.length === 0;
      if (isStopNotice) {
        this.#stopped.add(link);
        return;
      }
      this.#use(turn, link);
      turn.deliver({ link: link.id, payload });
    },
    ack: (turn, link) => {
      if (this.getSentBytes(link) > 0) turn.deliver({ drainedLink: link.id });
    },
  };

  readonly inputs: InputHandlers = {
    relay: (turn, { link: id, payload }) => {
      const link = this.#core.links.get(id);
      if (!link || link.closing) {
        // If the link is gone, `unlinked` has already ended the calls that it carried.
        const canResend = !link || this.#canResend(link);
        turn.deliver({ link: id, payload: null, canResend });
        return;
      }
      this.#use(turn, link);
      this.#sentBytes.set(link, this.getSentBytes(link) + payload.length);
      turn.send(link, { type: 'relay', payload });
    },
    relayStopping: (turn) => {
      this.#isStopping = true;
      for (const link of activeLinks(this.#core)) {
        if (!this.#used.has(link)) turn.send(link, STOP_NOTICE);
      }
    },
    relayFailed: (turn, { link: id, reason }) => {
      const link = this.#core.links.get(id);
      if (link && !link.closing) turn.emit({ kind: 'malformed', link, reason });
    },
    reach: (turn, { peers }) => peers.forEach((peer) => this.#pin(turn, peer)),
  };

  readonly on: EventListeners = {
    linked: (turn, { link }) => {
      if (this.#isStopping) turn.send(link, STOP_NOTICE);
    },
    unlinked: (turn, { link }) => {
      if (!this.#used.has(link)) return;
      turn.deliver({ link: link.id, payload: null, canResend: this.#canResend(link) });
      // The next call dials again. A pin would make this peer redial a dead holder until the pin ends.
      if (link.hello && this.#pinned.delete(link.hello.peer)) this.#publish(turn);
    },
  };

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Returns the total size of the payloads that this peer has sent on a link. */
  getSentBytes(link: Link): number {
    return this.#sentBytes.get(link) ?? 0;
  }

  #canResend(link: Link): boolean {
    return !this.#used.has(link) || this.#stopped.has(link) || isClosedAsUnused(link);
  }

  #use(turn: Turn, link: Link): void {
    this.#used.add(link);
    link.calledAt = turn.now;
    if (link.hello) this.#pin(turn, link.hello.peer);
  }

  #pin(turn: Turn, peer: PeerId): void {
    if (!this.#core.options.discovery) return;
    const wasPinned = this.#pinned.delete(peer);
    this.#pinned.set(peer, turn.now + PIN_MS);
    if (!wasPinned) this.#publish(turn);
  }

  wake(turn: Turn): void {
    if (turn.now >= this.nextWakeAt()) this.#publish(turn);
  }

  nextWakeAt(): number {
    if (this.#pinned.size === 0) return Infinity;
    const [firstExpiry = Infinity] = this.#pinned.values();
    return firstExpiry;
  }

  #publish(turn: Turn): void {
    const { buckets, members, options } = this.#core;
    for (const [peer, until] of this.#pinned) {
      const isOverLimit = this.#pinned.size > MAX_PINNED_SHARE * options.links;
      if (until <= turn.now || isOverLimit) this.#pinned.delete(peer);
    }
    const peers = [...this.#pinned.keys()].map((peer) => {
      const { name = '', url = null } = members.get(peer) ?? {};
      return { peer, voterId: peer, name, url };
    });
    // Pins are grouped by bucket. No other component pins links for the catalog.
    const bucket = buckets.get(CATALOG_BUCKET);
    if (bucket) turn.emit({ kind: 'linksPinned', bucket, peers });
  }
}
