import type { Connection } from '../src/client/connection.js';
import { DEMO_CLUSTER, FIRST_DEMO_PORT, MAX_DEMO_PEERS } from '../src/model/base/demo-cluster.js';

/** Whether a demo can listen at this URL by default. Commands spare all other peers the question. */
export function hasDemoPort(url: string): boolean {
  const index = Number(new URL(url).port) - FIRST_DEMO_PORT;
  return index >= 0 && index < MAX_DEMO_PEERS;
}

/** Returns the name of the connected peer if it belongs to the demo. It only serves hints, so it never fails. */
export async function findDemoPeer(connection: Connection): Promise<string | undefined> {
  const reply = await connection.call('status').catch(() => undefined);
  return reply?.value.cluster === DEMO_CLUSTER ? reply.value.name : undefined;
}
