import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import { buildPeerUrl } from '../../../simulator/world.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { Labels } from '../../../src/model/placement/selectors.ts';
import type { PolicyName } from '../../../src/model/policies/policy.ts';

/**
 * - `mesh`: every peer links to every other.
 * - `partial view`: a peer has few random links, so the holders must find each other.
 * - `star`: discovery is off, and every peer links to one hub.
 * - `cascade`: like `star`, with two linked hubs.
 */
const TOPOLOGIES = ['mesh', 'mesh', 'mesh', 'mesh', 'partial view', 'star', 'cascade'] as const;
const HUB_COUNTS = { mesh: 0, 'partial view': 0, star: 1, cascade: 2 };
const SHOPS = ['x', 'y', 'z'];

/** The topology and the kinds of bucket of one run. */
export class Shape {
  readonly topology: (typeof TOPOLOGIES)[number];
  readonly policies: readonly PolicyName[];
  /** The first peers are the hubs. Every bucket is placed on them, so that its holders are connected. */
  readonly hubs: number;
  /** Whether the peers have keys. */
  readonly isSecure: boolean;
  readonly #hasShards: boolean;
  /** The zones from which each peer draws one. `undefined` is a peer without the label. */
  readonly #zones: readonly (string | undefined)[];
  readonly #random: Random;

  /** @param isScripted scenarios need a mesh without leader buckets */
  constructor(random: Random, isScripted: boolean) {
    this.#random = random;
    this.topology = isScripted ? 'mesh' : (random.pick(TOPOLOGIES) ?? 'mesh');
    this.hubs = HUB_COUNTS[this.topology];
    const hasLeaders = !isScripted && this.hubs === 0 && random.float() < 0.15;
    this.isSecure = !isScripted && random.float() < 0.2;
    this.#zones = random.pick([[], [], ['eu', 'us'], ['eu', 'eu', 'us', 'asia', undefined]]) ?? [];
    // Without discovery, the old and the new holder of a shard may have no link.
    this.#hasShards = this.hubs === 0 && !hasLeaders && random.float() < 0.35;
    this.policies = hasLeaders ? ['leader', 'leader', 'lww'] : ['lww', 'lww', 'lww', 'siblings'];
  }

  drawLabels(index: number): Labels {
    const name = this.#random.pick(this.#zones);
    const zone = name === undefined ? {} : { zone: name };
    if (index < this.hubs) return { role: 'hub', ...zone };
    return { shop: this.#random.pick(SHOPS) ?? 'x', ...zone };
  }

  /** A selector may match no peer. */
  drawSelectors(): string[] {
    const random = this.#random;
    const everywhereChance = this.#hasShards ? 0.5 : 0.15;
    if (random.float() < everywhereChance) return [];
    const draws = random.pick([1, 1, 2]) ?? 1;
    const shops = new Set(Array.from({ length: draws }, () => random.pick(SHOPS)));
    const selectors = [...shops].map((shop) => `shop=${shop}`);
    if (this.hubs > 0) selectors.push('role=hub');
    return selectors;
  }

  drawSharding(): { shards?: number; replicas?: number } {
    if (!this.#hasShards) return {};
    return { shards: this.#random.integer(1, 3), replicas: this.#random.pick([1, 1, 2, 2, 3]) ?? 1 };
  }

  drawLinkOptions(index: number): Pick<SimPeerOptions, 'peers' | 'discovery' | 'settings'> {
    const candidates = Math.min(index, this.hubs || 1);
    return {
      peers: index === 0 ? [] : [buildPeerUrl(this.#random.integer(0, candidates - 1))],
      discovery: this.hubs === 0,
      settings: this.topology === 'partial view' ? { fullMeshMaxPeers: 2, activeViewSize: 2 } : {},
    };
  }
}
