import type { PolicyName } from '../../../src/model/policies/policy.ts';
import type { PartitionMode } from '../../../simulator/sim-network.ts';

/** The configuration of one peer. Plans refer to peers by index, starting at 0. */
export interface PlannedPeer {
  /** Indexes of the seed peers, which this peer dials at startup. */
  readonly seeds: readonly number[];
  readonly discovery: boolean;
  readonly durable: boolean;
  readonly flushMs: readonly [number, number];
  readonly busyMs: number;
  /** Overrides `Setup.policies`. */
  readonly policies: Readonly<Record<string, PolicyName>>;
}

/** The initial state of a simulation. */
export interface Setup {
  /**
   * A version vector with more than this many writer ids is treated as large. Defaults to the production
   * value.
   */
  readonly maxSmallWriterIds?: number;
  readonly delayMs: readonly [number, number];
  readonly duplicates: number;
  readonly lostPushes: number;
  readonly policies: Readonly<Record<string, PolicyName>>;
  readonly durableWatermarkIntervalMs: number;
  readonly evictAfterMs: number;
  readonly deltaChunkBytes: number;
  readonly idempotencyBytes?: number;
  readonly peers: readonly PlannedPeer[];
  /** If true, all peers know each other as members before the first action, and only members write. */
  readonly membersOnly: boolean;
}

/** When a value expires: long ago, in a few seconds, in an hour, or after the end of every run. */
export type Ttl = 'expired' | 'short' | 'hour' | 'long';

/** A client operation. The `n` field makes each written value unique. */
export type Write =
  | { readonly do: 'set' | 'patch'; readonly key: string; readonly n: number }
  | { readonly do: 'delete' | 'invalidate'; readonly key: string }
  | { readonly do: 'touch'; readonly key: string; readonly ttl?: Ttl | undefined }
  | { readonly do: 'incr'; readonly key: string; readonly by: number; readonly ttl?: Ttl | undefined }
  | { readonly do: 'sadd' | 'srem'; readonly key: string; readonly member: string }
  /** Saves the key's causal context in a numbered slot, for a later `resolve` action. */
  | { readonly do: 'read'; readonly key: string; readonly slot: number }
  /**
   * Sets or deletes a key, using the causal context that a `read` saved in `slot`. That `read` may have run
   * at another peer.
   */
  | { readonly do: 'resolve'; readonly key: string; readonly slot: number; readonly n: number | null };

export type BatchedWrite = Extract<
  Write,
  { do: 'set' | 'patch' | 'delete' | 'touch' | 'invalidate' | 'incr' | 'sadd' | 'srem' }
>;

/** Several writes in one commit. */
export interface BatchWrite {
  readonly do: 'batch';
  readonly writes: readonly BatchedWrite[];
  /** Bytes added to each value, so that the batch spans several frames. */
  readonly padding?: number;
}

/** A fault or administrative action at one peer. */
export type PeerFault =
  /**
   * Crashes the peer. `kept` is the fraction of unflushed data that survives. If `silent` is true, the
   * neighbours are not notified of the crash.
   */
  | { readonly do: 'crash'; readonly kept: number; readonly silent: boolean }
  | { readonly do: 'leave' }
  | { readonly do: 'start' }
  /** Simulates a full disk. Commits then fail either at the append (`refuses`) or at the flush (`fails`). */
  | { readonly do: 'diskFull'; readonly how: 'refuses' | 'fails' }
  | { readonly do: 'wipe' }
  /**
   * Corrupts `length` bytes of the log. `position` is the start offset, as a fraction (0 to 1) of the log's
   * size.
   */
  | { readonly do: 'corrupt'; readonly position: number; readonly length: number }
  | { readonly do: 'backUp' }
  | { readonly do: 'restore'; readonly unnoticed: boolean }
  | { readonly do: 'skew'; readonly ms: number }
  | { readonly do: 'stop'; readonly forMs: number }
  | { readonly do: 'slow'; readonly everyMs: number; readonly forMs: number }
  /** Makes this peer evict the peer with index `other` from the cluster. */
  | { readonly do: 'evict'; readonly other: number }
  | { readonly do: 'addPeer'; readonly other: number }
  | { readonly do: 'dialTwice'; readonly other: number }
  /** Starts a comparison with a neighbour, as the `verify` command does. */
  | { readonly do: 'compare' };

/** A cluster-wide fault. `link` is an index into the list of open links, modulo the length of that list. */
export type NetworkFault =
  | { readonly do: 'breakLink'; readonly link: number }
  | { readonly do: 'halfOpen'; readonly link: number; readonly side: 0 | 1 }
  | { readonly do: 'lag'; readonly link: number; readonly ms: number; readonly forMs: number }
  /** Blocks network traffic in each listed direction. A direction is a `[from, to]` pair of peers. */
  | {
      readonly do: 'cut';
      readonly how: PartitionMode;
      readonly directions: readonly (readonly [number, number])[];
    }
  | { readonly do: 'heal' }
  /** Corrects all clocks. */
  | { readonly do: 'resetClocks' }
  | { readonly do: 'join'; readonly as: PlannedPeer };

/** Makes a write idempotent. Its retries are actions with the same `idempotencyKey`. */
export interface Idempotent {
  readonly idempotencyKey?: string;
  /** If true, the write succeeds only if its key has no value. */
  readonly ifAbsent?: boolean;
}

export type PlanAction = { readonly at: number } & (
  | ({ readonly peer: number; readonly bucket: string } & Idempotent & (Write | BatchWrite))
  | ({ readonly peer: number } & PeerFault)
  | NetworkFault
);

/** The complete input of a run. The same plan always produces the same run. */
export interface Plan {
  /** The RNG seed for delays, ids and all other random values chosen at run time. */
  readonly seed: number;
  readonly setup: Setup;
  /** The actions, sorted by their time `at` (milliseconds of virtual time). */
  readonly actions: readonly PlanAction[];
}

/** Formats an action as one line. */
function formatAction({ at, do: what, ...rest }: PlanAction): string {
  const time = String(Math.round(at)).padStart(7);
  return `${time} ms  ${what} ${JSON.stringify(rest)}`;
}

export function describePlan({ seed, setup, actions }: Plan): string {
  const header = `seed ${seed}, ${setup.peers.length} peers: ${JSON.stringify(setup)}`;
  return [header, ...actions.map(formatAction)].join('\n');
}
