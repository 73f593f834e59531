import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { CopyChange } from '../../../src/model/placement/placement-view.ts';
import { getErrorMessage, getViolationKind, Violation } from '../violation.ts';
import { Clients } from './clients.ts';
import { PlacementCluster } from './cluster.ts';
import { Faults } from './faults.ts';
import { checkOutcome, checkQuorums, findDivergence, listExpectedHolders } from './final-checks.ts';
import { Members } from './members.ts';
import { ClusterModel } from './model.ts';
import { Operator } from './operator.ts';
import { SafetyChecks } from './safety-checks.ts';
import { type Actors, SCENARIOS } from './scenarios.ts';
import { Shape } from './shape.ts';
import { TrafficCheck } from './traffic-check.ts';
import { checkZoneTraffic } from './zone-checks.ts';

/** The duration of the fault phase, and the time limit for converging after it, in milliseconds. */
const FAULTS_MS = 1_400;
const CONVERGENCE_MS = 90_000;

/** One in this many seeds runs a scenario instead of random faults. */
const SCENARIO_EVERY = 12;
/** One in this many seeds measures the traffic between zones instead. */
const ZONE_TRAFFIC_EVERY = 100;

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
    if (seed % ZONE_TRAFFIC_EVERY === 0) checkZoneTraffic(cluster);
    else new PlacementRun(cluster).run();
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
  readonly #scenario: ((actors: Actors) => void) | undefined;
  readonly #members: Members;
  readonly #traffic: TrafficCheck;
  readonly #operator: Operator;
  readonly #clients: Clients;
  readonly #faults: Faults;

  constructor(cluster: PlacementCluster) {
    this.#cluster = cluster;
    const { seed } = cluster.world;
    const isScripted = seed % SCENARIO_EVERY === 1;
    const scenarioIndex = Math.floor(seed / SCENARIO_EVERY) % SCENARIOS.length;
    this.#scenario = isScripted ? SCENARIOS[scenarioIndex] : undefined;
    const shape = new Shape(cluster.world.stream('shape'), isScripted);
    cluster.note(`${shape.topology} clusters`);
    this.#members = new Members(cluster, this.#model, shape);
    this.#operator = new Operator(cluster, this.#model, shape);
    this.#clients = new Clients(cluster, this.#model);
    this.#faults = new Faults(cluster, this.#members);
    this.#traffic = new TrafficCheck(cluster, this.#model);
    const checks = new SafetyChecks(cluster, this.#model);
    cluster.world.observer = {
      started: (peer) => checks.started(peer),
      delivered: (from, to, kind, bytes) => this.#traffic.check(from, to, kind, bytes),
      acknowledged: (peer, writes) => checks.acknowledged(peer, writes),
      handled: (peer, input, effects) => {
        checks.handled(peer, input, effects);
        for (const change of effects.copyChanges ?? []) this.#targetCopyChange(peer, change);
      },
    };
  }

  run(): void {
    const cluster = this.#cluster;
    const model = this.#model;
    const members = this.#members;
    const operator = this.#operator;
    if (this.#scenario) {
      this.#scenario({ cluster, model, members, operator, clients: this.#clients, faults: this.#faults });
    } else {
      this.#runRandomFaults();
    }
    this.#faults.end();
    this.#members.cancelDecommissions();
    this.#converge();
    this.#writeEverywhere();
    if (cluster.world.random.float() < 0.15) this.#restartAll();
    checkOutcome(this.#cluster, this.#model);
  }

  #runRandomFaults(): void {
    const { world } = this.#cluster;
    const { random } = world;
    const peerCount = random.pick([2, 2, 3, 3, 3]) ?? 3;
    for (let i = 0; i < peerCount; i++) this.#members.add();
    this.#repeat({ firstAt: random.integer(0, 150), maxGapMs: Infinity }, (peer) =>
      this.#operator.createBucket(peer),
    );
    this.#repeat({ firstAt: random.integer(150, 350), maxGapMs: 320 }, (peer) => this.#operate(peer));
    this.#repeat({ firstAt: random.integer(0, 500), maxGapMs: 600 }, (peer) => this.#faults.inject(peer));
    this.#repeat({ firstAt: 100, maxGapMs: 140 }, (peer) => this.#clients.act(peer));
    world.run(FAULTS_MS);
  }

  /** Runs an action at a random running peer, at random intervals of up to `maxGapMs`. */
  #repeat({ firstAt, maxGapMs }: { firstAt: number; maxGapMs: number }, act: (peer: SimPeer) => void): void {
    const { world } = this.#cluster;
    const drawGapMs = (): number => (0.01 + world.random.float()) * maxGapMs;
    for (let at = firstAt; at < FAULTS_MS; at += drawGapMs()) {
      world.at(at, () => {
        const peer = world.random.pick(this.#cluster.running);
        if (peer) act(peer);
      });
    }
  }

  #operate(peer: SimPeer): void {
    const draw = this.#cluster.world.random.float();
    if (draw < 0.1) this.#members.add();
    else if (draw < 0.3) this.#members.relabel(peer);
    else if (draw < 0.38) this.#members.decommission(peer);
    else if (draw < 0.43) this.#members.evictOther(peer);
    else if (draw < 0.6) this.#operator.createBucket(peer);
    else if (draw < 0.94) this.#operator.updateBucket(peer);
    else this.#operator.deleteBucket(peer);
  }

  /** Writes and injects faults just after a copy has changed its state, which random timing rarely does. */
  #targetCopyChange(peer: SimPeer, { bucket, before }: CopyChange): void {
    const { world } = this.#cluster;
    if (this.#scenario || world.now > FAULTS_MS - 50) return;
    const maybe = (probability: number, withinMs: number, act: () => void): void => {
      if (world.random.float() < probability) {
        world.after(world.random.integer(0, withinMs), () => {
          if (peer.running) act();
        });
      }
    };
    maybe(0.3, 0, () => this.#clients.act(peer));
    maybe(0.1, 30, () => this.#faults.inject(peer));
    maybe(0.08, 30, () => this.#operate(peer));
    if (before === 'joining') {
      maybe(0.3, 50, () => this.#operator.revertBucket(peer, bucket));
    }
  }

  #converge(): void {
    const { world } = this.#cluster;
    const deadline = world.now + CONVERGENCE_MS;
    for (let round = 1; ; round++) {
      if (round % 5 === 1) this.#members.repair();
      if (round % 10 === 0) this.#operator.recoverUnstarted(world.running[0] as SimPeer);
      world.run(world.now + 100);
      const divergence = findDivergence(this.#cluster, this.#model);
      if (divergence === undefined) return;
      if (world.now > deadline) throw new Violation('not converged', divergence);
    }
  }

  /** Checks that every bucket accepts a write, which must reach all of its holders and no other peer. */
  #writeEverywhere(): void {
    const { world } = this.#cluster;
    for (const history of this.#model.histories.values()) {
      const holders = listExpectedHolders(this.#cluster, this.#model, history);
      const holder = world.random.pick(holders);
      if (!holder) continue;
      const key = `${history.marker}last`;
      const isAcknowledged = (): boolean =>
        history.writes.some((write) => write.key === key && write.isAcknowledged);
      this.#traffic.restrict(key, holders);
      for (let attempt = 1; !isAcknowledged(); attempt++) {
        if (attempt > 20) throw new Violation('unavailable', `${history.name} does not accept a write`);
        // If no member matches, a shard may still be moving to the peers of its last layout.
        const current = listExpectedHolders(this.#cluster, this.#model, history);
        const [replacement = holder] = current;
        const writer = current.includes(holder) ? holder : replacement;
        this.#clients.set(writer, history, key);
        world.run(world.now + 1_000, isAcknowledged);
      }
    }
    this.#converge();
    if (world.random.float() < 0.3) checkQuorums(this.#cluster, this.#model);
  }

  /** Checks that the outcome is on disk, and not only in memory. */
  #restartAll(): void {
    const peers = this.#cluster.running;
    this.#cluster.note('full restarts');
    for (const peer of peers) peer.leave();
    for (const peer of peers) peer.start();
    checkOutcome(this.#cluster, this.#model);
  }
}
