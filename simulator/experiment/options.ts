import type { HopStats, LastArrivals } from './measurement-window.ts';

/** The options of `rumeur simulate`. */
export interface ExperimentOptions {
  readonly peers: number;
  /** Mean number of links per peer in a random graph, or `mesh` for a full mesh. */
  readonly degree: number | 'mesh';
  /** Number of randomly chosen peers that write. */
  readonly writers: number;
  /** Percentage of broadcast messages (push, have, graft and prune) that are lost. */
  readonly loss: number;
  /** Percentage of peers that crash and restart during the writes. */
  readonly crash: number;
  /** The duration of a partition that splits the cluster in two, in milliseconds. 0 means no partition. */
  readonly partitionMs: number;
  /**
   * The one-way delay of every message, in milliseconds. If `null`, each link gets a random delay of 1 to 40
   * ms.
   */
  readonly delayMs: number | null;
  readonly writes: number;
  readonly seed: number;
}

export interface ExperimentProgress {
  readonly stage: 'forming' | 'writing' | 'settling';
  /** Estimated progress of the whole run, from 0 to 1. */
  readonly share: number;
  /** The virtual time elapsed so far, in milliseconds. */
  readonly virtualMs: number;
}

/** docs/internals/simulator.md explains each field. */
export interface ExperimentResult {
  readonly options: ExperimentOptions;
  /** Number of links after the cluster formed. */
  readonly links: number;
  /** Virtual milliseconds from the last write or fault until convergence; `null` if the run timed out. */
  readonly convergenceMs: number | null;
  /**
   * The number of writes actually made. It can be lower than requested, because a peer that is down cannot
   * write.
   */
  readonly writes: number;
  /** Statistics on the number of links that a write crossed to reach a peer. */
  readonly hops: HopStats;
  /**
   * The number of duplicate deliveries per first delivery: (all deliveries / first deliveries) - 1.
   * Deliveries in both push messages and anti-entropy deltas are counted. The optimum is 0.
   */
  readonly redundancy: number;
  /**
   * The number of writes made after warm-up, and their redundancy (duplicate deliveries per first delivery).
   * The warm-up consists of the first `TREE_WARM_UP_WRITES` writes of each writer. The redundancy is `null`
   * if there were no writes after the warm-up.
   */
  readonly grown: { readonly writes: number; readonly redundancy: number | null };
  /** Deliveries of a write that the receiver already had. */
  readonly duplicates: number;
  /**
   * The numbers of `graft` and `prune` messages. A graft requests a missing write. A prune asks a neighbour
   * to stop sending one writer's writes in push messages.
   */
  readonly grafts: number;
  readonly prunes: number;
  /** Fraction (0 to 1) of first deliveries that came in an anti-entropy delta instead of a push message. */
  readonly byDeltas: number;
  /**
   * Total bytes sent since the first write. `minBytes` is the cost of delivering each write once per peer.
   */
  readonly bytes: number;
  readonly minBytes: number;
  readonly bytesPerPeer: { readonly mean: number; readonly max: number };
  /** Time for each write to reach the last peer. */
  readonly lastPeer: LastArrivals;
  /** Messages sent since the first write, by type. */
  readonly messages: Readonly<Record<string, number>>;
  /**
   * How writes spread over time. `share` is the average fraction (0 to 1) of the other peers that had
   * received a write `afterMs` milliseconds after it was made.
   */
  readonly spread: readonly { readonly afterMs: number; readonly share: number }[];
  /** The elapsed virtual time at the end of the experiment, in milliseconds. */
  readonly virtualMs: number;
}
