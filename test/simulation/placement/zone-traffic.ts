/** Measures the traffic between the zones of a simulated cluster, from the messages that its peers receive. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET, World } from '../../../simulator/world.ts';
import { decodeMessage } from '../../../src/protocol/codec.ts';
import { listFrames } from '../../../src/protocol/push-message-codec.ts';
import { Violation } from '../violation.ts';

/** The one-way delay between two zones, and what a slow link adds to it, in milliseconds. */
export const ZONE_DISTANCE_MS = 40;
export const SLOW_LINK_MS = 400;
const PING_MS = 1_000;

export interface ZoneSetup {
  readonly zones: number;
  readonly peersPerZone: number;
  /** Default: the production size. */
  readonly deltaChunkBytes?: number;
}

export interface ZoneTraffic {
  /** How often each write has crossed a zone boundary, on average. */
  readonly copies: number;
  /** The median time until every running peer has a write, in milliseconds. */
  readonly delayMs: number;
}

/** A cluster with one bucket. Peer `i` is in zone `i % zones`. */
export class ZonedCluster {
  readonly world: World;
  readonly #setup: ZoneSetup;
  readonly #slow = new Set<SimPeer>();
  /** The writes that each peer has received from other zones, in the last measurement. */
  readonly #received = new Map<SimPeer, number>();
  #writes = 0;

  constructor(seed: number, setup: ZoneSetup) {
    const world = new World(seed, { network: { delayMs: [0.5, 2], coalesces: true } });
    this.world = world;
    this.#setup = setup;
    world.network.getDistanceMs = (from, to) => {
      if (!this.#isCrossing(from, to)) return 0;
      const isSlow = this.#slow.has(from) || this.#slow.has(to);
      return isSlow ? ZONE_DISTANCE_MS + SLOW_LINK_MS : ZONE_DISTANCE_MS;
    };
    world.observer.delivered = (from, to, kind, bytes) => {
      if (!this.#isCrossing(from, to)) return;
      if (kind !== 'push' && kind !== 'chunk' && kind !== 'answer') return;
      this.#received.set(to, (this.#received.get(to) ?? 0) + countWrites(bytes));
    };
    for (let i = 0; i < setup.zones * setup.peersPerZone; i++) this.#addPeer();
    // A partial view needs a few seconds to close its surplus links.
    world.run(world.peers.length > 12 ? 20 * PING_MS : 1.5 * PING_MS);
  }

  #isCrossing(a: SimPeer, b: SimPeer): boolean {
    return (a.index - b.index) % this.#setup.zones !== 0;
  }

  #addPeer(seeds = this.world.running): SimPeer {
    const { length } = this.world.peers;
    const labels = { zone: `z${length % this.#setup.zones}` };
    return this.world.addPeer({
      peers: seeds.map(({ url }) => url),
      flushMs: [1, 2],
      settings: { labels, pingMs: PING_MS, deltaChunkBytes: this.#setup.deltaChunkBytes ?? 65_536 },
    });
  }

  get #crossings(): number {
    return [...this.#received.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Makes `count` writes at random peers, 20 ms apart. @throws Violation if one does not reach every peer */
  measureWrites(count: number, writers = this.world.running): ZoneTraffic {
    const { world } = this;
    const peers = world.running;
    const pending = new Map<string, { readonly at: number; missing: number }>();
    const delays: number[] = [];
    this.#received.clear();
    world.observer.handled = (_peer, _input, { persist }) => {
      for (const { key } of persist?.puts ?? []) {
        const write = pending.get(key);
        if (!write) continue;
        write.missing--;
        if (write.missing === 0) delays.push(world.now - write.at);
      }
    };
    for (let i = 0; i < count; i++) {
      world.after(20 * i, () => {
        const key = `k${this.#writes}`;
        this.#writes++;
        pending.set(key, { at: world.now, missing: peers.length });
        world.random.pick(writers)?.set(key, 'v'.repeat(100));
      });
    }
    if (!world.run(world.now + 20 * count + 60_000, () => delays.length === count)) {
      throw new Violation('not converged', `only ${delays.length} of ${count} writes reached every peer`);
    }
    // Count the duplicates that are still in flight.
    world.run(world.now + 3 * ZONE_DISTANCE_MS + this.#slow.size * SLOW_LINK_MS);
    delays.sort((a, b) => a - b);
    const delayMs = delays[Math.floor(count / 2)] ?? 0;
    return { copies: this.#crossings / count, delayMs };
  }

  /** Returns the peer that has received the most writes from other zones in the last measurement. */
  findBusiestGateway(): SimPeer {
    const busiestFirst = [...this.#received].sort(([, a], [, b]) => b - a);
    const [busiest] = busiestFirst.map(([peer]) => peer);
    return busiest as SimPeer;
  }

  /** Slows down the links from a peer to the other zones, and waits until pings have measured that. */
  slowDown(peer: SimPeer): void {
    this.#slow.add(peer);
    this.world.run(this.world.now + 5 * PING_MS);
  }

  /** Adds an empty peer. Returns the fraction of the data that it fetches from other zones. */
  measureCatchUp(seeds?: SimPeer[]): number {
    const { world } = this;
    const [{ bucket }] = world.running as [SimPeer];
    this.#received.clear();
    const peer = this.#addPeer(seeds);
    if (!world.run(world.now + 60_000, () => peer.bucket.permanentKeys === bucket.permanentKeys)) {
      throw new Violation('not converged', 'a new peer does not catch up');
    }
    return this.#crossings / bucket.permanentKeys;
  }
}

function countWrites(bytes: Uint8Array): number {
  const message = decodeMessage(bytes);
  const pulled = 'frames' in message ? message.frames : [];
  const frames = message.type === 'push' ? listFrames(message) : pulled;
  const dataFrames = frames.filter((frame) => frame.bucket === BUCKET);
  return dataFrames.reduce((sum, frame) => sum + frame.count, 0);
}
