/**
 * Adds shards, backups and a connector to the playground. They are a separate scenario, because their
 * background writes and partial copies would obscure how one write spreads.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openConnection } from '../../connection.ts';
import type { DemoCluster } from '../demo-cluster.ts';
import { START_TIMEOUT_MS } from './ipc-channel.ts';
import type { PeerPlan, PlaygroundPlan } from './topology.ts';

const BUCKET = 'events';
const SHARDS = 6;
const EVENTS = 60;

const SINK_SOURCE = `import { appendFile } from 'node:fs/promises';

const file = new URL('archive.ndjson', import.meta.url);
const toLine = ({ key, value }) => JSON.stringify({ key, value }) + '\\n';

export default () => ({ write: ({ records }) => appendFile(file, records.map(toLine).join(''), { mode: 0o600 }) });
`;

/** Writes the connector's sink into `folder`, which also receives its output and the backups. */
export function addOperations({ plans, pairs }: PlaygroundPlan, folder: string): PlaygroundPlan {
  const module = join(folder, 'archive.mjs');
  writeFileSync(module, SINK_SOURCE);
  const extend = (plan: PeerPlan): PeerPlan => ({
    ...plan,
    config: {
      ...plan.config,
      backup: { to: join(folder, 'backups'), everyMs: 60_000, keep: 3 },
      connectors: { archive: { from: { bucket: 'default' }, to: { type: 'module', module } } },
    },
  });
  return { plans: plans.map(extend), pairs };
}

/** Creates the sharded bucket, and writes enough keys to give each shard a size. */
export async function writeEvents(cluster: DemoCluster, url: string): Promise<void> {
  const client = await openConnection(url, START_TIMEOUT_MS);
  const isServed = async (): Promise<boolean> => {
    const { placement } = (await client.call('showBucket', BUCKET, {})).value;
    return placement.flatMap(({ holders }) => holders).every(({ state }) => state === 'serving');
  };
  try {
    await client.call('createBucket', BUCKET, { shards: SHARDS });
    await cluster.waitUntil(isServed, START_TIMEOUT_MS);
    for (let id = 1; id <= EVENTS; id++) {
      await client.call('set', `visit:${id}`, { page: `/products/${id}` }, { bucket: BUCKET });
    }
  } finally {
    client.close();
  }
}
