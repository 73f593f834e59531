import { Random } from '../../../src/model/base/random.js';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { buildPeerUrl, World } from '../../../simulator/world.js';
import { type Cost, computeCost, type Counts, minus, sumCounts } from './write-cost.js';

/** The network delay on loopback, in milliseconds. */
const DELAY_MS = [0.1, 1] as const;
/** The simulated time that the peers get to form the mesh and finish their initial sync, in milliseconds. */
const FORM_MS = 20_000;
const KEYS = 2000;
/** These two settings match the defaults of real peers. */
const DELTA_CHUNK_BYTES = 131_072;
const DIAL_BACKOFF_MS = [200, 15_000] as const;

export interface RunScript {
  readonly peers: number;
  readonly ms: number;
  readonly seed: number;
  /** How long a busy process takes to handle a received message, in milliseconds. */
  readonly busyMs: number;
  readonly slow?: { readonly slots: readonly [number, number]; readonly ms: number };
  readonly writes: readonly { readonly slot: number; readonly afterMs: number }[];
  /**
   * The kills to replay. Times are in milliseconds from the start, and `slot` is the peer's index in the
   * mesh.
   */
  readonly kills: readonly KillEvent[];
}

export interface KillEvent {
  readonly slot: number;
  readonly afterMs: number;
  readonly forMs: number;
}

/**
 * Replays a run in the simulator, with the same peers, load and faults, and returns the predicted cost of a
 * write. The simulation blocks the event loop. Do not call this function while real peers are running,
 * because their links go through proxies in this process and would stall.
 */
export function predict({ peers, ms, seed, busyMs, slow, writes, kills }: RunScript): Cost {
  const world = new World(seed, { network: { delayMs: DELAY_MS } });
  const random = Random.fromNumber(seed);
  for (let slot = 0; slot < peers; slot++) {
    world.addPeer({
      peers: slot === 0 ? [] : [buildPeerUrl(random.integer(0, slot - 1))],
      settings: {
        fullMeshMaxPeers: peers,
        deltaChunkBytes: DELTA_CHUNK_BYTES,
        dialBackoffMs: DIAL_BACKOFF_MS,
      },
    });
    world.run(world.now + 500);
  }
  world.run(world.now + FORM_MS);
  // A crash resets a peer's counters, so save them first.
  const ended: Counts[] = [];
  const total = (): Counts => sumCounts([...ended, ...world.running.map(copyCounters)]);
  const before = total();
  const from = world.now;
  const peerAt = (slot: number): SimPeer => world.peers[slot] as SimPeer;
  if (slow) world.network.lagBetween(peerAt(slow.slots[0]), peerAt(slow.slots[1]), slow.ms, ms);
  for (const peer of world.peers) peer.slowDown(busyMs, ms);
  for (const { slot, afterMs, forMs } of kills) {
    const peer = peerAt(slot);
    world.at(from + afterMs, () => {
      ended.push(copyCounters(peer));
      peer.crash();
    });
    world.at(from + afterMs + forMs, () => {
      peer.start();
      peer.slowDown(busyMs, ms);
    });
  }
  for (const [i, { slot, afterMs }] of writes.entries()) {
    world.at(from + afterMs, () => {
      const peer = peerAt(slot);
      if (peer.running) peer.set(`key-${i % KEYS}`, `${i}`);
    });
  }
  world.run(from + ms);
  return computeCost(minus(total(), before), peers);
}

const copyCounters = ({ replica }: SimPeer): Counts => ({ ...replica.core.counters });
