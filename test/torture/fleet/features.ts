import { deepStrictEqual } from 'node:assert';
import type { Subscription } from '../../../src/index.ts';
import type { FleetPeer } from '../../tools/peer-fleet.ts';
import { waitForPeers } from './wait-for-peers.ts';

const LEADER_BUCKET = 'ledger';
const SHARDED_BUCKET = 'events';
const TOPIC = 'news';

/** Call it before the faults, so that they also hit voters and holders. */
export async function createBuckets({ db }: FleetPeer): Promise<void> {
  await db.createBucket(LEADER_BUCKET, { policy: 'leader' });
  await db.createBucket(SHARDED_BUCKET, { shards: 16, replicas: 3 });
}

/** Each caller uses the features that need more than gossip. The fleet is healthy, so no call may fail. */
export async function checkFeatures(
  peers: readonly FleetPeer[],
  callers: readonly FleetPeer[],
): Promise<void> {
  for (const caller of callers) await writeOwnName(caller);
  const names = callers.map(({ name }) => name);
  for (const { db } of callers) {
    const options = { bucket: LEADER_BUCKET, consistency: 'linearizable' } as const;
    deepStrictEqual(await Promise.all(names.map((name) => db.get(name, options))), names);
  }
  await waitForPeers('the callers read all three kinds of writes', callers, async ({ db }) => {
    for (const name of names) {
      if (!(await db.has(name, { bucket: SHARDED_BUCKET }))) return `lacks the sharded write of ${name}`;
      if (!(await db.has(name))) return `lacks the majority write of ${name}`;
    }
    return undefined;
  });
  await checkTopic(peers, callers);
}

async function writeOwnName({ name, db }: FleetPeer): Promise<void> {
  const writes = [{ bucket: LEADER_BUCKET }, { bucket: SHARDED_BUCKET }, { acks: 'majority' }] as const;
  for (const options of writes) {
    await db.set(name, name, options).catch((cause: unknown) => {
      throw new Error(`a write with ${JSON.stringify(options)} failed at ${name}`, { cause });
    });
  }
}

async function checkTopic(peers: readonly FleetPeer[], publishers: readonly FleetPeer[]): Promise<void> {
  const subscriptions = new Map(peers.map((peer) => [peer, peer.db.subscribe<string>(TOPIC)]));
  const received = new Map<FleetPeer, number>();
  const count = async (peer: FleetPeer, subscription: Subscription<string>): Promise<void> => {
    while (!(await subscription.next()).done) received.set(peer, (received.get(peer) ?? 0) + 1);
  };
  const readers = Promise.allSettled([...subscriptions].map((entry) => count(...entry)));
  try {
    await Promise.all([...subscriptions.values()].map(({ ready }) => ready));
    for (const { name, db } of publishers) await db.publish(TOPIC, name);
    await waitForPeers('every peer has the topic messages', peers, (peer) => {
      const messages = received.get(peer) ?? 0;
      return messages === publishers.length ? undefined : `has ${messages} of ${publishers.length}`;
    });
  } finally {
    await Promise.all([...subscriptions.values()].map((subscription) => subscription.return()));
    await readers;
  }
}
