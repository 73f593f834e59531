import { Random } from '../../../src/model/base/random.js';
import type { LocalOp } from '../../../src/model/write-op.js';
import type { Action, BatchedWrite, Setup } from './plan.js';
import { Workload } from './workload.js';

/** Writes that are drawn for one batch, beside the one that it replaces. */
const MAX_EXTRA_WRITES = 6;
/** Keeps the values of these writes apart from those of the plan's own workload. */
const FIRST_VALUE = 10_000;
/** The share of batches with large values. The first size is pushed, the second one is announced. */
const LARGE_SHARE = 0.05;
const PADDINGS = [40_000, 70_000];

/**
 * Turns some writes of a plan into atomic batches. It draws from a generator of its own, so the rest of the
 * plan is the same with and without batches.
 * @param keys how many keys the plan's workload uses
 * @param share of the writes, from 0 to 1; by default the seed draws it
 */
export function addBatches(
  seed: number,
  setup: Setup,
  actions: readonly Action[],
  keys: number,
  share?: number,
): Action[] {
  const random = Random.fromNumber(seed + 2 ** 32);
  const chance = share ?? random.pick([0, 0.1, 0.3]) ?? 0;
  const workloads = new Map(
    Object.entries(setup.policies).map(([bucket, policy]) => [
      bucket,
      new Workload(random, { ...setup, policies: { [bucket]: policy } }, keys),
    ]),
  );
  return actions.map((action) => {
    // The transactions of leader buckets have a simulation of their own.
    if (!isBatchable(action) || setup.policies[action.bucket] === 'leader') return action;
    if (random.float() >= chance) return action;
    const { at, peer, bucket } = action;
    const extra = workloads.get(bucket)?.drawFor(at, peer, random.integer(1, MAX_EXTRA_WRITES)) ?? [];
    const writes = [action, ...extra.filter(isBatchable).map(renumber)].map(stripAddress);
    const padding = random.float() < LARGE_SHARE ? random.pick(PADDINGS) : undefined;
    return { at, peer, bucket, do: 'batch', writes, ...(padding && { padding }) };
  });
}

/** Makes the value of a `set` larger by this many bytes. */
export const pad = (op: LocalOp, write: BatchedWrite, padding = 0): LocalOp =>
  write.do === 'set' && padding > 0
    ? { ...op, value: JSON.stringify(`v${write.n}${'.'.repeat(padding)}`) }
    : op;

type Batchable = Action & { readonly peer: number; readonly bucket: string } & BatchedWrite;

const isBatchable = (action: Action): action is Batchable =>
  ['set', 'delete', 'touch', 'invalidate', 'incr', 'sadd', 'srem'].includes(action.do);

const renumber = (write: Batchable): Batchable =>
  write.do === 'set' ? { ...write, n: write.n + FIRST_VALUE } : write;

const stripAddress = (write: Batchable): BatchedWrite =>
  Object.fromEntries(
    Object.entries(write).filter(([name]) => !['at', 'peer', 'bucket'].includes(name)),
  ) as BatchedWrite;
