import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { recover } from '../../../src/model/transactions/recovery.ts';
import type {
  PendingTransaction,
  StepMachine,
  StepReply,
  TransactionOutcome,
  TransactionStep,
} from '../../../src/model/transactions/transaction-types.ts';
import { createUnknownError, ELECTION_MS, type TransactionCluster, WITHIN_MS } from './cluster.ts';
import type { StepFault, TransactionFaults } from './faults.ts';
import type { ClientRequest } from './history.ts';

/** More ids than the fence of a decider holds. */
const FENCE_OVERFLOW = 65;

/**
 * Takes the place of the service: it drives the coordinator and recovery, and carries their steps to a voter
 * of each bucket. It may lose, delay and reorder steps and replies, but it never repeats a step.
 */
export class StepRouter {
  readonly #cluster: TransactionCluster;
  readonly #faults: TransactionFaults;
  readonly #random: Random;
  readonly #recovering = new Set<string>();

  constructor(cluster: TransactionCluster, faults: TransactionFaults, random: Random) {
    this.#cluster = cluster;
    this.#faults = faults;
    this.#random = random;
    cluster.onOverdue = (leader, pending) => this.#recover(leader, pending);
  }

  #recover(leader: SimPeer, pending: PendingTransaction): void {
    const pass = `${leader.url} ${pending.bucket} ${pending.id}`;
    if (this.#recovering.has(pass) || !leader.running) return;
    this.#recovering.add(pass);
    this.#cluster.count('recovery passes');
    this.drive(leader, recover(pending), () => this.#recovering.delete(pass));
  }

  /**
   * Runs a state machine until it ends or its peer crashes.
   * @param then called once: with the outcome, or with `OUTCOME_UNKNOWN` if the machine ends without one
   */
  drive(
    peer: SimPeer,
    machine: StepMachine,
    then: (outcome: TransactionOutcome | RumeurError) => void,
    late?: ClientRequest['late'],
  ): void {
    const { incarnation } = peer;
    let callback: typeof then | undefined = then;
    const advance = (replies: readonly StepReply[]): void => {
      if (peer.running && !peer.isAwake) {
        this.#cluster.after(10, () => advance(replies));
        return;
      }
      const isSameProcess = peer.running && peer.incarnation === incarnation;
      const next = isSameProcess ? machine.next(replies) : undefined;
      if (!next || next.done) {
        callback?.(createUnknownError());
        return;
      }
      const { steps, outcome } = next.value;
      const received: StepReply[] = [];
      let missing = steps.length;
      for (const [i, step] of steps.entries()) {
        const isLate = step.command.do === 'prepare' && step.bucket === late?.bucket;
        const extraMs = isLate ? late.ms : 0;
        this.#send(peer, step, extraMs, (reply) => {
          received[i] = reply;
          missing--;
          if (missing === 0) advance(received);
        });
      }
      if (outcome && peer.incarnation === incarnation) {
        callback?.(outcome);
        callback = undefined;
      }
      if (steps.length === 0) advance([]);
    };
    advance([]);
  }

  #send(sender: SimPeer, step: TransactionStep, extraMs: number, then: (reply: StepReply) => void): void {
    const cluster = this.#cluster;
    const random = this.#random;
    const fault = this.#faults.take(step);
    const injectAt = (moment: StepFault['moment']): void => {
      if (fault?.moment === moment) this.#faults.inject(fault, sender, step.bucket);
    };
    injectAt('before');
    const isLost = fault?.kind === 'loss';
    const isRequestLost = isLost && fault.moment === 'before';
    if (!sender.running || isRequestLost) {
      cluster.after(1, () => then(createUnknownError()));
      return;
    }
    const lateMs = fault?.kind === 'delay' ? random.integer(ELECTION_MS / 2, 3.5 * ELECTION_MS) : 0;
    const delaysReply = fault?.moment === 'after';
    const requestMs = delaysReply ? extraMs : Math.max(extraMs, lateMs);
    const replyMs = delaysReply ? lateMs : 0;
    if (requestMs > 2.5 * ELECTION_MS) this.#overflowFence(step, requestMs - 25);
    // The sender times out while its step is still on the way.
    const isLostOrLate = isLost || lateMs > 0;
    const givesUp = isLostOrLate && fault?.moment === 'during';
    if (givesUp) cluster.after(1, () => then(createUnknownError()));
    const reply = givesUp ? () => undefined : then;
    cluster.after(requestMs + this.#drawDelay(), () => {
      const voters = cluster.listVoters(step.bucket);
      const leader = random.float() < 0.85 ? cluster.findLeader(step.bucket) : undefined;
      const target = (leader ?? random.pick(voters)) as SimPeer;
      if (!this.#faults.canReach(sender, target)) {
        reply(new RumeurError('NOT_LEADER', 'unreachable'));
        return;
      }
      if (fault) cluster.after(random.float() * 10, () => injectAt('during'));
      cluster.propose(target, step.bucket, step.command, (result) => {
        injectAt('after');
        if (!isLost && this.#faults.canReach(target, sender)) {
          cluster.after(replyMs + this.#drawDelay(), () => reply(result));
          return;
        }
        // The sender notices a lost reply when its link closes, or only when it times out.
        const timesOut = step.command.do === 'decide' || random.float() < 0.3;
        const noticeMs = timesOut ? WITHIN_MS : replyMs;
        cluster.after(noticeMs + this.#drawDelay(), () => reply(createUnknownError()));
      });
    });
  }

  #drawDelay(): number {
    const fraction = this.#random.float();
    const maxDelayMs = this.#random.float() < 0.05 ? 60 : 3;
    return fraction * maxDelayMs;
  }

  /** Aborts many transactions just before a late prepare arrives, so the decider forgets its id. */
  #overflowFence({ bucket, command }: TransactionStep, delayMs: number): void {
    const cluster = this.#cluster;
    if (command.do !== 'prepare' || command.header.buckets[0] !== bucket) return;
    if (this.#random.float() < 0.5) return;
    cluster.after(delayMs, () => {
      const leader = cluster.findLeader(bucket);
      if (!leader) return;
      cluster.count('fence overflows');
      for (let i = 0; i < FENCE_OVERFLOW; i++) {
        const other = { id: this.#random.id(), startedAt: command.header.startedAt + 1 };
        cluster.propose(leader, bucket, { do: 'resolve', ...other }, () => undefined);
      }
    });
  }
}
