import { MAX_SMALL_WRITER_IDS, setMaxSmallWriterIds } from '../../src/model/vector/version-vector.ts';
import { World } from '../../simulator/world.ts';
import { checkAtRest, checkNoRepairs } from './checks/converged-state.ts';
import { InvariantObserver } from './checks/invariant-observer.ts';
import { checkWork } from './checks/minimum-activity.ts';
import { PlanExecutor } from './plan-executor.ts';
import { type DrawOptions, drawPlan } from './plan/draw.ts';
import type { Plan } from './plan/plan.ts';
import { isFullMesh } from './mesh.ts';
import { waitForTombstoneCollection, startOperator } from './cleanup-phase.ts';
import { Violation } from './violation.ts';
import { dumpState } from '../../simulator/state-dump.ts';

/** Maximum time for healthy peers to converge, in milliseconds of virtual time. */
const SETTLE_MS = 120_000;
/**
 * The longest time, in milliseconds, for which peers can defer a write with a future timestamp. Such a
 * timestamp comes from a clock that runs ahead.
 */
const MAX_SKEW_MS = 3 * 3_600_000;

/** The result of a successful run. */
export interface RunResult {
  readonly world: World;
  readonly observer: InvariantObserver;
  /** Milliseconds from healing until convergence. */
  readonly settledAfter: number;
  /** Milliseconds from convergence until the last tombstone was garbage-collected. */
  readonly droppedAfter: number;
  /** Counts of the actions (by name), the messages (by type) and the checks in the run. */
  readonly tally: ReadonlyMap<string, number>;
}

export interface RunOptions {
  /** Injects a bug before the first peer starts, to verify that the checks detect it. */
  readonly inject?: (world: World) => void;
}

/**
 * Runs a plan, ends all faults, and checks the invariants.
 * @throws Violation, or any error from the production code
 */
export function runPlan(plan: Plan, { inject }: RunOptions = {}): RunResult {
  setMaxSmallWriterIds(plan.setup.maxSmallWriterIds ?? MAX_SMALL_WRITER_IDS);
  const world = createWorld(plan);
  const observer = new InvariantObserver(world, plan.setup.membersOnly);
  inject?.(world);
  const executor = new PlanExecutor(world, plan.setup);
  for (const peer of plan.setup.peers) executor.join(peer);
  if (plan.setup.membersOnly) waitForMembership(world, observer);
  const begunAt = world.now;
  for (const action of plan.actions) {
    world.run(begunAt + action.at);
    executor.execute(action);
  }
  let droppedAfter = 0;
  const settledAfter = settle(world, observer, executor.done.has('skew'));
  if (hasUniformPolicies(plan) && observer.corruptedPeers.size === 0) observer.rounds.check();
  if (!executor.done.has('slow') && !executor.done.has('stop')) checkNoRepairs(observer);
  checkAtRest(world, observer);
  if (hasUniformPolicies(plan)) {
    droppedAfter = waitForTombstoneCollection(world, plan.setup);
    world.run(world.now + 20_000, () => world.isConverged);
    checkAtRest(world, observer);
  }
  const tally = new Map([...executor.done, ...world.network.sent, ...observer.checkCounts]);
  tally
    .set('writes', observer.log.size)
    .set('acknowledged', observer.acknowledgedWrites.all.length)
    .set('steps', world.steps);
  checkWork(plan, tally);
  return { world, observer, settledAfter, droppedAfter, tally };
}

/** Generates the plan for a seed and runs it. */
export const runSeed = (seed: number, options: RunOptions & DrawOptions = {}): RunResult =>
  runPlan(drawPlan(seed, options), options);

function createWorld({ seed, setup }: Plan): World {
  const { delayMs, duplicates, lostPushes, policies } = setup;
  return new World(seed, { network: { delayMs, duplicates, lost: { push: lostPushes } }, policies });
}

/** Time for the peers to flush their member lists, in milliseconds. */
const MEMBER_FLUSH_MS = 3000;

/** Runs until every peer has all other peers in its member list, and has flushed that list. */
function waitForMembership(world: World, observer: InvariantObserver): void {
  const all = world.peers.length;
  const haveMet = (): boolean => world.peers.every((peer) => observer.listMembers(peer).length === all);
  if (world.run(world.now + SETTLE_MS, haveMet)) {
    world.run(world.now + MEMBER_FLUSH_MS);
    return;
  }
  const counts = world.peers.map((peer) => `${peer.url} knows ${observer.listMembers(peer).length}`);
  throw new Violation('members', `member lists are incomplete after ${SETTLE_MS} ms: ${counts.join(', ')}`);
}

/** Ends all faults and returns the time until convergence, in milliseconds. */
function settle(world: World, observer: InvariantObserver, wasSkewed: boolean): number {
  world.heal();
  startOperator(world);
  if (wasSkewed) {
    // Let the peers measure each other's clocks again, then skip ahead until all deferred writes are due.
    world.run(world.now + 10_000);
    world.skipTime(MAX_SKEW_MS);
  }
  const healedAt = world.now;
  const isDone = (): boolean => {
    if (!observer.rounds.hasBegun && isFullMesh(world) && !world.network.isLagging) observer.rounds.begin();
    return world.isConverged && isLinked(world);
  };
  if (world.run(healedAt + SETTLE_MS, isDone)) return world.now - healedAt;
  const states = world.running.flatMap((peer) =>
    world.buckets.map((name) => `${peer.url} ${name} ${dumpState(peer, name)}`),
  );
  throw new Violation('unequal', `not converged ${SETTLE_MS} ms after healing:\n${states.join('\n')}`);
}

const isLinked = (world: World): boolean =>
  world.peers.every((peer) => world.peers.length === 1 || peer.replica.core.links.size > 0);

/**
 * Returns whether all peers use the same bucket policies. If they do not, tombstones are never
 * garbage-collected, because peers with different policies wait forever for each other's announcements.
 */
const hasUniformPolicies = ({ setup }: Plan): boolean =>
  setup.peers.every(({ policies }) => Object.keys(policies).length === 0);
