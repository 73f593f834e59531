import { Random } from '../../../src/model/base/random.ts';
import type { LocalOp } from '../../../src/model/write-op.ts';
import type { PlanAction, BatchedWrite, Setup } from './plan.ts';
import { WorkloadGenerator } from './workload.ts';

/** The maximum number of writes that are added to a write when it is turned into a batch. */
const MAX_EXTRA_WRITES = 6;
/** Offset that makes the added values distinct from the plan's other values. */
const FIRST_VALUE = 10_000;
/**
 * The fraction of batches that have large values. A value padded to the first size in `PADDINGS` is still
 * small enough to be pushed to neighbours. A value padded to the second size is too large, so peers only
 * announce the write.
 */
const LARGE_SHARE = 0.05;
const PADDINGS = [40_000, 70_000];

/**
 * Turns some writes of a plan into atomic batches. It uses its own RNG, so the rest of the plan is the same
 * with and without batches.
 * @param keys number of keys in the plan's workload
 * @param share the fraction (0 to 1) of the writes to convert; random by default
 */
export function addBatches(
  seed: number,
  setup: Setup,
  actions: readonly PlanAction[],
  keys: number,
  share?: number,
): PlanAction[] {
  const random = Random.fromNumber(seed + 2 ** 32);
  const probability = share ?? random.pick([0, 0.1, 0.3]) ?? 0;
  const workloads = new Map(
    Object.entries(setup.policies).map(([bucket, policy]) => [
      bucket,
      new WorkloadGenerator(random, { ...setup, policies: { [bucket]: policy } }, keys),
    ]),
  );
  return actions.map((action) => {
    // Skip leader buckets, because the consensus simulation tests their transactions.
    if (!isBatchable(action) || setup.policies[action.bucket] === 'leader') return action;
    if (random.float() >= probability) return action;
    const { at, peer, bucket } = action;
    const workload = workloads.get(bucket);
    const drawn = workload?.drawFor(at, peer, random.integer(1, MAX_EXTRA_WRITES)) ?? [];
    const extra = drawn.filter(isBatchable).map(renumber);
    const writes = [action, ...extra].map(stripAddress);
    const batch = { at, peer, bucket, do: 'batch', writes } as const;
    const padding = random.float() < LARGE_SHARE ? random.pick(PADDINGS) : undefined;
    return padding ? { ...batch, padding } : batch;
  });
}

/** Makes the value of a `set` larger by `padding` bytes. */
export function pad(op: LocalOp, write: BatchedWrite, padding = 0): LocalOp {
  if (write.do !== 'set' || padding === 0) return op;
  const filler = '.'.repeat(padding);
  const value = JSON.stringify(`v${write.n}${filler}`);
  const isObject = 'value' in op && op.value?.startsWith('{');
  return { ...op, value: isObject ? `{"padded":${value}}` : value };
}

type Batchable = PlanAction & { readonly peer: number; readonly bucket: string } & BatchedWrite;

const isBatchable = (action: PlanAction): action is Batchable =>
  ['set', 'patch', 'delete', 'touch', 'invalidate', 'incr', 'sadd', 'srem'].includes(action.do);

const renumber = (write: Batchable): Batchable =>
  write.do === 'set' ? { ...write, n: write.n + FIRST_VALUE } : write;

const stripAddress = (write: Batchable): BatchedWrite =>
  Object.fromEntries(
    Object.entries(write).filter(([name]) => !['at', 'peer', 'bucket'].includes(name)),
  ) as BatchedWrite;
