import type { FleetPeer } from '../../tools/peer-fleet.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PEER_HOST, PROXY_HOST, ROUTES_VARIABLE } from '../cluster/testbed/routes.ts';

const ROUTES_MODULE = new URL('../cluster/testbed/routes.ts', import.meta.url).href;

/**
 * Divides the peers into two sides, each with a seed. A peer dials its own side directly, and the other side
 * through proxies. That needs one proxy per peer instead of one per pair.
 */
export class SplitNetwork {
  readonly #peers: readonly FleetPeer[];
  readonly #proxies = new Map<FleetPeer, Proxy>();

  /** The peers must listen on `PEER_HOST`. */
  constructor(peers: readonly FleetPeer[]) {
    this.#peers = peers;
  }

  /** Call it before the peers start. */
  async open(): Promise<void> {
    const options = { host: PEER_HOST, localAddress: PROXY_HOST, noDelay: true };
    for (const peer of this.#peers) this.#proxies.set(peer, await Proxy.to(peer.port, options));
    for (const peer of this.#peers) {
      const routes = this.listOtherSide(peer).map((other) => [other.port, this.#proxies.get(other)?.port]);
      peer.process.flags = ['--import', ROUTES_MODULE];
      peer.process.env = { [ROUTES_VARIABLE]: JSON.stringify(Object.fromEntries(routes)) };
    }
  }

  listOtherSide(peer: FleetPeer): FleetPeer[] {
    const side = this.#peers.indexOf(peer) % 2;
    return this.#peers.filter((_, i) => i % 2 !== side);
  }

  partition(): void {
    for (const proxy of this.#proxies.values()) proxy.partition();
  }

  heal(): void {
    for (const proxy of this.#proxies.values()) proxy.heal();
  }

  async close(): Promise<void> {
    await Promise.all([...this.#proxies.values()].map((proxy) => proxy.close()));
  }
}
