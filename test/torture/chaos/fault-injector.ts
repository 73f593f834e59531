import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../src/model/base/random.js';
import type { UnansweredAttempts } from './clients.js';
import { drainPeer } from './drain-peer.js';
import type { ChaosTestbed, PeerSlot } from './testbed.js';
import { type LinkFault, listPairs } from './network.js';
import { pickWeighted } from '../../tools/pick-weighted.js';
import { evictOldId } from './evict-old-id.js';

const MIN_DURATION_MS = 300;

interface Fault {
  readonly name: string;
  /** The relative frequency of this fault. */
  readonly weight: number;
  /** Whether this fault must not overlap with any other. */
  readonly isExclusive?: boolean;
  /** Injects the fault and recovers from it. Resolves with `false` if no peer was available as a target. */
  run(): Promise<boolean>;
}

/** Injects random peer and network faults, and undoes each fault after a while. */
export class ChaosFaultInjector {
  /** How often each fault was injected. */
  readonly done = new Map<string, number>();
  readonly #testbed: ChaosTestbed;
  readonly #random: Random;
  readonly #unanswered: UnansweredAttempts;
  readonly #longestMs: number;
  readonly #problems: string[];
  readonly #running = new Set<Promise<void>>();
  readonly #faults: readonly Fault[];
  #isStopped = false;
  #isExclusive = false;

  /** @param longestMs the maximum duration of one fault */
  constructor(
    testbed: ChaosTestbed,
    random: Random,
    unanswered: UnansweredAttempts,
    longestMs: number,
    problems: string[],
  ) {
    this.#testbed = testbed;
    this.#random = random;
    this.#unanswered = unanswered;
    this.#longestMs = longestMs;
    this.#problems = problems;
    this.#faults = [
      { name: 'kill -9', weight: 4, run: () => this.#restart('SIGKILL') },
      { name: 'SIGTERM', weight: 2, run: () => this.#restart('SIGTERM') },
      { name: 'SIGSTOP', weight: 4, run: () => this.#stopForAWhile() },
      { name: 'wipe', weight: 2, isExclusive: true, run: () => this.#wipe() },
      { name: 'eviction', weight: 2, isExclusive: true, run: () => this.#evict() },
      { name: 'partition', weight: 2, isExclusive: true, run: () => this.#partition() },
      ...testbed.network.linkFaults.map((how) => ({
        name: `${how} cut`,
        weight: 3,
        run: () => this.#breakLink(how),
      })),
    ];
  }

  get count(): number {
    return [...this.done.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Injects faults, with pauses between them, until stopped. Resolves when the last fault has ended. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#next();
      await sleep(this.#duration() / 3);
    }
    await Promise.all(this.#running);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #next(): Promise<void> {
    const fault = this.#pickFault();
    while (!this.#canStart(fault)) {
      await Promise.race(this.#running);
    }
    if (this.#isStopped) return;
    this.#isExclusive = fault.isExclusive ?? false;
    const end = fault
      .run()
      .then((happened) => {
        if (happened) this.done.set(fault.name, (this.done.get(fault.name) ?? 0) + 1);
      })
      .catch((error: unknown) => void this.#problems.push(`${fault.name}: ${String(error)}`))
      .finally(() => this.#running.delete(end));
    this.#running.add(end);
  }

  #canStart(fault: Fault): boolean {
    if (this.#running.size === 0) return true;
    if (fault.isExclusive || this.#isExclusive) return false;
    return this.#running.size < this.#testbed.slots.length / 2;
  }

  #pickFault(): Fault {
    return pickWeighted(this.#faults, this.#random) as Fault;
  }

  /** Returns a random duration. Short durations are more likely than long ones. */
  #duration(): number {
    const exponent = this.#random.float() ** 2;
    return MIN_DURATION_MS * (this.#longestMs / MIN_DURATION_MS) ** exponent;
  }

  /** Reserves a peer that no other fault is using, and runs `act` on it. */
  async #withPeer(act: (slot: PeerSlot) => Promise<boolean>): Promise<boolean> {
    const slot = this.#random.pick(this.#testbed.running.filter(({ isBusy }) => !isBusy));
    if (!slot) return false;
    slot.isBusy = true;
    try {
      return await act(slot);
    } finally {
      slot.isBusy = false;
    }
  }

  async #end({ number, peer }: PeerSlot, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const code = await peer.kill(signal);
    this.#unanswered.ended(number);
    if (signal === 'SIGTERM' && code !== 0) this.#problems.push(`${peer.name} ended with ${String(code)}`);
  }

  #restart(signal: 'SIGKILL' | 'SIGTERM'): Promise<boolean> {
    return this.#withPeer(async (slot) => {
      await this.#end(slot, signal);
      await sleep(this.#duration() / 2);
      await this.#testbed.start(slot);
      return true;
    });
  }

  #stopForAWhile(): Promise<boolean> {
    return this.#withPeer(async (slot) => {
      slot.isPaused = true;
      sendSignal(slot, 'SIGSTOP');
      await sleep(this.#duration());
      sendSignal(slot, 'SIGCONT');
      slot.isPaused = false;
      return true;
    });
  }

  async #breakLink(how: LinkFault): Promise<boolean> {
    const [a, b] = this.#random.pick(listPairs(this.#testbed.slots.length)) ?? [0, 1];
    const [from, to] = this.#random.float() < 0.5 ? [a, b] : [b, a];
    await this.#testbed.network.breakLink(from, to, how);
    await sleep(this.#duration());
    await this.#testbed.network.heal(from, to);
    return true;
  }

  async #partition(): Promise<boolean> {
    const across = await this.split();
    await sleep(this.#duration());
    for (const [a, b] of across) await this.#testbed.network.heal(a, b);
    return true;
  }

  /**
   * Partitions the peers into two groups.
   * @returns the pairs of peers that can no longer communicate
   */
  async split(): Promise<[number, number][]> {
    const { network, slots } = this.#testbed;
    const order = slots.map(({ number }) => number);
    this.#random.shuffle(order);
    const leftSize = this.#random.integer(1, Math.floor(order.length / 2));
    const left = new Set(order.slice(0, leftSize));
    const across = listPairs(order.length).filter(([a, b]) => left.has(a) !== left.has(b));
    const how = this.#random.pick(network.linkFaults.filter((cut) => cut !== 'one-way')) ?? 'silent';
    for (const [a, b] of across) await network.breakLink(a, b, how);
    return across;
  }

  /**
   * Simulates the loss of a disk. The peer restarts at the same address with an empty store and a new id, and
   * its old id is evicted from the cluster.
   */
  #wipe(): Promise<boolean> {
    return this.#withPeer(async (slot) => {
      const { peer } = slot;
      const old = peer.id;
      await drainPeer(this.#testbed, slot);
      await this.#end(slot, 'SIGKILL');
      rmSync(peer.dataDir, { recursive: true });
      slot.generation++;
      await this.#testbed.start(slot);
      const witness = this.#random.pick(this.#testbed.awake.filter((other) => other !== slot));
      if (!witness) throw new Error('no other peer is running');
      await evictOldId(witness.peer, peer, old);
      return true;
    });
  }

  /**
   * Stops a peer, evicts it from the cluster, and restarts it later. Meanwhile the other peers
   * garbage-collect tombstones, so the restarted peer never receives the corresponding deletes.
   */
  #evict(): Promise<boolean> {
    return this.#withPeer(async (slot) => {
      const { peer } = slot;
      // Pick a peer with a higher slot number than the target. Such a peer dials the target, so it knows the
      // target's address, which is needed to add the target back to the cluster.
      const witness = this.#testbed.awake.find(({ number }) => number > slot.number);
      if (!witness) return false;
      await drainPeer(this.#testbed, slot);
      await this.#end(slot, 'SIGTERM');
      await witness.peer.value('removePeer', peer.id, { evict: true });
      await sleep(this.#duration());
      await witness.peer.value('addPeer', this.#testbed.network.getConfig(witness.number).peers[slot.number]);
      await this.#testbed.start(slot);
      return true;
    });
  }
}

function sendSignal({ peer }: PeerSlot, signal: 'SIGSTOP' | 'SIGCONT'): void {
  if (peer.pid === undefined) throw new Error(`${peer.name} is not running`);
  process.kill(peer.pid, signal);
}
