import { Random } from '../../../src/model/base/random.ts';
import { scopeToCaller } from '../../../src/model/idempotency-record-keys.ts';
import type { PlanAction, Plan } from './plan.ts';

/**
 * The caller that makes all but one of a plan's idempotent writes. This caller may exhaust its quota of
 * idempotency records.
 */
export const BUSY_CALLER = 'busy';
/**
 * A caller that uses only one idempotency key. It therefore stays within its quota of idempotency records,
 * and no peer may reject its write.
 */
export const QUIET_CALLER = 'quiet';

/**
 * A small limit on the total size of the idempotency records. The busy caller may use half of the limit,
 * which is enough for about nine records.
 */
export const SMALL_LIMIT_BYTES = 16_000;
const MAX_RETRIES = 3;
/** The actions that can be retried, because they produce the same request at every peer. */
const REPEATABLE: readonly string[] = ['set', 'patch', 'delete', 'touch', 'incr', 'sadd', 'srem'];

type WriteAction = Extract<PlanAction, { readonly bucket: string }>;

function isRepeatable(action: PlanAction): action is WriteAction {
  const writes = action.do === 'batch' ? action.writes : [action];
  return writes.every((write) => REPEATABLE.includes(write.do));
}

/**
 * Returns whether any peer treats the bucket as a leader bucket. Such buckets get no retries, because these
 * plans bypass the leader. The consensus simulation tests their idempotency instead.
 */
const hasLeader = ({ setup }: Plan, bucket: string): boolean =>
  [setup, ...setup.peers].some(({ policies }) => policies[bucket] === 'leader');

/**
 * Gives some writes of a plan an idempotency key, and retries them later at the same peer and at other peers.
 * It uses its own RNG, so the rest of the plan is the same with and without retries.
 * @param share the fraction (0 to 1) of the writes to retry; random by default
 */
export function addRetries(plan: Plan, share?: number): Plan {
  const random = Random.fromNumber(plan.seed + 2 ** 30);
  const probability = share ?? random.pick([0, 0, 0.1, 0.3]) ?? 0;
  const isTight = random.float() < 0.3;
  const keyed = plan.actions
    .filter(isRepeatable)
    .filter(({ bucket }) => !hasLeader(plan, bucket) && random.float() < probability);
  if (keyed.length === 0) return plan;
  const attempts = new Map<PlanAction, PlanAction[]>();
  for (const [i, write] of keyed.entries()) {
    // The quiet caller makes the last write, and picks an idempotency key that the busy caller has already
    // used.
    const idempotencyKey =
      i === keyed.length - 1 ? scopeToCaller(QUIET_CALLER, '0') : scopeToCaller(BUSY_CALLER, `${i}`);
    const first = { ...write, idempotencyKey };
    if (write.do === 'set' && random.float() < 0.4) first.ifAbsent = true;
    const retries = Array.from({ length: random.integer(1, MAX_RETRIES) }, () => {
      const maxDelayMs = random.pick([50, 2_000, 15_000]) ?? 0;
      const at = write.at + random.integer(0, maxDelayMs);
      const peer = random.float() < 0.3 ? write.peer : random.integer(0, plan.setup.peers.length - 1);
      return { ...first, at, peer };
    });
    attempts.set(write, [first, ...retries]);
  }
  // Do not schedule retries after the plan's last original action, because they would extend the period in
  // which faults are active.
  const endAt = plan.actions.at(-1)?.at ?? 0;
  const actions = plan.actions
    .flatMap((action) => attempts.get(action) ?? action)
    .map((action) => ({ ...action, at: Math.min(action.at, endAt) }))
    .sort((a, b) => a.at - b.at);
  const setup = isTight ? { idempotencyBytes: SMALL_LIMIT_BYTES, ...plan.setup } : plan.setup;
  return { ...plan, actions, setup };
}
