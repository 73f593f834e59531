import { PARTITION_MODES } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { type SimObserver } from '../../../simulator/world.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { SimClients } from './clients.ts';
import type { CommitHistory } from './history.ts';
import { getRaftGroup, type LeaderCluster } from './cluster.ts';

/** Duration of the fault phase, in milliseconds. */
export const FAULTS_MS = 2_000;

/**
 * Injects faults, mostly at the leader. Each run uses a random subset of the fault kinds (swarm testing:
 * Groce et al., 2012).
 */
export class LeaderFaults {
  /**
   * Whether a store was wiped or corrupted. This fault happens at most once per run, so that a majority
   * survives.
   */
  hasLostStore = false;
  readonly #cluster: LeaderCluster;
  readonly #history: CommitHistory;
  readonly #clients: SimClients;
  readonly #random: Random;
  readonly #mayLose: boolean;
  readonly #kinds: readonly ((victim: SimPeer) => void)[];
  /** A non-voter that can stay linked to both sides of a partition. */
  readonly #bridge: SimPeer | undefined;

  constructor(cluster: LeaderCluster, history: CommitHistory, clients: SimClients, voters: number) {
    const { world } = cluster;
    const random = world.stream('faults');
    this.#random = random;
    this.#cluster = cluster;
    this.#history = history;
    this.#clients = clients;
    this.#mayLose = voters >= 3 && random.float() < 0.4;
    this.#bridge = random.float() < 0.2 ? world.peers[voters] : undefined;
    const kinds: ((victim: SimPeer) => void)[] = [
      (victim) => this.#crash(victim),
      () => {
        for (const peer of world.peers) {
          if (random.float() < 0.7) this.#crash(peer);
        }
      },
      (victim) => this.#partition(victim),
      (victim) => this.#partition(victim),
      (victim) => victim.stop(random.integer(50, 700)),
      () => world.network.breakLink(random.integer(0, 100)),
      () => world.network.lag(random.integer(0, 100), random.integer(20, 400), 500),
      (victim) => (victim.options.skewMs = random.integer(-20_000, 20_000)),
      () => this.#changeVoters(),
    ];
    if (random.float() < 0.35) this.#targetCriticalMoments();
    const enabled = kinds.filter(() => random.float() < 0.6);
    enabled.push(() => world.network.heal());
    if (this.#mayLose) enabled.push((victim) => this.#loseStore(victim));
    this.#kinds = enabled;
  }

  injectFault(): void {
    const { leaders, world } = this.#cluster;
    const hitsLeader = leaders.length > 0 && this.#random.float() < 0.6;
    const victim = this.#random.pick(hitsLeader ? leaders : world.peers) as SimPeer;
    // Send requests so that some are in flight during the fault. Then read from the victim, which may have
    // lost its leadership by that time.
    const requests = this.#random.pick([0, 0, 1, 4]) ?? 0;
    for (let i = 0; i < requests; i++) {
      world.after(this.#random.integer(0, 20), () => this.#clients.act(victim));
    }
    world.after(this.#random.integer(280, 400), () => this.#clients.read(victim));
    world.after(this.#random.integer(0, 15), () => this.#random.pick(this.#kinds)?.(victim));
  }

  /**
   * Injects faults at critical moments that random timing rarely hits. These moments are just after a
   * bootstrap, an election, a vote or a leader's first commit.
   */
  #targetCriticalMoments(): void {
    const { world } = this.#cluster;
    const { observer } = world;
    const random = this.#random;
    const handled: SimObserver['handled'] = (peer, input, step) => {
      observer.handled?.(peer, input, step);
      const changes = step.persist?.raftLogChanges ?? [];
      const hasSavedHardState = changes.some(({ hardState }) => hardState?.bootstrapConfig);
      if (!hasSavedHardState || world.now > FAULTS_MS - 100) return;
      const { role, context } = getRaftGroup(peer);
      const isBootstrapper = context.log.hardState.term === 0 && peer.index === 0;
      const faultChance = role === 'leader' || isBootstrapper ? 0.7 : 0.04;
      if (random.float() > faultChance) return;
      world.after(random.integer(0, 40), () => {
        if (role !== 'leader' || random.float() < 0.3) {
          this.#crash(peer);
          return;
        }
        this.#partition(peer);
        for (let i = random.integer(0, 4); i > 0; i--) this.#clients.act(peer);
      });
    };
    world.observer = { ...observer, handled };
  }

  #crash(peer: SimPeer): void {
    if (!peer.running) return;
    if (this.#random.float() < 0.1) peer.leave();
    else peer.crash({ kept: this.#random.pick([0, 0, 0.5, 1]) ?? 0, silent: this.#random.float() < 0.3 });
    this.#restart(peer);
  }

  #restart(peer: SimPeer): void {
    const maxPauseMs = this.#random.float() < 0.5 ? 50 : 600;
    this.#cluster.world.after(this.#random.integer(1, maxPauseMs), () => {
      if (!peer.running) peer.start();
    });
  }

  /** Partitions the victim, and possibly other peers, from the rest in one or both directions. */
  #partition(victim: SimPeer): void {
    const { peers, network } = this.#cluster.world;
    const random = this.#random;
    const share = random.pick([0, 0.4]) ?? 0;
    const how = random.pick(PARTITION_MODES) ?? 'drop';
    const direction = random.pick(['out', 'in', 'both', 'both']);
    const side = peers.filter((peer) => peer === victim || random.float() < share);
    network.heal();
    const rest = peers.filter((peer) => !side.includes(peer) && peer !== this.#bridge);
    for (const inside of side) {
      const unreachable = rest.filter(() => random.float() < 0.9);
      for (const outside of unreachable) {
        if (direction !== 'in') network.partitionOneWay(inside, outside, how);
        if (direction !== 'out') network.partitionOneWay(outside, inside, how);
      }
    }
  }

  /** Changes the set of voters, sometimes repeatedly and sometimes during a partition. */
  #changeVoters(leader = this.#clients.pickPeer()): void {
    const peers = this.#cluster.world.peers
      .filter((peer) => peer !== this.#bridge)
      .map(({ replica }) => replica.peerId);
    if (this.#random.float() < 0.4) this.#partition(leader);
    this.#random.shuffle(peers);
    const minVoters = this.#mayLose ? 3 : 1;
    const voterCount = this.#random.integer(minVoters, 5);
    this.#cluster.send(leader, { do: 'voters', peers: peers.slice(0, voterCount) });
    if (this.#random.float() < 0.3) this.#changeVoters(leader);
  }

  /**
   * Wipes or corrupts a store. Often also partitions a random peer. As a result, a peer that still has all
   * the writes may be unreachable.
   */
  #loseStore(peer: SimPeer): void {
    if (this.hasLostStore || this.#history.writes.length === 0) return;
    this.hasLostStore = true;
    if (this.#random.float() < 0.7) this.#partition(this.#random.pick(this.#cluster.world.peers) as SimPeer);
    if (peer.running) peer.crash();
    if (this.#random.float() < 0.3) {
      peer.wipe();
    } else {
      peer.corrupt(this.#random.float(), this.#random.integer(1, 2_000));
      peer.disk.isUnreliable = true;
    }
    this.#restart(peer);
  }
}
