import { randomFillSync } from 'node:crypto';
import type { RumeurError } from '../model/base/errors.ts';
import { CATALOG_BUCKET, WRITERS_BUCKET } from '../model/base/ids.ts';
import type { Config } from '../config/config.ts';
import { isDnsEntry } from '../config/dns-peers.ts';
import type { StoredState, StoreView } from '../replica/state/store-interface.ts';
import { Replica, type ReplicaSettings } from '../replica/replica.ts';
import type { CompactionResult } from '../contract/schemas/compaction.ts';
import type { ClusterAccess } from './compaction.ts';
import { MAX_RULE_INDEX_BYTES } from '../replica/erasure/rule-keeper.ts';
import { MAX_PARSED_SET_BYTES, processHeap } from './js-heap.ts';
import type { ReplicaLoop } from './replica-loop.ts';
import type { AdvertisedAddress } from '../net/advertised-address.ts';
import { VERSION } from '../model/base/package-version.ts';
import type { TrustStore } from '../model/security/trust-store.ts';
import type { MemoryStatus } from '../model/memory-state.ts';

/** The maximum number of peer addresses that a peer remembers. */
const MAX_KNOWN_ADDRESSES = 512;
/** The size of the chunks that are sent to a peer that is catching up. */
const DELTA_CHUNK_BYTES = 2 ** 17;
/** The longest time until a peer announces new writes to the neighbours that may lack them. */
const LAZY_PUSH_INTERVAL_MS = 1_000;

/** One open handle to the store. */
export interface StoreHandle {
  /** Why the handle must no longer be read; `undefined` while it is open. */
  closeReason: RumeurError | undefined;
}

/**
 * One lifetime of the store and its replica, from opening the store until it fails or closes. Requests always
 * go to the current incarnation.
 */
export interface Incarnation {
  readonly replica: Replica;
  /** The stored data. Read it only while `handle.closeReason` is `undefined`. */
  readonly view: StoreView;
  readonly handle: StoreHandle;
  /** Absent while the store is not writable. `failure` gives the reason. */
  readonly loop: ReplicaLoop | undefined;
  /** Provides the memory status. Absent while the store is read-only. */
  readonly memory?: { readonly status: MemoryStatus };
  /** See `Engine.compact`. Absent while the store is not writable. */
  compact?(cluster: ClusterAccess): Promise<CompactionResult>;
  /** See `Store.flushMs`. */
  readonly flushMs?: number | undefined;
  /** Why this incarnation does not accept writes; `undefined` if it does. */
  readonly failure: RumeurError | undefined;
}

/** The dependencies of a replica, apart from its store. */
export interface IncarnationOptions {
  readonly config: Config;
  readonly ownAddress: Pick<AdvertisedAddress, 'advertisedUrl'>;
  readonly trustStore?: TrustStore | undefined;
}

/** Creates an incarnation that serves only reads. Its replica never receives a `ReplicaInput`. */
export function createReadOnlyIncarnation(
  options: IncarnationOptions,
  stored: StoredState,
  view: StoreView,
  failure: RumeurError,
): Incarnation {
  const replica = createReplica(options, stored, view);
  return { replica, view, handle: { closeReason: undefined }, loop: undefined, failure };
}

export function createReplica(
  { config, ownAddress, trustStore }: IncarnationOptions,
  stored: StoredState,
  view: StoreView,
  overrides?: Pick<ReplicaSettings, 'buckets' | 'isStopped' | 'reusesWriterIds'>,
): Replica {
  const settings = {
    ...config,
    ...config.gossip,
    ...config.limits,
    lazyPushIntervalMs: LAZY_PUSH_INTERVAL_MS,
    addresses: MAX_KNOWN_ADDRESSES,
    deltaChunkBytes: DELTA_CHUNK_BYTES,
    buckets: {
      ...config.buckets,
      [WRITERS_BUCKET]: { policy: 'lww' as const },
      [CATALOG_BUCKET]: { policy: 'lww' as const },
    },
    // Cap idempotency records at 1/16 of the heap. Deletes also create idempotency records, so there must
    // still be room for the records when memory pressure is `critical`.
    idempotencyBytes: Math.min(config.limits.idempotencyBytes, Math.floor(processHeap.maxBytes / 16)),
    parsedSetBytes: MAX_PARSED_SET_BYTES,
    ruleIndexBytes: Math.min(MAX_RULE_INDEX_BYTES, Math.floor(processHeap.maxBytes / 16)),
    cluster: config.cluster.name,
    peers: config.peers.filter((address) => !isDnsEntry(address)),
    usesDns: config.peers.some(isDnsEntry),
    trustStore,
    version: VERSION,
    reusesWriterIds: true,
    durable: config.storage !== 'memory' && !config.temporary,
    ...overrides,
    // The URL is a getter because a shared HTTP server may start listening later. Links that open after the
    // server has started then advertise its URL.
    get url() {
      return ownAddress.advertisedUrl;
    },
  };
  return new Replica(settings, stored, view, createSeed());
}

function createSeed(): [number, number, number, number] {
  const seedWords = 4;
  const words = randomFillSync(new Uint32Array(seedWords));
  return [...words] as [number, number, number, number];
}
