import type { BucketName } from '../src/model/base/ids.ts';
import type { Entry } from '../src/model/entry.ts';
import type { PolicyName } from '../src/model/policies/policy.ts';
import type { StoreBatch, StoredState } from '../src/replica/state/store-interface.ts';
import type { Replica, ReplicaSettings } from '../src/replica/replica.ts';
import type { LocalWrite, WriteOutcome } from '../src/replica/core/inputs-and-effects.ts';
import type { LogLimits } from '../src/storage/log/log.ts';
import type { SimStore } from './sim-store.ts';

export interface SimPeerOptions {
  /** Seed URLs. */
  readonly peers: readonly string[];
  /**
   * The offset of the peer's wall clock from the true time, in milliseconds. It is positive if the clock is
   * ahead. It may be changed while the peer runs.
   */
  skewMs: number;
  readonly discovery: boolean;
  /** Maximum number of links. */
  readonly links: number;
  /** Minimum and maximum duration of a flush, in milliseconds. */
  readonly flushMs: readonly [number, number];
  /**
   * The maximum time by which a timer fires late, in milliseconds. Messages that arrive while the timer is
   * overdue are handled before the timer fires.
   */
  readonly busyMs: number;
  /** Whether the data survives a restart. If false, the peer starts empty with new ids. */
  readonly durable: boolean;
  /** Uses an in-memory store without a log, for large simulations. Requires `durable: false`. */
  readonly light: boolean;
  /** Replaces the small segments of the simulated log. */
  readonly logLimits?: LogLimits;
  /** Replaces the simulated disk with the returned store, at each start. */
  readonly openStore?: () => SimStore;
  /** Overrides the bucket policies that are set in `World`. */
  readonly policies: Readonly<Record<string, PolicyName>>;
  /** Overrides the simulator's default replica settings. */
  readonly settings: Partial<ReplicaSettings>;
}

/** Bugs that a test can inject into a peer, to verify that the checks detect them. */
export interface InjectedBugs {
  /** Alters each batch before the store commits it. */
  readonly commit?: (batch: StoreBatch) => StoreBatch;
  /** If true, the peer keeps its writer id after a crash. */
  readonly keepsWriterId?: boolean;
  /** If true, writes are acknowledged before they are flushed. */
  readonly acknowledgesEarly?: boolean;
  /** If true, the replica is notified of a flush before the flush has happened. */
  readonly reportsFlushEarly?: boolean;
  /** Alters the state that the peer loads from its store. */
  readonly opened?: (stored: StoredState) => StoredState;
  /** Patches a newly created replica. */
  readonly replica?: (replica: Replica) => void;
}

/** A write that was acknowledged to its caller. */
export interface AcknowledgedWrite {
  readonly bucket: BucketName;
  readonly entry: Entry;
}

export function listAcknowledged(written: WriteOutcome, write: LocalWrite | undefined): AcknowledgedWrite[] {
  if (written instanceof Error || !write) return [];
  // Skip results whose `cell` (the stored versions of the key) is empty. Such a result does not describe a
  // new write. It repeats the result of an earlier write, which another peer may have made.
  return written.flatMap(({ entry, cell }) =>
    entry && cell.length > 0 ? [{ bucket: write.bucket, entry }] : [],
  );
}

export const DEFAULTS: SimPeerOptions = {
  peers: [],
  skewMs: 0,
  discovery: true,
  links: 64,
  flushMs: [0, 20],
  busyMs: 0.01,
  durable: true,
  light: false,
  policies: {},
  settings: {},
};

const ANTI_ENTROPY_MS = [1000, 15_000] as const;
const DIAL_BACKOFF_MS = [200, 5000] as const;

export function buildReplicaSettings(
  url: string,
  options: SimPeerOptions,
  policies: Readonly<Record<string, PolicyName>>,
): ReplicaSettings {
  const buckets = Object.entries({ ...policies, ...options.policies });
  return {
    name: url,
    version: 'simulated',
    url,
    discovery: options.discovery,
    fullMeshMaxPeers: 12,
    activeViewSize: 5,
    antiEntropyMs: ANTI_ENTROPY_MS,
    maxClockDriftMs: 60_000,
    pingMs: 5000,
    pingTimeoutMs: 15_000,
    lazyPushIntervalMs: 1_000,
    links: options.links,
    // Use tiny chunks of one or two entries, so that tests exercise anti-entropy deltas with many chunks.
    deltaChunkBytes: 40,
    idempotencyBytes: 2 ** 27,
    durableWatermarkIntervalMs: 5000,
    evictAfterMs: 7 * 86_400_000,
    cluster: 'simulated',
    buckets: Object.fromEntries(buckets.map(([name, policy]) => [name, { policy }])),
    peers: options.peers,
    addresses: 512,
    leader: { heartbeatMs: 50, electionTimeoutMs: 200 },
    dialBackoffMs: DIAL_BACKOFF_MS,
    ...options.settings,
    durable: options.durable && options.settings.temporary !== true,
  };
}
