import type { Config } from '../config/config.ts';
import { getCopyRule } from '../config/copy-rule.ts';
import type { CompactionResult } from '../contract/schemas/compaction.ts';
import { isSystemBucket, WRITERS_BUCKET } from '../model/base/ids.ts';
import { type PolicyName, POLICIES } from '../model/policies/policy.ts';
import type { Transport } from '../net/transport.ts';
import type { ReplicaSettings } from '../replica/replica.ts';
import type { StoredState } from '../replica/state/store-interface.ts';
import { checkIsStore } from '../storage/offline-maintenance.ts';
import { openStore } from '../storage/open-store.ts';
import { compact, createUnrepairedError } from './compaction.ts';
import { createReplica } from './incarnation.ts';
import { newId } from './new-id.ts';
import { ReplicaLoop } from './replica-loop.ts';

const ignore = (): void => undefined;

const NO_TRANSPORT: Transport = {
  dial: ignore,
  send: ignore,
  close: ignore,
  pause: ignore,
  resume: ignore,
  stop: () => Promise.resolve(),
};

/**
 * Runs `compact` on the data directory of a stopped peer. The peer keeps its peer id and writer id, unless the
 * store is a copy.
 * @throws RumeurError `IN_USE` if the peer is running; `CONFIG_INVALID` if there is no store, or a copy without
 *   `ifCopied`; the errors of `compact`
 */
export async function compactStoppedPeer(config: Config): Promise<CompactionResult> {
  await checkIsStore(config.dataDir);
  const readable = await openStore({ directory: config.dataDir, newId, ...getCopyRule(config) });
  if (readable.stored?.isPartial) {
    await readable.close();
    throw createUnrepairedError();
  }
  const store = await readable.begin();
  let loop: ReplicaLoop | undefined;
  try {
    const options = { config, ownAddress: { advertisedUrl: null } };
    const overrides = { isStopped: true, reusesWriterIds: false, buckets: listStoredBuckets(store.initial) };
    const replica = createReplica(options, store.initial, store.view, overrides);
    loop = new ReplicaLoop(replica, store, {
      durability: 'fsync',
      pendingWrites: config.limits.pendingWrites,
      wallClock: Date.now,
      onChanges: ignore,
      onDelivery: ignore,
      onLog: ignore,
      // The failure also rejects the step that `compact` waits for.
      onFailure: ignore,
    });
    loop.start(NO_TRANSPORT);
    return await compact({ replica, loop, store, wallClock: Date.now, cluster: undefined });
  } finally {
    await loop?.leave();
    await store.close();
  }
}

/** The store names the buckets, because the config of the command may lack those of an embedded peer. */
function listStoredBuckets({ buckets }: StoredState): ReplicaSettings['buckets'] {
  const opened: [string, { policy: PolicyName }][] = [[WRITERS_BUCKET, { policy: 'lww' }]];
  for (const [name, stored] of buckets) {
    const policy = POLICIES.find((known) => known === stored.policy);
    if (policy && !isSystemBucket(name)) opened.push([name, { policy }]);
  }
  return Object.fromEntries(opened);
}
