import type { Redis } from 'ioredis';
import type { Database } from '../../../../src/index.ts';
import type { Operation, Prepare, Workload } from '../operation.ts';

/** An adapter, and the store for Redis that has the same methods. */
interface Adapter<Store> extends Pick<Operation, 'buckets'> {
  /** Its subpath in the package. */
  readonly name: string;
  readonly open: (db: Database, workload: Workload) => Promise<Store>;
  readonly openRedis: (redis: Redis, workload: Workload) => Store | Promise<Store>;
}

export interface StoreOperation<Store> extends Pick<Operation, 'name' | 'input'> {
  readonly prepare: Prepare<Store>;
}

/** Runs the same code on both stores. */
export function defineAdapter<Store>(
  adapter: Adapter<Store>,
  operations: readonly StoreOperation<Store>[],
): Operation[] {
  const { name, buckets = [], open, openRedis } = adapter;
  return operations.map(({ prepare, ...operation }) => ({
    ...operation,
    adapter: name,
    buckets,
    library: async (db, workload) => prepare(await open(db, workload), workload),
    redis: async (redis, workload) => prepare(await openRedis(redis, workload), workload),
  }));
}
