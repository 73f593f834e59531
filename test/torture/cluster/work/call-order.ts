import { Choices } from '../choices.ts';
import type { InterfaceName } from '../plan.ts';
import type { Deployment } from '../testbed/deployment.ts';
import { type ClusterWorkload, UNMODELLED_PREFIX } from './workload.ts';

const CALLS = ['get', 'get', 'get', 'set', 'set', 'delete'] as const;
const CALLS_PER_SEQUENCE = 8;

/**
 * Makes several calls on a new key without awaiting them. Each read must see the write that precedes it.
 * @param kind selects the clients. Default: every library client.
 */
export function createCallOrderWorkload(deployment: Deployment, kind?: InterfaceName): ClusterWorkload {
  let sequences = 0;
  return {
    async work(choose) {
      const clients = deployment.clients.library.filter((client) => !kind || client.kind === kind);
      const client = choose.oneIfAny(clients);
      const bucket = choose.oneIfAny(deployment.listBuckets(['lww', 'leader']));
      if (!client || !bucket) return;
      sequences++;
      const key = `${UNMODELLED_PREFIX}order/${kind ?? 'any'}${sequences}`;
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

/** An embedded peer orders its calls with other code than a client, and few load seeds have one. */
export function createEmbeddedOrderWorkload(deployment: Deployment): ClusterWorkload {
  return {
    ...createCallOrderWorkload(deployment, 'embedded'),
    ownChoices: new Choices(deployment.plan.seed),
  };
}
