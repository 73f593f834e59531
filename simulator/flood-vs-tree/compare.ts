import { buildLossRates, buildMeasuredSettings, type BroadcastMode } from '../experiment/cluster-setup.ts';
import { TREE_WARM_UP_WRITES } from '../experiment/measurement-window.ts';
import { startTrafficMeter } from '../experiment/traffic.ts';
import { getMessageType } from '../sim-network.ts';
import type { SimPeer } from '../sim-peer.ts';
import { buildPeerUrl, World } from '../world.ts';
import { WriteTracer, type WriteSpread } from './write-tracer.ts';
import { type PeerGraph, buildRandomGraph } from './random-graph.ts';
import type { BroadcastScenario } from './scenario.ts';

/**
 * The length of one simulation step, in milliseconds of virtual time. One step is enough to open links and
 * deliver pending messages.
 */
const STEP_MS = 250;
/**
 * The number of writes made before the traced write. It is twice the usual warm-up, because a tree takes
 * longer to stabilize when two paths have similar delays.
 */
const WARM_UP_WRITES = 2 * TREE_WARM_UP_WRITES;
/**
 * The limit on virtual time, in milliseconds. Anti-entropy guarantees convergence, so exceeding the limit
 * indicates a bug in the replica.
 */
const TIMEOUT_MS = 600_000;
/** Approximate progress (0 to 1) when the traced write is made. */
const PROGRESS_WARMED_UP = 0.7;

/** How one write spread under each strategy. The writer is peer 0. */
export interface BroadcastComparison extends PeerGraph, Readonly<Record<BroadcastMode['kind'], WriteSpread>> {
  readonly scenario: BroadcastScenario;
}

/** @param share progress from 0 to 1; never decreases */
type Progress = (share: number) => void;

/**
 * Broadcasts one write twice in the same network, once by flooding and once over a tree. The result is
 * deterministic.
 */
export function compareBroadcasts(
  scenario: BroadcastScenario,
  progress: Progress = () => undefined,
): BroadcastComparison {
  const graph = buildRandomGraph(scenario);
  const play = (kind: BroadcastMode['kind'], finishedRuns: number): WriteSpread => {
    const world = createWorld(scenario, graph, { kind });
    // Each of the two runs is half of the work.
    const reportRun: Progress = (share) => progress((finishedRuns + share) / 2);
    const reportWarmUp: Progress = (share) => reportRun(PROGRESS_WARMED_UP * share);
    const reportTrace: Progress = (share) => reportRun(PROGRESS_WARMED_UP + (1 - PROGRESS_WARMED_UP) * share);
    warmUp(world, reportWarmUp);
    return traceWrite(world, scenario, graph, reportTrace);
  };
  return { scenario, ...graph, flood: play('flood', 0), tree: play('tree', 1) };
}

function createWorld(
  { peers, seed }: BroadcastScenario,
  { links }: PeerGraph,
  strategy: BroadcastMode,
): World {
  const world = new World(seed);
  const settings = buildMeasuredSettings(world, strategy);
  for (let index = 0; index < peers; index++) {
    const seeds = links.filter(([, later]) => later === index).map(([earlier]) => buildPeerUrl(earlier));
    world.addPeer({ peers: seeds, discovery: false, durable: false, light: true, settings });
  }
  return world;
}

const getWriter = ({ peers }: World): SimPeer => peers[0] as SimPeer;

function step(world: World): void {
  if (world.now > TIMEOUT_MS) throw new Error('the peers do not converge: please report this scenario');
  world.run(world.now + STEP_MS);
}

/** Lets the peers that received a write last forward it and announce it. */
function settle(world: World): void {
  const { lazyPushIntervalMs } = getWriter(world).replica.core.options;
  world.run(world.now + lazyPushIntervalMs + STEP_MS);
}

/**
 * Makes the warm-up writes that build the broadcast tree. Flooding has no tree, but it gets the same warm-up
 * writes because the anti-entropy interval adapts over time. Both strategies must have the same interval when
 * the warm-up ends.
 */
function warmUp(world: World, progress: Progress): void {
  for (let round = 0; round < WARM_UP_WRITES; round++) {
    step(world);
    getWriter(world).set(`lesson-${round}`, '');
    progress(round / WARM_UP_WRITES);
  }
  while (!world.isConverged) step(world);
  settle(world);
}

function traceWrite(
  world: World,
  { peers, loss, cut }: BroadcastScenario,
  { half }: PeerGraph,
  progress: Progress,
): WriteSpread {
  const { network, now: writtenAt } = world;
  const since = (): number => Math.round(world.now - writtenAt);
  const tracer = new WriteTracer(getWriter(world).index);
  const lost = buildLossRates(loss / 100);
  network.tamper = (from, to, bytes) => {
    const lossRate = lost[getMessageType(bytes)] ?? 0;
    if (world.random.float() < lossRate) return undefined;
    tracer.sent(from.index, to.index, bytes, since());
    return bytes;
  };
  world.observer = {
    delivered: (from, to, _, bytes) => tracer.delivered(from.index, to.index, bytes, since()),
  };
  const partitionMs = 1000 * cut;
  if (partitionMs > 0) {
    network.split(new Set(world.peers.slice(0, half)));
    world.after(partitionMs, () => network.heal());
  }
  const sent = startTrafficMeter(world);
  getWriter(world).set('rumour', '');
  const { needed, duplicates } = tracer;
  while (needed.length < peers - 1) {
    step(world);
    const partitionShare = partitionMs === 0 ? 1 : Math.min(1, since() / partitionMs);
    const reachedShare = needed.length / (peers - 1);
    progress(partitionShare * reachedShare);
  }
  settle(world);
  return { needed, duplicates, announcements: sent().messages['have'] ?? 0 };
}
