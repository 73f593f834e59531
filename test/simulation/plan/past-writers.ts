import type { PlanAction, Plan, Write } from './plan.ts';

/**
 * `RUN_MS` is how long each past writer id is in use. `SETTLE_MS` is the pause after the last one. Both are
 * in milliseconds.
 */
const RUN_MS = 100;
const SETTLE_MS = 1000;

/**
 * Prepends actions that leave `count` past writer ids in the vectors. Peer 1 repeatedly writes once, crashes
 * and restarts with a new writer id. The plan also lowers `maxSmallWriterIds`, so that a vector with four or
 * more writer ids is treated as large.
 */
export function withPastWriters(plan: Plan, count = 20): Plan {
  const [bucket = 'a'] = Object.keys(plan.setup.policies);
  const policy = plan.setup.policies[bucket];
  const buildWrite = (n: number): Write => {
    const key = `past${n}`;
    if (policy === 'counter') return { do: 'incr', key, by: 1 };
    return policy === 'set' ? { do: 'sadd', key, member: 'm' } : { do: 'set', key, n };
  };
  const history = Array.from({ length: count }, (_, n): PlanAction[] => [
    { at: n * RUN_MS, peer: 1, bucket, ...buildWrite(n) },
    { at: (n + 1) * RUN_MS - 2, peer: 1, do: 'crash', kept: 1, silent: false },
    { at: (n + 1) * RUN_MS - 1, peer: 1, do: 'start' },
  ]).flat();
  const later = plan.actions.map((action) => ({ ...action, at: action.at + count * RUN_MS + SETTLE_MS }));
  return { ...plan, setup: { ...plan.setup, maxSmallWriterIds: 3 }, actions: [...history, ...later] };
}
