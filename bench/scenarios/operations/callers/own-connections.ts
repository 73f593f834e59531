/** Further connections of a row, such as one for each caller, as an application with that many processes has. */
import type { Redis, RedisOptions } from 'ioredis';
import type { Database } from '../../../../src/index.ts';
import { connectClient } from '../../../systems/rumeur-peer.ts';
import { times } from '../fixtures.ts';
import type { Call, Prepare, Workload } from '../operation.ts';

export const CONNECTIONS = 64;

const dispatch =
  (calls: readonly Call[]): Call =>
  (key, index, caller) =>
    (calls[caller] as Call)(key, index, caller);

export function withOwnClients(prepare: Prepare<Database>): Prepare<Database> {
  return async (_shared, workload) => {
    const open = async (): Promise<Call> => prepare(await openClient(workload), workload);
    return dispatch(await Promise.all(times(workload.callers, open)));
  };
}

export function withOwnRedisClients(prepare: Prepare<Redis>): Prepare<Redis> {
  return async (shared, workload) => {
    const open = async (): Promise<Call> => prepare(openRedisClient(shared, workload), workload);
    return dispatch(await Promise.all(times(workload.callers, open)));
  };
}

/** Opens a further cluster client, until the end of the row. */
export async function openClient({ checkout, urls, atEnd }: Workload): Promise<Database> {
  const db = await connectClient(checkout, urls);
  atEnd(() => db.close());
  return db;
}

/** Opens a further connection to the same server, until the end of the row. */
export function openRedisClient(redis: Redis, { atEnd }: Workload, options: RedisOptions = {}): Redis {
  const client = redis.duplicate(options);
  atEnd(() => client.disconnect());
  return client;
}
