import type { Deployment } from '../testbed/deployment.js';
import { type ClusterWorkload, UNMODELLED_PREFIX } from './workload.js';

const CALLS = ['get', 'get', 'get', 'set', 'set', 'delete'] as const;
const CALLS_PER_SEQUENCE = 8;

/** Makes several calls on a new key without awaiting them. Each read must see the write that precedes it. */
export function createCallOrderWorkload(deployment: Deployment): ClusterWorkload {
  let sequences = 0;
  return {
    async work(choose) {
      const client = choose.oneIfAny(deployment.clients.library);
      const bucket = choose.oneIfAny(deployment.listBuckets(['lww', 'leader']));
      if (!client || !bucket) return;
      sequences++;
      const key = `${UNMODELLED_PREFIX}order${sequences}`;
      const names = Array.from({ length: CALLS_PER_SEQUENCE }, () => choose.one(CALLS));
      const store = client.db.bucket(bucket.name);
      const calls = names.map((name, index) => {
        const send = (): Promise<unknown> => (name === 'set' ? store.set(key, index) : store[name](key));
        return deployment.call({ feature: 'call-order', client, bucket }, `${key} ${index} ${name}`, send);
      });
      const outcomes = await Promise.all(calls);
      // During a fault, a client may give up writes that it has made.
      if (!deployment.recorder.isHealthy || bucket.isDeleted) return;
      let expected: number | undefined;
      for (const [index, outcome] of outcomes.entries()) {
        if (outcome.status !== 'acknowledged') return;
        if (names[index] === 'set') expected = index;
        if (names[index] === 'delete') expected = undefined;
        if (names[index] !== 'get' || outcome.value === expected) continue;
        const read = `call ${index} of ${names.join()} read ${String(outcome.value)}`;
        deployment.recorder.fail(`wrong order: ${client.name} ${bucket.name} ${key} ${read}`);
      }
    },
  };
}
