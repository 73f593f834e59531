import { findFreePorts } from '../../tools/ports.js';
import { Proxy } from '../../tools/proxy.js';
import { type LinkFault, type Network, listPairs } from './network.js';

/**
 * A full mesh on the loopback interface, with one proxy per link. In each pair, the peer with the higher slot
 * number dials the other.
 */
export class ProxyNetwork implements Network {
  readonly kind = 'proxies';
  readonly linkFaults = ['broken', 'silent', 'one-way'] as const;
  readonly #ports: readonly number[];
  readonly #proxies = new Map<string, Proxy>();

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  static async open(count: number): Promise<ProxyNetwork> {
    const network = new ProxyNetwork(await findFreePorts(count));
    for (const [low, high] of listPairs(count)) {
      network.#proxies.set(toLinkName(low, high), await Proxy.to(network.#ports[low] ?? 0));
    }
    return network;
  }

  getConfig(slot: number): { port: number; peers: number[] } {
    const lower = Array.from({ length: slot }, (_, low) => this.#between(low, slot).port);
    return { port: this.#ports[slot] ?? 0, peers: lower };
  }

  getLauncher(): readonly string[] {
    return [];
  }

  #between(a: number, b: number): Proxy {
    const proxy = this.#proxies.get(toLinkName(a, b));
    if (!proxy) throw new Error(`no proxy between ${a} and ${b}`);
    return proxy;
  }

  breakLink(from: number, to: number, how: LinkFault): Promise<void> {
    const proxy = this.#between(from, to);
    proxy.heal();
    if (how === 'broken') proxy.partition();
    else if (how === 'silent') proxy.hold('both');
    else proxy.hold(from > to ? 'towards' : 'back');
    return Promise.resolve();
  }

  heal(a: number, b: number): Promise<void> {
    this.#between(a, b).heal();
    return Promise.resolve();
  }

  async close(): Promise<void> {
    await Promise.all([...this.#proxies.values()].map((proxy) => proxy.close()));
  }
}

const toLinkName = (a: number, b: number): string => `${Math.min(a, b)}-${Math.max(a, b)}`;
