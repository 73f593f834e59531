import { Random } from '../../../src/model/base/random.ts';
import { POLICIES, type PolicyName } from '../../../src/model/policies/policy.ts';
import { addBatches } from './batches.ts';
import { drawFault, drawFaultNames } from './draw-faults.ts';
import { addRetries } from './retries.ts';
import { WorkloadGenerator } from './workload.ts';
import type { PlanAction, Plan, PlannedPeer, Setup } from './plan.ts';

/** Number of actions in a plan. */
const ACTIONS = 150;
/** Pairs each policy with the name of the bucket that uses it. */
const BUCKETS: readonly (readonly [string, PolicyName])[] = POLICIES.map((policy, i) => [
  String.fromCharCode('a'.charCodeAt(0) + i),
  policy,
]);
/** Faults that remove cluster members, or that cause writes by peers that are not members. */
const OUTSIDERS: ReadonlySet<string> = new Set([
  'join',
  'wipe',
  'restore',
  'restoreUnnoticed',
  'evict',
  'otherPolicy',
]);

export interface DrawOptions {
  /** The faults to use. By default, a random subset is chosen. */
  readonly faults?: readonly string[];
  /** Restricts the plan to buckets with these policies. */
  readonly policies?: readonly PolicyName[];
  readonly actions?: number;
  /** The number of distinct keys in the workload. */
  readonly keys?: number;
  /** The share of the writes that are atomic batches, from 0 to 1. */
  readonly batches?: number;
  /** The share of the writes that have an idempotency key and are retried, from 0 to 1. */
  readonly retries?: number;
  /** Setup fields that get these values instead of random ones. */
  readonly setup?: Partial<Setup>;
}

/** Generates the random setup and actions for a seed. */
export const drawPlan = (seed: number, options: DrawOptions = {}): Plan =>
  addRetries(drawPlanWithoutRetries(seed, options), options.retries);

function drawPlanWithoutRetries(seed: number, options: DrawOptions): Plan {
  const random = Random.fromNumber(seed);
  const faults = options.faults ?? drawFaultNames(random);
  const setup = { ...drawSetup(random, faults, options.policies), ...options.setup };
  const workload = new WorkloadGenerator(random, setup, options.keys);
  const actions = drawActions(random, workload, setup, faults, options.actions ?? ACTIONS);
  return { seed, setup, actions: addBatches(seed, setup, actions, workload.keys, options.batches) };
}

function drawSetup(
  random: Random,
  faults: readonly string[],
  only: readonly PolicyName[] | undefined,
): Setup {
  const policies = drawPolicies(random, only);
  const flushMs = random.float() < 0.3 ? ([0, 1500] as const) : ([0, 20] as const);
  const busyMs = random.float() < 0.3 ? 20 : 0.01;
  const hasOutsiders = faults.some((name) => OUTSIDERS.has(name));
  const drawPeer = (index: number): PlannedPeer => {
    const seeds = index === 0 ? [] : [random.integer(0, index - 1)];
    // If peers have different policies for a bucket, enable discovery. Otherwise, two peers with the same
    // policy might be connected only through peers that use a different one.
    const discovery = random.float() < 0.7 || faults.includes('otherPolicy');
    const mayLackDisk = index > 0 && faults.includes('nonDurable');
    const durable = !mayLackDisk || random.float() < 0.7;
    const mayDiffer = index > 0 && faults.includes('otherPolicy');
    const overrides = mayDiffer && random.float() < 0.3 ? otherPolicy(random, policies) : {};
    return { seeds, discovery, durable, flushMs, busyMs, policies: overrides };
  };
  const peers = Array.from({ length: random.integer(2, 5) }, (_, index) => drawPeer(index));
  return {
    delayMs: random.float() < 0.2 ? [50, 400] : [1, 40],
    duplicates: 0.05,
    lostPushes: random.float() < 0.3 ? 0.2 : 0,
    policies,
    durableWatermarkIntervalMs: random.pick([100, 500, 3000]) ?? 500,
    evictAfterMs: drawEviction(random, faults),
    deltaChunkBytes: random.float() < 0.7 ? 40 : 400,
    peers,
    membersOnly: !hasOutsiders && peers.every((peer) => peer.durable),
  };
}

/**
 * Picks the timeout after which a silent peer is evicted from the cluster. A short timeout is never combined
 * with clock skew, because the clock jump at the end of such a run would evict every peer.
 */
function drawEviction(random: Random, faults: readonly string[]): number {
  const mayBeShort = faults.includes('evict') && !faults.includes('skew');
  return mayBeShort && random.float() < 0.5 ? 20_000 : 7 * 86_400_000;
}

function drawPolicies(random: Random, only: readonly PolicyName[] | undefined): Record<string, PolicyName> {
  const allowed = BUCKETS.filter(([, policy]) => !only || only.includes(policy));
  const drawn = allowed.filter(() => random.float() < 0.4);
  const fallback = random.pick(allowed);
  if (drawn.length === 0 && fallback) drawn.push(fallback);
  return Object.fromEntries(drawn);
}

function otherPolicy(
  random: Random,
  policies: Readonly<Record<string, PolicyName>>,
): Record<string, PolicyName> {
  const name = random.pick(Object.keys(policies)) ?? '';
  const other = random.pick(POLICIES.filter((policy) => policy !== policies[name]));
  return other ? { [name]: other } : {};
}

function drawActions(
  random: Random,
  workload: WorkloadGenerator,
  setup: Setup,
  faults: readonly string[],
  count: number,
): PlanAction[] {
  const state = { peers: setup.peers.length, down: new Set<number>(), skewed: false, workload, setup };
  const actions: PlanAction[] = [];
  const writeShare = 0.4 + random.float() * 0.5;
  const pauseMs = random.pick([60, 200, 200, 500]) ?? 200;
  let at = 0;
  while (actions.length < count) {
    at += random.float() * pauseMs;
    // Round to microseconds.
    at = Math.round(at * 1000) / 1000;
    if (random.float() < writeShare || faults.length === 0) {
      actions.push(...workload.draw(at, state.peers));
    } else {
      const fault = drawFault(random, faults, state);
      if (fault) actions.push({ at, ...fault });
      // The new peer writes before it has any link.
      if (fault?.do === 'join') actions.push(...workload.drawFor(at, state.peers - 1, random.integer(0, 3)));
    }
  }
  return actions;
}
