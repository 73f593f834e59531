import type { PeerId } from '../../model/base/ids.ts';
import { MAX_MEMBERS } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Routes } from '../../protocol/messages.ts';
import type { Component, EventListeners, MessageHandlers } from '../core/component.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

const ROUTES_PROTOCOL = 19;
/** A longer route counts as none. That ends the routes to a lost peer, which a cycle of links prolongs at each step. */
const MAX_ROUTE_HOPS = 16;
/** Changes that follow each other closely share a message. */
const MIN_GAP_MS = 200;

interface Route {
  readonly hops: number;
  readonly via: Link;
}

/**
 * With discovery off, sends each neighbour the peers that this peer reaches, and their hop counts. It is a
 * distance-vector protocol with split horizon, like RIP (RFC 2453), but sends only changes. An idle cluster sends nothing.
 *
 * The routes are stored in `Link.routes`. They affect only the states that a peer reports, and no message follows them.
 */
export class RouteExchange implements Component {
  readonly name = 'routes';
  readonly handlers: MessageHandlers = {
    routes: (turn, link, message) => this.#onRoutes(turn, link, message),
  };
  readonly on: EventListeners = {
    linked: (turn) => this.#schedule(turn),
    unlinked: (turn) => this.#schedule(turn),
    resumed: (turn) => this.#schedule(turn),
  };
  readonly #core: ReplicaCore;
  /** The hops that this peer has sent to each neighbour. */
  readonly #sent = new WeakMap<Link, ReadonlyMap<PeerId, number>>();
  #sentAt = -Infinity;
  #dueAt = Infinity;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  #onRoutes(turn: Turn, link: Link, { changes }: Routes): void {
    link.routes ??= new Map();
    for (const { peer, hops } of changes) {
      if (hops === null) link.routes.delete(peer);
      else if (link.routes.has(peer) || link.routes.size < MAX_MEMBERS) link.routes.set(peer, hops);
    }
    this.#schedule(turn);
  }

  #schedule({ now }: Turn): void {
    if (this.#core.options.discovery) return;
    this.#dueAt = Math.max(now, this.#sentAt + MIN_GAP_MS);
  }

  end(turn: Turn): void {
    if (turn.now < this.#dueAt) return;
    this.#dueAt = Infinity;
    this.#sentAt = turn.now;
    const links = activeLinks(this.#core);
    const routes = findRoutes(links, this.#core.self.peer);
    for (const link of links) {
      if (link.hello && link.hello.protocol[1] >= ROUTES_PROTOCOL) this.#sendChanges(turn, link, routes);
    }
  }

  #sendChanges(turn: Turn, link: Link, routes: ReadonlyMap<PeerId, Route>): void {
    const previous = this.#sent.get(link);
    const offered = [...routes].filter(([, { via }]) => via !== link);
    const current = new Map(offered.map(([peer, { hops }]) => [peer, hops]));
    const peers = new Set([...current.keys(), ...(previous?.keys() ?? [])]);
    const changed = [...peers].filter((peer) => current.get(peer) !== previous?.get(peer));
    // The first message shows that this peer sends routes, even if it has none.
    if (previous && changed.length === 0) return;
    this.#sent.set(link, current);
    const changes = changed.map((peer) => ({ peer, hops: current.get(peer) ?? null }));
    turn.send(link, { type: 'routes', changes: changes.slice(0, MAX_MEMBERS) });
  }

  nextWakeAt(): number {
    return this.#dueAt;
  }
}

/** Returns the shortest route to each permanent peer. */
function findRoutes(links: readonly Link[], self: PeerId): Map<PeerId, Route> {
  const routes = new Map<PeerId, Route>();
  const offer = (peer: PeerId, hops: number, via: Link): void => {
    const shortest = routes.get(peer)?.hops ?? MAX_ROUTE_HOPS + 1;
    if (peer !== self && hops < shortest) routes.set(peer, { hops, via });
  };
  for (const link of links) {
    if (link.hello && !link.hello.temporary) offer(link.hello.peer, 1, link);
    for (const [peer, hops] of link.routes ?? []) offer(peer, hops + 1, link);
  }
  return routes;
}
