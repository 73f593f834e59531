import { buildLossRates, buildMeasuredSettings, type BroadcastMode } from '../experiment/cluster-setup.js';
import { TREE_WARM_UP_WRITES } from '../experiment/measurement-window.js';
import { startTrafficMeter } from '../experiment/traffic.js';
import { getMessageType } from '../network.js';
import type { SimPeer } from '../sim-peer.js';
import { buildPeerUrl, World } from '../world.js';
import { WriteTracer, type WriteSpread } from './write-tracer.js';
import { type PeerGraph, buildRandomGraph } from './random-graph.js';
import type { BroadcastScenario } from './scenario.js';

/** Virtual time passes in such steps, milliseconds: links are made in one, and what is under way arrives. */
const STEP_MS = 250;
/** Writes before the one that is followed. Where two ways are about as long, a tree takes longer to choose. */
const WARM_UP_WRITES = 2 * TREE_WARM_UP_WRITES;
/** Anti-entropy loses nothing: a run that lasts longer shows a fault of the core, milliseconds. */
const TIMEOUT_MS = 600_000;
/** About so much of a run is over when the write is made, of 1. */
const LEARNED = 0.7;

/** The writer is peer 0. */
export interface BroadcastComparison extends PeerGraph, Readonly<Record<BroadcastMode['kind'], WriteSpread>> {
  readonly scenario: BroadcastScenario;
}

/** @param share of 1, never less than before */
type Progress = (share: number) => void;

/** Plays one write twice in the same network: flooded, and over trees. The same scenario gives the same result. */
export function compareBroadcasts(
  scenario: BroadcastScenario,
  progress: Progress = () => undefined,
): BroadcastComparison {
  const graph = buildRandomGraph(scenario);
  const play = (kind: BroadcastMode['kind'], done: number): WriteSpread => {
    const world = createWorld(scenario, graph, { kind });
    const reportProgress: Progress = (share) => progress((done + share) / 2);
    warmUp(world, (share) => reportProgress(LEARNED * share));
    return traceWrite(world, scenario, graph, (share) => reportProgress(LEARNED + (1 - LEARNED) * share));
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
    const friends = links.filter(([, later]) => later === index).map(([earlier]) => buildPeerUrl(earlier));
    world.addPeer({ peers: friends, discovery: false, durable: false, light: true, settings });
  }
  return world;
}

const getWriter = ({ peers }: World): SimPeer => peers[0] as SimPeer;

function step(world: World): void {
  if (world.now > TIMEOUT_MS) throw new Error('the peers do not converge: please report this scenario');
  world.run(world.now + STEP_MS);
}

/** A flood learns nothing by it, but its rounds of anti-entropy are to be as far apart as those of the trees. */
function warmUp(world: World, progress: Progress): void {
  for (let round = 0; round < WARM_UP_WRITES; round++) {
    step(world);
    getWriter(world).set(`lesson-${round}`, '');
    progress(round / WARM_UP_WRITES);
  }
  while (!world.isConverged) step(world);
  step(world);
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
    if (world.random.float() < (lost[getMessageType(bytes)] ?? 0)) return undefined;
    tracer.sent(from.index, to.index, bytes, since());
    return bytes;
  };
  world.observer = {
    delivered: (from, to, _, bytes) => tracer.delivered(from.index, to.index, bytes, since()),
  };
  const cutMs = 1000 * cut;
  if (cutMs > 0) {
    network.split(new Set(world.peers.slice(0, half)));
    world.after(cutMs, () => network.heal());
  }
  const sent = startTrafficMeter(world);
  getWriter(world).set('rumour', '');
  const { needed, duplicates } = tracer;
  while (needed.length < peers - 1) {
    step(world);
    progress(Math.min(1, since() / cutMs) * (needed.length / (peers - 1)));
  }
  // The last to get it pass it on, too.
  step(world);
  return { needed, duplicates, announcements: sent().messages['have'] ?? 0 };
}
