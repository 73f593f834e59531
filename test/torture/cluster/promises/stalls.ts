/** A stalled peer is late, not wrong: it returns each write that was confirmed before the read. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import { UNMODELLED_PREFIX } from '../work/workload.ts';

const WRITE_INTERVAL_MS = 300;
/** The writes continue after the stall, because the writer may still skip the peer. */
const AFTER_STALL_MS = 500;

/** A peer catches up only with its neighbours. In a partial view, they need not hold a placed bucket. */
function listPromisedBuckets({ plan, buckets }: Deployment): LiveBucket[] {
  // Zones come with a partial view, so all neighbours may be in zones that a write does not wait for.
  if (plan.hasZones) return [];
  if (!plan.hasPartialView) return buckets;
  return buckets.filter(
    ({ layout, isRelocated }) => !isRelocated && (layout === 'config' || layout === 'everywhere'),
  );
}

function writeVisibly(
  { plan }: Deployment,
  { db }: PooledClient,
  { name, policy }: LiveBucket,
  key: string,
): Promise<unknown> {
  // In a partial view, a write waits only if it asks to.
  const options = { bucket: name, acks: plan.hasPartialView ? 'visible' : undefined };
  if (policy === 'set') return db.sadd(key, 'member', options);
  if (policy === 'counter') return db.incr(key, 1, options);
  return db.set(key, { field: 'value' }, options);
}

/**
 * Writes new keys of each bucket at the other peers, and reads each through every client of the stalled peer as
 * soon as it is confirmed. Apart from the stall, the cluster must be healthy.
 * @param stallEnded resolves when the peer runs normally again
 */
export async function checkStalledReads(
  deployment: Deployment,
  stalled: OperatedPeer,
  stallName: string,
  stallEnded: Promise<void>,
): Promise<void> {
  const { clients, recorder } = deployment;
  const readers = clients.all.filter(({ peer }) => peer === undefined || peer === stalled);
  const writers = clients.all.filter((client) => !readers.includes(client));
  const reads: Promise<void>[] = [];
  let isOver = false;

  async function read(client: PooledClient, bucket: LiveBucket, key: string): Promise<void> {
    const get = (): Promise<unknown> => client.db.get(key, { bucket: bucket.name });
    const outcome = await deployment.call({ feature: 'visible', client, bucket }, `${key} get`, get);
    if (outcome.status !== 'acknowledged' || outcome.value !== undefined) return;
    recorder.fail(`stale read after ${stallName}: ${client.name} ${bucket.name} ${key} is absent`);
  }

  async function writeUntilOver(bucket: LiveBucket): Promise<void> {
    for (let round = 0; !isOver; round++) {
      const client = writers[round % writers.length];
      if (!client) return;
      const key = `${UNMODELLED_PREFIX}step${recorder.steps}/${stallName}/${round}`;
      const write = (): Promise<unknown> => writeVisibly(deployment, client, bucket, key);
      // The stalled peer may be the one that decides a first write.
      const call = { feature: 'visible', client, bucket, isCondition: bucket.policy === 'fww' };
      const { status } = await deployment.call(call, `${key} write`, write);
      // The reads wait for the stalled peer, and the next write must not.
      if (status === 'acknowledged') reads.push(...readers.map((reader) => read(reader, bucket, key)));
      await sleep(WRITE_INTERVAL_MS);
    }
  }

  const writes = listPromisedBuckets(deployment).map(writeUntilOver);
  await stallEnded;
  await sleep(AFTER_STALL_MS);
  isOver = true;
  await Promise.all(writes);
  await Promise.all(reads);
}
