/** What the next request relies on at another process: visible writes and one-time values. */
import { Choices } from '../choices.ts';
import type { PooledClient } from '../testbed/client-pool.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import { type ClusterWorkload, UNMODELLED_PREFIX } from './workload.ts';

const TAKERS = 3;

/** A restore replaces the keys of a bucket, even in a healthy cluster. */
function isRestoring({ plan, recorder }: Deployment): boolean {
  const action = plan.steps[recorder.steps - 1]?.action;
  return action === 'restore' || action === 'restore-old' || action === 'rebuild';
}

/** With zones, a write waits only for the zone of the holder that executes it. */
function listReaders(
  { plan, clients, recorder }: Deployment,
  writer: PooledClient,
  { layout, isRelocated }: LiveBucket,
): PooledClient[] {
  if (!plan.hasZones) return clients.all;
  const mayForward = layout === 'placed' || layout === 'sharded' || isRelocated;
  const hasRelabelled = plan.steps.slice(0, recorder.steps).some(({ action }) => action === 'relabel');
  const zone = writer.peer?.config.labels?.['zone'];
  if (mayForward || hasRelabelled || zone === undefined) return [];
  return clients.all.filter(({ peer }) => peer?.config.labels?.['zone'] === zone);
}

/** In a healthy cluster, every client reads a visible write as soon as it is acknowledged. */
export function createVisibleWorkload(deployment: Deployment): ClusterWorkload {
  const { recorder, clients, plan } = deployment;
  let writes = 0;
  return {
    ownChoices: new Choices(plan.seed),
    async work(choose) {
      const writer = choose.oneIfAny(clients.library);
      const bucket = choose.oneIfAny(deployment.listBuckets(['lww', 'leader']));
      if (!writer || !bucket) return;
      writes++;
      const value = choose.chance(0.8) ? writes : undefined;
      const store = writer.db.bucket(bucket.name, { acks: 'visible' });
      const key = `${UNMODELLED_PREFIX}visible`;
      const write = (): Promise<unknown> => (value === undefined ? store.delete(key) : store.set(key, value));
      const written = await deployment.call(
        { feature: 'visible', client: writer, bucket },
        `${key} write ${String(value)}`,
        write,
      );
      const reader = choose.oneIfAny(listReaders(deployment, writer, bucket));
      if (written.status !== 'acknowledged' || !reader) return;
      const get = (): Promise<unknown> => reader.db.get(key, { bucket: bucket.name });
      const read = await deployment.call({ feature: 'visible', client: reader, bucket }, `${key} get`, get);
      if (read.status !== 'acknowledged' || read.value === value) return;
      if (!recorder.isHealthy || bucket.isDeleted || isRestoring(deployment)) return;
      recorder.fail(
        `invisible write: ${reader.name} ${bucket.name} ${key} read ${String(read.value)} after ${String(value)}`,
      );
    },
  };
}

/** Under any fault, at most one caller takes a value. If no call fails, exactly one does. */
export function createTakeWorkload(deployment: Deployment): ClusterWorkload {
  const { recorder, clients, plan } = deployment;
  let values = 0;
  return {
    ownChoices: new Choices(plan.seed),
    async work(choose) {
      const writer = choose.oneIfAny(clients.library);
      const bucket = choose.oneIfAny(deployment.listBuckets(['leader']));
      if (!writer || !bucket) return;
      const takers = Array.from({ length: TAKERS }, () => choose.one(clients.library));
      values++;
      const key = `${UNMODELLED_PREFIX}once${values}`;
      const options = { bucket: bucket.name };
      const call = (client: PooledClient, name: string, send: () => Promise<unknown>) =>
        deployment.call({ feature: 'take', client, bucket }, `${key} ${name}`, send);
      const written = await call(writer, 'set', () => writer.db.set(key, true, options));
      const taken = await Promise.all(
        takers.map((client) => call(client, 'take', () => client.db.take(key, options))),
      );
      if (bucket.isDeleted || isRestoring(deployment)) return;
      const winners = taken.filter(
        (outcome) => outcome.status === 'acknowledged' && outcome.value === true,
      ).length;
      const hasFailure = [written, ...taken].some(({ status }) => status !== 'acknowledged');
      if (winners === 1 || (winners === 0 && hasFailure)) return;
      recorder.fail(`wrong take: ${bucket.name} ${key} went to ${winners} callers`);
    },
  };
}
