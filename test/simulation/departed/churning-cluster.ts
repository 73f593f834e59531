import assert from 'node:assert/strict';
import type { SimPeerOptions } from '../../../simulator/sim-peer-options.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../../simulator/world.ts';
import { CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import { EXPIRY_PERIODS } from '../../../src/replica/membership/departed-members.ts';

export const EVICT_AFTER_MS = 16_000;
/** After this time, a silent member has been evicted and its record has expired. */
export const EXPIRY_MS = (EXPIRY_PERIODS + 1) * EVICT_AFTER_MS;

export const hasRecord = (peer: SimPeer, of: SimPeer): boolean =>
  peer.replica.members.get(of.replica.peerId) !== undefined;

export const hasAddress = (peer: SimPeer, of: SimPeer): boolean =>
  peer.replica.core.addresses.get(of.url) !== undefined;

/** A simulated cluster with a short retention time. Every peer has `hub` as its seed. */
export class ChurningCluster {
  readonly world: World;
  readonly hub: SimPeer;
  readonly #settings: SimPeerOptions['settings'];

  constructor(seed: number, settings: SimPeerOptions['settings'] = {}) {
    this.world = new World(seed, { policies: { [BUCKET]: 'lww', [CATALOG_BUCKET]: 'lww' } });
    this.#settings = { evictAfterMs: EVICT_AFTER_MS, ...settings };
    this.hub = this.world.addPeer({ settings: this.#settings });
  }

  /** Starts a peer, and lets it connect. */
  join(options: Partial<SimPeerOptions> = {}): SimPeer {
    const settings = { ...this.#settings, ...options.settings };
    const peer = this.world.addPeer({ peers: [this.hub.url], ...options, settings });
    this.wait(2_000);
    return peer;
  }

  ban(peer: SimPeer): void {
    this.hub.request({ kind: 'evict', target: peer.replica.peerId });
  }

  wait(ms: number): void {
    this.world.run(this.world.now + ms);
  }

  expectSoon(what: string, holds: () => boolean, withinMs = EXPIRY_MS): void {
    assert(this.world.run(this.world.now + withinMs, holds), `expected that ${what}`);
  }

  expectAlways(what: string, holds: () => boolean, forMs = EXPIRY_MS): void {
    const hasFailed = this.world.run(this.world.now + forMs, () => !holds());
    assert(!hasFailed, `expected that ${what}`);
  }
}
