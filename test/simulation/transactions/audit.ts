import type { BucketName } from '../../../src/model/base/ids.ts';
import { Violation } from '../violation.ts';
import { ELECTION_MS, getGroup, type TransactionCluster } from './cluster.ts';
import { type AuditedState, formatKey, type TransactionHistory } from './history.ts';
import type { ModelValue } from './serializable.ts';
import { ACCOUNTS, MARKERS } from './workload.ts';

/** The time for the faults to end, for a dial to time out, and for recovery. */
const DEADLINE_MS = 80 * ELECTION_MS;

const OPS = [
  ...ACCOUNTS.map((key) => ({ key, increment: 0 })),
  ...MARKERS.map((key) => ({ key, value: null })),
];

/**
 * Waits until no transaction is pending, and then writes every key of every bucket. The writes prove that no
 * key is locked, return the balances, and delete the markers.
 * @throws Violation `locked`, `total`
 */
export function audit(cluster: TransactionCluster, history: TransactionHistory): AuditedState {
  const { world, buckets } = cluster;
  const values: Record<string, ModelValue> = {};
  const indexes = new Map<BucketName, number>();
  const listPending = (bucket: BucketName): readonly unknown[] => {
    const leader = cluster.findLeader(bucket);
    return leader ? getGroup(leader, bucket).transactions : [`${bucket} has no leader`];
  };
  const writeAll = (bucket: BucketName): void => {
    const leader = cluster.findLeader(bucket);
    if (!leader || indexes.has(bucket)) return;
    const record = history.begin({ checks: [], ops: OPS.map((op) => ({ ...op, bucket })) });
    cluster.propose(leader, bucket, { do: 'write', ops: OPS, leaderOnlyAck: false }, (reply) => {
      if (reply instanceof Error) {
        record(reply);
        return;
      }
      const { rows = [] } = reply;
      record({ rows });
      for (const [i, { key }] of OPS.entries()) values[formatKey({ bucket, key })] = rows[i]?.sum ?? null;
      indexes.set(bucket, getGroup(leader, bucket).context.log.commitIndex);
    });
  };
  const deadline = world.now + DEADLINE_MS;
  for (;;) {
    const isIdle = world.run(deadline, () => cluster.isIdle);
    if (isIdle && buckets.flatMap(listPending).length === 0) {
      if (indexes.size === buckets.length) break;
      buckets.forEach(writeAll);
    }
    if (world.now >= deadline) {
      throw new Violation('locked', `pending: ${JSON.stringify(buckets.flatMap(listPending))}`);
    }
    world.run(world.now + 10);
  }
  const total = Object.values(values).reduce((sum: number, value) => sum + (value ?? 0), 0);
  if (total !== 0) throw new Violation('total', `the balances add up to ${total}: ${JSON.stringify(values)}`);
  return { values, indexes, delayed: history.listUnknownWrites() };
}
