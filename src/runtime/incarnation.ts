import { randomBytes } from 'node:crypto';
import type { RumeurError } from '../model/base/errors.js';
import { WRITERS_BUCKET } from '../model/system-buckets.js';
import type { Config } from '../config/config.js';
import type { StoredState } from '../replica/state/batch.js';
import { Replica } from '../replica/replica.js';
import type { View } from '../replica/core/store-view.js';
import { processHeap } from './heap.js';
import type { Loop } from './loop.js';
import type { AdvertisedAddress } from '../net/advertised-address.js';
import { VERSION } from './version.js';
import type { Register } from '../model/security/trust-store.js';
import type { MemoryStatus } from '../model/memory-state.js';

/** One opened handle of the store. */
export interface Handle {
  /** Why it must not be read any more. */
  over: RumeurError | undefined;
}

/**
 * A peer's store and the replica that goes with it, from the opening of the store until it fails or is closed. What
 * is asked of a peer is asked of its present life.
 */
export interface Life {
  readonly replica: Replica;
  /** What is in the store; to be read only while the handle is not over. */
  readonly view: View;
  readonly handle: Handle;
  /** Absent where nothing can be written: see `failure`. */
  readonly loop: Loop | undefined;
  /** Absent while the store is read-only. */
  readonly memory?: { readonly status: MemoryStatus };
  /** Why nothing can be written any more, or yet. */
  readonly failure: RumeurError | undefined;
}

/** What a replica is made of, beside its store. */
export interface ReplicaOptions {
  readonly config: Config;
  readonly ownAddress: Pick<AdvertisedAddress, 'advertisedUrl'>;
  readonly register?: Register | undefined;
}

/** A life in which the store can be read alone. Its replica tells what is stored, and is never given anything to do. */
export const readOnlyLife = (
  options: ReplicaOptions,
  stored: StoredState,
  view: View,
  handle: Handle,
  failure: RumeurError,
): Life => ({ replica: replicaOf(options, stored, view), view, handle, loop: undefined, failure });

/** What is left of a life whose handle is over, until the store is opened anew. */
export const unreadableLife = ({ replica, view, handle }: Life, failure: RumeurError): Life => ({
  replica,
  view,
  handle,
  loop: undefined,
  failure,
});

export function replicaOf(
  { config, ownAddress, register }: ReplicaOptions,
  stored: StoredState,
  view: View,
): Replica {
  const settings = {
    ...config,
    ...config.gossip,
    ...config.limits,
    buckets: { ...config.buckets, [WRITERS_BUCKET]: { policy: 'lww' as const } },
    // Deletes write idempotency records too, so the records must fit even in a heap that is `critical`.
    idempotencyBytes: Math.min(config.limits.idempotencyBytes, Math.floor(processHeap.maxBytes / 16)),
    cluster: config.cluster.name,
    register,
    version: VERSION,
    durable: config.storage !== 'memory',
    // A server that we share may listen only later: who is met from then on is told where.
    get url() {
      return ownAddress.advertisedUrl;
    },
  };
  return new Replica(settings, stored, view, secureSeed());
}

function secureSeed(): [number, number, number, number] {
  const bytes = randomBytes(16);
  return [0, 4, 8, 12].map((at) => bytes.readUInt32LE(at)) as [number, number, number, number];
}
