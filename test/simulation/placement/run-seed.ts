import type { SimPeer } from '../../../simulator/sim-peer.js';
import { getErrorMessage, getViolationKind, Violation } from '../violation.js';
import { Clients } from './clients.js';
import { getCopyState, PlacementCluster } from './cluster.js';
import { Faults } from './faults.js';
import { checkOutcome, findDivergence } from './final-checks.js';
import { ClusterModel } from './model.js';
import { Operator } from './operator.js';
import { SafetyChecks } from './safety-checks.js';

/** The duration of the fault phase, and the time limit for converging after it, in milliseconds. */
const [FAULTS_MS, CONVERGENCE_MS] = [1_800, 90_000];

export type PlacementRunResult =
  | { readonly tally: ReadonlyMap<string, number> }
  | { readonly seed: number; readonly kind: string; readonly message: string };

/**
 * Runs one seed: changes buckets and members under faults, heals the cluster, and checks the outcome.
 * @param trace receives a line for each action, fault, change of a copy and log event
 */
export function runPlacementSeed(seed: number, trace?: (line: string) => void): PlacementRunResult {
  const cluster = new PlacementCluster(seed, trace);
  const { world } = cluster;
  try {
    new PlacementRun(cluster).run();
    cluster.count('turns', world.steps);
    cluster.count('virtual ms', Math.round(world.now));
    return { tally: cluster.tally };
  } catch (thrown) {
    const message = `at ${Math.round(world.now)} ms: ${getErrorMessage(thrown).slice(0, 2000)}`;
    return { seed, kind: getViolationKind(thrown), message };
  }
}

class PlacementRun {
  readonly #cluster: PlacementCluster;
  readonly #model = new ClusterModel();
  readonly #operator: Operator;
  readonly #clients: Clients;
  readonly #faults: Faults;

  constructor(cluster: PlacementCluster) {
    this.#cluster = cluster;
    this.#operator = new Operator(cluster, this.#model);
    this.#clients = new Clients(cluster, this.#model);
    this.#faults = new Faults(cluster);
    const checks = new SafetyChecks(cluster, this.#model);
    cluster.world.observer = {
      started: (peer) => checks.started(peer),
      acknowledged: (peer, writes) => checks.acknowledged(peer, writes),
      handled: (peer, input, effects) => {
        checks.handled(peer, input, effects);
        if (effects.copyChanges?.length) this.#targetCopyChange(peer);
      },
    };
  }

  run(): void {
    const { world } = this.#cluster;
    const { random } = world;
    for (let i = random.integer(2, 4); i > 0; i--) this.#operator.addPeer();
    this.#repeat(random.integer(0, 150), Infinity, (peer) => this.#operator.createBucket(peer));
    this.#repeat(random.integer(200, 500), 500, (peer) => this.#operate(peer));
    this.#repeat(random.integer(0, 600), 700, (peer) => this.#faults.inject(peer));
    this.#repeat(100, 160, (peer) => this.#clients.act(peer));
    world.run(FAULTS_MS);
    this.#faults.end();
    this.#converge();
    this.#writeEverywhere();
    if (random.float() < 0.15) this.#restartAll();
    checkOutcome(this.#cluster, this.#model);
  }

  /** Runs an action at a random running peer, at random intervals of up to `maxGapMs`. */
  #repeat(firstAt: number, maxGapMs: number, act: (peer: SimPeer) => void): void {
    const { world } = this.#cluster;
    for (let at = firstAt; at < FAULTS_MS; at += (0.01 + world.random.float()) * maxGapMs)
      world.at(at, () => {
        const peer = world.random.pick(world.running);
        if (peer) act(peer);
      });
  }

  #operate(peer: SimPeer): void {
    const draw = this.#cluster.world.random.float();
    if (draw < 0.2) this.#operator.addPeer();
    else if (draw < 0.65) this.#operator.createBucket(peer);
    else if (draw < 0.85) this.#operator.updateBucket(peer);
    else this.#operator.deleteBucket(peer);
  }

  /** Writes and injects faults just after a copy has changed its state, which random timing rarely does. */
  #targetCopyChange(peer: SimPeer): void {
    const { world } = this.#cluster;
    if (world.now > FAULTS_MS - 50) return;
    if (world.random.float() < 0.3) world.after(0, () => this.#clients.act(peer));
    if (world.random.float() < 0.08)
      world.after(world.random.integer(0, 30), () => this.#faults.inject(peer));
  }

  #converge(): void {
    const { world } = this.#cluster;
    const deadline = world.now + CONVERGENCE_MS;
    for (;;) {
      world.run(world.now + 100);
      const divergence = findDivergence(this.#cluster, this.#model);
      if (divergence === undefined) return;
      if (world.now > deadline) throw new Violation('not converged', divergence);
    }
  }

  /** Checks that every bucket of the converged cluster accepts and replicates a write. */
  #writeEverywhere(): void {
    const { world } = this.#cluster;
    for (const history of this.#model.histories.values()) {
      const holder = world.random.pick(world.running.filter((peer) => getCopyState(peer, history.name)));
      if (!holder) continue;
      const before = history.writes.length;
      this.#clients.set(holder, history);
      if (!world.run(world.now + 1_000, () => history.writes[before]?.isAcknowledged === true))
        throw new Violation('idle', `${history.name} does not accept a write`);
    }
    this.#converge();
  }

  /** Checks that the outcome is on disk, and not only in memory. */
  #restartAll(): void {
    const peers = this.#cluster.world.running;
    this.#cluster.note('full restarts');
    for (const peer of peers) peer.leave();
    for (const peer of peers) peer.start();
    checkOutcome(this.#cluster, this.#model);
  }
}
