import { PARTITION_MODES } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type { TransactionStep } from '../../../src/model/transactions/transaction-types.ts';
import { ELECTION_MS, type TransactionCluster } from './cluster.ts';

export const STEP_KINDS = ['commit', 'prepare', 'decide', 'finish', 'forget', 'resolve', 'inquire'] as const;
/** The sender of a step is the coordinator, or a leader that runs recovery. */
export const FAULT_KINDS = [
  'sender crash',
  'leader crash',
  'leader pause',
  'partition',
  'delay',
  'loss',
] as const;
export const MOMENTS = ['before', 'during', 'after'] as const;

const FIRST_STEPS = [
  'commit',
  'prepare',
  'prepare',
  'prepare',
  'decide',
  'decide',
  'finish',
  'forget',
] as const;
/** Recovery sends its steps only after an earlier fault. */
const SECOND_STEPS = ['decide', 'finish', 'forget', 'resolve', 'resolve', 'inquire', 'inquire'] as const;

export interface StepFault {
  readonly step: (typeof STEP_KINDS)[number];
  readonly kind: (typeof FAULT_KINDS)[number];
  /** Before the step is sent, while the bucket replicates it, or before the sender receives the reply. */
  readonly moment: (typeof MOMENTS)[number];
}

/** The faults of one seed. Each fault waits for a certain step of the protocol. */
export class TransactionFaults {
  readonly #cluster: TransactionCluster;
  readonly #random: Random;
  readonly #planned: StepFault[];
  #isolated: SimPeer | undefined;
  /** A peer that stays down until the seed has passed. Every bucket has a majority without it. */
  #dead: SimPeer | undefined;

  constructor(cluster: TransactionCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    this.#planned = [FIRST_STEPS, SECOND_STEPS].map((steps) => ({
      step: random.pick(steps) ?? 'prepare',
      kind: random.pick(FAULT_KINDS) ?? 'loss',
      moment: random.pick(MOMENTS) ?? 'before',
    }));
  }

  /** Returns the fault of this step. The router applies `delay` and `loss`, and `inject` the rest. */
  take({ command }: TransactionStep): StepFault | undefined {
    const index = this.#planned.findIndex(({ step }) => step === command.do);
    if (index < 0 || this.#random.float() < 0.2) return undefined;
    const [fault] = this.#planned.splice(index, 1) as [StepFault];
    this.#cluster.count(`${fault.kind} ${fault.moment} ${fault.step}`);
    return fault;
  }

  inject({ kind }: StepFault, sender: SimPeer, bucket: BucketName): void {
    const leader = this.#cluster.findLeader(bucket) ?? sender;
    this.#cluster.trace?.(`fault: ${kind}, sender ${sender.url}, leader ${leader.url}`);
    if (kind === 'sender crash') this.#crash(sender);
    if (kind === 'leader crash') this.#crash(leader);
    if (kind === 'leader pause') leader.stop(this.#random.integer(1.5 * ELECTION_MS, 2.5 * ELECTION_MS));
    if (kind === 'partition') this.#isolate(this.#random.float() < 0.6 ? leader : sender);
  }

  canReach(from: SimPeer, to: SimPeer): boolean {
    if (from === to) return true;
    return from !== this.#isolated && to !== this.#isolated;
  }

  restartDeadPeer(): void {
    this.#dead?.start();
  }

  #crash(peer: SimPeer): void {
    const cluster = this.#cluster;
    if (!peer.running) return;
    cluster.crash(peer, this.#random.pick([0, 0, 0.5, 1]) ?? 0);
    const isDispensable = cluster.buckets
      .map((bucket) => cluster.listVoters(bucket))
      .every((voters) => voters.length >= 3 || !voters.includes(peer));
    if (isDispensable && !this.#dead && this.#random.float() < 0.5) {
      this.#dead = peer;
      cluster.count('crashes without a restart');
    } else {
      cluster.after(this.#random.integer(1, ELECTION_MS), () => peer.start());
    }
  }

  #isolate(peer: SimPeer): void {
    const { network, peers } = this.#cluster.world;
    if (this.#isolated) return;
    this.#isolated = peer;
    // A dial into a silent partition takes 30 election timeouts to fail, so most partitions close the links.
    const mode = this.#random.float() < 0.3 ? this.#random.pick(PARTITION_MODES) : 'drop';
    for (const other of peers) {
      if (other !== peer) network.partition(peer, other, mode);
    }
    this.#cluster.after(this.#random.integer(ELECTION_MS / 2, 3 * ELECTION_MS), () => {
      this.#isolated = undefined;
      network.heal();
    });
  }
}
