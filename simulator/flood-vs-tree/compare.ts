import { lossOf, measured, type Strategy } from '../experiment/cluster-setup.js';
import { TREES_GROW_IN } from '../experiment/measurement-window.js';
import { traffic } from '../experiment/traffic.js';
import { kindOf } from '../network.js';
import type { SimPeer } from '../sim-peer.js';
import { urlOf, World } from '../world.js';
import { Follower, type Spread } from './write-tracer.js';
import { type Graph, graphOf } from './random-graph.js';
import type { Scenario } from './scenario.js';

/** Virtual time passes in such steps, milliseconds: links are made in one, and what is under way arrives. */
const STEP_MS = 250;
/** Writes before the one that is followed. Where two ways are about as long, a tree takes longer to choose. */
const LESSONS = 2 * TREES_GROW_IN;
/** Anti-entropy loses nothing: a run that lasts longer shows a fault of the core, milliseconds. */
const PATIENCE_MS = 600_000;
/** About so much of a run is over when the write is made, of 1. */
const LEARNED = 0.7;

/** The writer is peer 0. */
export interface Comparison extends Graph, Readonly<Record<Strategy['kind'], Spread>> {
  readonly scenario: Scenario;
}

/** @param share of 1, never less than before */
type Progress = (share: number) => void;

/** Plays one write twice in the same network: flooded, and over trees. The same scenario gives the same result. */
export function compare(scenario: Scenario, progress: Progress = () => undefined): Comparison {
  const graph = graphOf(scenario);
  const play = (kind: Strategy['kind'], done: number): Spread => {
    const world = worldOf(scenario, graph, { kind });
    const tell: Progress = (share) => progress((done + share) / 2);
    learn(world, (share) => tell(LEARNED * share));
    return follow(world, scenario, graph, (share) => tell(LEARNED + (1 - LEARNED) * share));
  };
  return { scenario, ...graph, flood: play('flood', 0), tree: play('tree', 1) };
}

function worldOf({ peers, seed }: Scenario, { links }: Graph, strategy: Strategy): World {
  const world = new World(seed);
  const settings = measured(world, strategy);
  for (let place = 0; place < peers; place++) {
    const friends = links.filter(([, later]) => later === place).map(([earlier]) => urlOf(earlier));
    world.addPeer({ peers: friends, discovery: false, durable: false, light: true, settings });
  }
  return world;
}

const writerOf = ({ peers }: World): SimPeer => peers[0] as SimPeer;

function step(world: World): void {
  if (world.now > PATIENCE_MS) throw new Error('the peers do not converge: please report this scenario');
  world.run(world.now + STEP_MS);
}

/** A flood learns nothing by it, but its rounds of anti-entropy are to be as far apart as those of the trees. */
function learn(world: World, progress: Progress): void {
  for (let lesson = 0; lesson < LESSONS; lesson++) {
    step(world);
    writerOf(world).set(`lesson-${lesson}`, '');
    progress(lesson / LESSONS);
  }
  while (!world.isEqual) step(world);
  step(world);
}

function follow(world: World, { peers, loss, cut }: Scenario, { half }: Graph, progress: Progress): Spread {
  const { network, now: writtenAt } = world;
  const since = (): number => Math.round(world.now - writtenAt);
  const follower = new Follower(writerOf(world).place);
  const lost = lossOf(loss / 100);
  network.tamper = (from, to, bytes) => {
    if (world.random.float() < (lost[kindOf(bytes)] ?? 0)) return undefined;
    follower.sent(from.place, to.place, bytes, since());
    return bytes;
  };
  world.observer = {
    delivered: (from, to, _, bytes) => follower.delivered(from.place, to.place, bytes, since()),
  };
  const cutMs = 1000 * cut;
  if (cutMs > 0) {
    network.split(new Set(world.peers.slice(0, half)));
    world.after(cutMs, () => network.heal());
  }
  const sent = traffic(world);
  writerOf(world).set('rumour', '');
  const { needed, needless } = follower;
  while (needed.length < peers - 1) {
    step(world);
    progress(Math.min(1, since() / cutMs) * (needed.length / (peers - 1)));
  }
  // The last to get it pass it on, too.
  step(world);
  return { needed, needless, announcements: sent().messages['have'] ?? 0 };
}
