import type { SimPeer } from '../sim-peer.ts';
import type { World } from '../world.ts';

/**
 * The arrivals of one write. The arrays are indexed by peer. Typed arrays are used because there may be
 * millions of arrivals.
 */
export interface TrackedWrite {
  readonly window: MeasurementWindow;
  readonly madeAt: number;
  /** Whether the write was made after warm-up, when the writer's broadcast tree had already formed. */
  readonly isGrown: boolean;
  /**
   * For each peer, the number of hops that the write took to reach that peer, plus 1. A value of 0 means that
   * the write has not arrived.
   */
  readonly hops: Uint8Array;
  /** For each peer, the milliseconds from when the write was made until it arrived at that peer. */
  readonly afterMs: Float32Array;
}

/** Statistics on hop counts. A hop count is the number of links that a write crossed to reach a peer. */
export interface HopStats {
  /** The mean hop count over all arrivals. A write's arrival at its own writer is excluded. */
  readonly mean: number;
  /** The highest hop count of each write, averaged over all writes. */
  readonly last: number;
  readonly max: number;
}

/** Time for a write to reach the last peer that received it, in milliseconds. */
export interface LastArrivals {
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

/** The number of writes after which a writer's broadcast tree is stable. */
export const TREE_WARM_UP_WRITES = 5;

/** The cap on hop counts. It is higher than any real path length, and still fits in a byte. */
const MAX_HOPS = 254;
/** Values of `TrackedWrite.hops`. */
const NOT_ARRIVED = 0;
const AT_WRITER = 1;

/** Delivery statistics for the writes made during one period. */
export class MeasurementWindow {
  readonly #world: World;
  readonly #writes: TrackedWrite[] = [];
  /** The number of writes received in push and delta messages, including duplicates. */
  received = 0;
  /**
   * The number of first deliveries that came in a push message, and the number that came in an anti-entropy
   * delta.
   */
  newByPush = 0;
  newByDelta = 0;
  /** The minimum possible traffic, in bytes. It counts only the first delivery of each write to each peer. */
  minBytes = 0;
  /**
   * Counters for the writes made after the broadcast trees have warmed up. `received` counts all deliveries
   * of those writes, and `needed` counts only the first delivery to each peer.
   */
  readonly grown = { writes: 0, received: 0, needed: 0 };

  constructor(world: World) {
    this.#world = world;
  }

  get writes(): number {
    return this.#writes.length;
  }

  get needed(): number {
    return this.newByPush + this.newByDelta;
  }

  /** The number of duplicate deliveries per first delivery: (all deliveries / first deliveries) - 1. */
  get redundancy(): number {
    return this.needed === 0 ? 0 : this.received / this.needed - 1;
  }

  /**
   * The redundancy of the writes made after the broadcast trees have warmed up, or `null` if none of those
   * writes was delivered.
   */
  get grownRedundancy(): number | null {
    const { received, needed } = this.grown;
    return needed === 0 ? null : received / needed - 1;
  }

  /** @param seq the write's sequence number, starting at 1 */
  recordWrite(writer: SimPeer, seq: number): TrackedWrite {
    const count = this.#world.peers.length;
    const traced = {
      window: this,
      madeAt: this.#world.now,
      isGrown: seq > TREE_WARM_UP_WRITES,
      hops: new Uint8Array(count),
      afterMs: new Float32Array(count),
    };
    traced.hops[writer.index] = AT_WRITER;
    if (traced.isGrown) this.grown.writes++;
    this.#writes.push(traced);
    return traced;
  }

  delivered(
    from: SimPeer,
    to: SimPeer,
    { hops, afterMs, madeAt, isGrown }: TrackedWrite,
    kind: 'push' | 'chunk',
    bytes: number,
  ): void {
    if (!to.running) return;
    this.received++;
    if (isGrown) this.grown.received++;
    if (hops[to.index] !== NOT_ARRIVED) return;
    const storedForSender = hops[from.index] ?? NOT_ARRIVED;
    // A sender whose own arrival was not recorded counts as the writer.
    const senderHopCount = storedForSender === NOT_ARRIVED ? 0 : storedForSender - AT_WRITER;
    const hopCount = Math.min(MAX_HOPS, senderHopCount + 1);
    hops[to.index] = AT_WRITER + hopCount;
    afterMs[to.index] = this.#world.now - madeAt;
    this.minBytes += bytes;
    if (isGrown) this.grown.needed++;
    if (kind === 'push') this.newByPush++;
    else this.newByDelta++;
  }

  get hops(): HopStats {
    let count = 0;
    let sum = 0;
    let max = 0;
    let lasts = 0;
    for (const { hops } of this.#writes) {
      let last = 0;
      for (const stored of hops) {
        if (stored <= AT_WRITER) continue;
        const hopCount = stored - AT_WRITER;
        count++;
        sum += hopCount;
        last = Math.max(last, hopCount);
      }
      lasts += last;
      max = Math.max(max, last);
    }
    return { mean: sum / Math.max(1, count), last: lasts / Math.max(1, this.writes), max };
  }

  get lastPeer(): LastArrivals {
    const lasts = this.#writes.map(({ afterMs }) => afterMs.reduce((last, ms) => Math.max(last, ms), 0));
    lasts.sort((a, b) => a - b);
    const quantile = (share: number): number => {
      const rank = Math.ceil(share * lasts.length);
      return Math.round(lasts[rank - 1] ?? 0);
    };
    return { medianMs: quantile(0.5), p99Ms: quantile(0.99), maxMs: quantile(1) };
  }

  /**
   * The latency of every arrival in milliseconds, in ascending order. A write's arrival at its own writer is
   * excluded.
   */
  get times(): Float32Array {
    const times = new Float32Array(this.needed);
    let at = 0;
    for (const { hops, afterMs } of this.#writes) {
      for (const [index, stored] of hops.entries()) {
        if (stored > AT_WRITER) times[at++] = afterMs[index] as number;
      }
    }
    return times.sort();
  }

  /**
   * The fraction (0 to 1) of the expected deliveries that have happened. Each write is expected to reach
   * every running peer except its writer.
   */
  get share(): number {
    let reached = 0;
    let all = 0;
    const { running } = this.#world;
    for (const { hops } of this.#writes) {
      for (const { index } of running) {
        if (hops[index] === AT_WRITER) continue;
        all++;
        if (hops[index] !== NOT_ARRIVED) reached++;
      }
    }
    return all === 0 ? 1 : reached / all;
  }
}
