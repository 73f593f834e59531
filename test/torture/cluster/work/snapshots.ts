import { Choices } from '../choices.ts';
import type { Deployment } from '../testbed/deployment.ts';
import { type ClusterWorkload, UNMODELLED_PREFIX } from './workload.ts';

const KEY = `${UNMODELLED_PREFIX}snapshot`;
const WRITES_PER_SNAPSHOT = 3;

/** A snapshot of an embedded peer ignores later writes. */
export function createSnapshotWorkload(deployment: Deployment): ClusterWorkload {
  const { clients, recorder, plan } = deployment;
  let writes = 0;
  return {
    ownChoices: new Choices(plan.seed),
    async work(choose) {
      const client = clients.library.find(({ kind }) => kind === 'embedded');
      const peer = client?.peer?.embedded;
      const bucket = deployment.buckets.find(({ name }) => name === 'default');
      if (!client || !peer || !bucket || bucket.isRelocated) return;
      await deployment.call({ feature: 'snapshot', client, bucket }, `${KEY} snapshot`, async () => {
        using snapshot = await peer.snapshot();
        const before = await snapshot.get(KEY);
        for (let count = 0; count < WRITES_PER_SNAPSHOT; count++) {
          writes++;
          if (choose.chance(0.7)) await peer.set(KEY, writes);
          else await peer.delete(KEY);
        }
        const after = await snapshot.get(KEY);
        if (after !== before) {
          recorder.fail(`changed snapshot: ${client.name} ${JSON.stringify([before, after])}`);
        }
      });
    },
  };
}
