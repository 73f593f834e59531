import type { Connection } from '../src/client/connection.ts';
import { DEMO_CLUSTER, FIRST_DEMO_PORT, MAX_DEMO_PEERS } from '../src/model/base/demo-cluster.ts';

/** Whether a demo or a sample config can listen at this URL by default. Commands ask no other peer for its name. */
export function hasDemoPort(url: string): boolean {
  const index = Number(new URL(url).port) - FIRST_DEMO_PORT;
  return index >= 0 && index < MAX_DEMO_PEERS;
}

/**
 * Returns the connected peer if it is not the one that a config names. It only serves hints, so it never fails.
 * @param expectedName the name in the config
 */
export async function findOtherPeer(
  connection: Connection,
  expectedName: string | undefined,
): Promise<{ name: string; isDemo: boolean } | undefined> {
  const reply = await connection.call('status').catch(() => undefined);
  if (!reply) return undefined;
  const { name, cluster } = reply.value;
  const isDemo = cluster === DEMO_CLUSTER;
  return isDemo || name !== expectedName ? { name, isDemo } : undefined;
}
