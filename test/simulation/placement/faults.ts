import { getMessageType, PARTITION_MODES } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { formatPeer, type PlacementCluster } from './cluster.ts';
import type { Members } from './members.ts';

const GOSSIP: ReadonlySet<string> = new Set(['push', 'have', 'digest', 'members', 'roster']);

/** Injects process and network faults. Each run uses a random subset of the kinds (swarm testing). */
export class Faults {
  readonly #cluster: PlacementCluster;
  readonly #members: Members;
  readonly #random: Random;
  readonly #kinds: readonly ((victim: SimPeer) => void)[];
  #isOver = false;

  constructor(cluster: PlacementCluster, members: Members) {
    const { world } = cluster;
    const random = world.stream('faults');
    this.#random = random;
    this.#cluster = cluster;
    this.#members = members;
    const kinds: ((victim: SimPeer) => void)[] = [
      (victim) => this.#crash(victim),
      (victim) => this.#crash(victim),
      (victim) => this.#partition(victim),
      (victim) => this.#partition(victim),
      (victim) => this.#pause(victim),
      () => this.loseGossip(random.integer(200, 1_000)),
      () => world.network.breakLink(random.integer(0, 100)),
      () => world.network.lag(random.integer(0, 100), random.integer(20, 400), 500),
    ];
    this.#kinds = kinds.filter(() => random.float() < 0.6);
  }

  inject(victim: SimPeer): void {
    if (this.#isOver || !victim.running) return;
    const fault = this.#random.pick(this.#kinds);
    fault?.(victim);
  }

  /** Heals the network, and starts every stopped peer. */
  end(): void {
    this.#isOver = true;
    this.#cluster.trace(undefined, 'faults end');
    this.#cluster.world.network.heal();
    for (const peer of this.#cluster.world.peers) {
      this.#members.start(peer);
      if (peer.running) peer.resume();
    }
  }

  /** Loses the messages that spread writes and member records, so that linked peers disagree. */
  loseGossip(forMs: number): void {
    const { world } = this.#cluster;
    const until = world.now + forMs;
    this.#cluster.note('gossip losses', undefined, `${forMs} ms`);
    world.network.tamper = (_from, _to, bytes) => {
      if (world.now >= until || this.#isOver) return bytes;
      return GOSSIP.has(getMessageType(bytes)) ? undefined : bytes;
    };
  }

  #pause(peer: SimPeer): void {
    const forMs = this.#random.integer(50, 700);
    this.#cluster.note('pauses', peer, `${forMs} ms`);
    peer.stop(forMs);
  }

  #crash(peer: SimPeer): void {
    const random = this.#random;
    const isClean = random.float() < 0.2;
    this.#cluster.note(isClean ? 'stops' : 'crashes', peer);
    if (isClean) peer.leave();
    else peer.crash({ kept: random.pick([0, 0, 0.5, 1]) ?? 0, silent: random.float() < 0.1 });
    const maxDownMs = random.float() < 0.5 ? 50 : 1_200;
    this.#cluster.world.after(random.integer(1, maxDownMs), () => this.#members.start(peer));
  }

  /** Ends the current partition, and separates the victim and possibly others from the rest. */
  #partition(victim: SimPeer): void {
    const { world } = this.#cluster;
    const random = this.#random;
    const share = random.pick([0, 0.4]) ?? 0;
    const mode = random.pick(['drop', ...PARTITION_MODES] as const) ?? 'drop';
    const side = world.peers.filter((peer) => peer === victim || random.float() < share);
    world.network.heal();
    this.#cluster.note('partitions', victim, `${mode} ${side.map(formatPeer).join(' ')}`);
    for (const inside of side) {
      for (const peer of world.peers) {
        if (!side.includes(peer) && random.float() < 0.9) world.network.partition(inside, peer, mode);
      }
    }
    world.after(random.integer(200, 2_000), () => {
      this.#cluster.trace(undefined, 'network heals');
      world.network.heal();
    });
  }
}
