import { invalidArgument, RumeurError } from '../../../model/base/errors.ts';
import type { PeerId } from '../../../model/base/ids.ts';
import type { CommandResult } from '../../../model/consensus/leader-command-types.ts';
import type { Voter } from '../../../protocol/bootstrap-config.ts';
import { readClusterTime } from '../../core/clock-offset.ts';
import type { Turn } from '../../core/turn.ts';
import type { GroupContext } from '../group-context.ts';
import type { Leader } from '../leader.ts';
import { LockTable, type LockUsage } from './lock-table.ts';
import { isMajority } from '../raft-log.ts';
import { Participant } from '../transactions/participant.ts';
import { isUpToDate, maintainVoters } from '../voter-maintenance.ts';
import type { PendingProposal } from './proposal-queue.ts';
import { executeTransaction } from './execute-transaction.ts';

/**
 * Executes commands on the leader, once the leader has committed a write in its own term. Each command is
 * evaluated immediately against the pending state, which includes uncommitted writes. The response is sent
 * after a quorum has confirmed that state.
 */
export class ProposalHandler {
  readonly participant: Participant;
  readonly #context: GroupContext;
  readonly #leader: Leader;
  readonly #locks: LockTable;
  /** Limits the checks for automatic voter changes, because a busy leader starts thousands of rounds. */
  #maintainAt = 0;

  /** The store must contain all committed writes. */
  constructor(context: GroupContext, leader: Leader, turn: Turn) {
    this.#context = context;
    this.#leader = leader;
    this.#locks = new LockTable(context, leader, turn);
    this.participant = new Participant(context, leader.pending, turn);
  }

  get lockUsage(): LockUsage {
    return this.#locks;
  }

  get dueAt(): number {
    if (this.#leader.isResigning) return Infinity;
    // The expiry of a lease is a write, so it must wait for capacity.
    const locksDueAt = this.#leader.hasCapacity ? this.#locks.dueAt : Infinity;
    return Math.min(locksDueAt, this.participant.records.dueAt);
  }

  /** Executes queued proposals while the leader has capacity, and replicates the resulting writes. */
  drain(turn: Turn, next: () => PendingProposal | undefined): void {
    const leader = this.#leader;
    // The leader would step down before it learns the outcome of a write that follows its own removal.
    if (leader.isResigning) {
      leader.replicate(turn);
      return;
    }
    const leaderOnlyAcks: ((turn: Turn) => void)[] = [];
    this.#locks.wake(turn);
    this.participant.records.wake(turn);
    if (turn.now >= Math.max(leader.dueAt, this.#maintainAt)) {
      this.#maintainAt = turn.now + this.#context.options.heartbeatMs / 2;
      maintainVoters(this.#context, leader, turn);
    }
    // Leave proposals queued while no majority is connected. A queued proposal can still fail cleanly,
    // whereas a started proposal would time out with an unknown outcome.
    const canCommit = isMajority(leader.voterSets, this.#context.peers.isConnected);
    // A `voters` command in this loop may remove the leader, so `isResigning` is tested again.
    while (canCommit && leader.hasCapacity && !this.#leader.isResigning) {
      const proposal = this.participant.records.takeResumed() ?? next();
      if (!proposal) break;
      const { command } = proposal;
      const { lastIndex } = leader.pending;
      const outcome = this.#tryExecute(turn, proposal);
      if (!outcome) continue;
      const respond = (later: Turn): void => proposal.respond(later, outcome);
      // A rejected command may also write to the log, in order to store its idempotency record. Such a
      // command never gets a leader-only ack, because the rejection is not final until that record is
      // committed.
      const hasWritten = leader.pending.lastIndex > lastIndex && !(outcome instanceof RumeurError);
      if (command.do === 'write' && command.leaderOnlyAck && hasWritten) leaderOnlyAcks.push(respond);
      const isLazy = command.do === 'forget';
      // A rejection waits too, because the write that caused it may still be lost (rule "confirmed rejection").
      // The commit also answers a leader-only ack, because it can precede the local flush.
      leader.whenConfirmed(respond, isLazy);
    }
    // A leader-only ack waits for the local flush, so its write must be in the log first.
    const isUrgent = leaderOnlyAcks.length > 0;
    leader.replicate(turn, isUrgent);
    for (const respond of leaderOnlyAcks) this.#context.log.whenDurable(turn, respond);
  }

  #tryExecute(turn: Turn, proposal: PendingProposal): CommandResult | RumeurError | undefined {
    try {
      return this.#execute(turn, proposal);
    } catch (error) {
      if (!(error instanceof RumeurError)) throw error;
      const { command } = proposal;
      if (error.code === 'KEY_LOCKED' && 'ops' in command) {
        this.participant.writers.onRefused(turn, command.ops);
      }
      return error;
    }
  }

  /** Returns the result. Returns `undefined` for a lock request, and for a command that must wait. */
  #execute(turn: Turn, proposal: PendingProposal): CommandResult | undefined {
    const { command } = proposal;
    switch (command.do) {
      case 'read': {
        const mustWait = this.participant.records.defer(proposal, command.keys);
        return mustWait ? undefined : {};
      }
      case 'commit':
      case 'prepare':
      case 'decide':
      case 'finish':
      case 'forget':
      case 'pause':
      case 'resolve':
      case 'seal':
      case 'inquire':
        return this.participant.execute(turn, command, proposal);
      case 'write': {
        const { core } = this.#context;
        const readClock = (): number => readClusterTime(core, turn);
        const rows = executeTransaction(turn, this.#leader.pending, core.idempotency, command.ops, readClock);
        return { rows };
      }
      case 'lock':
        this.#locks.acquire(turn, command, proposal);
        return undefined;
      case 'renew':
        return this.#locks.renew(turn, command.name, command.id);
      case 'unlock':
        return this.#locks.release(turn, command.name, command.id);
      case 'cancelWait':
        this.#locks.cancelWait(turn, command.name, command.requestId);
        return {};
      case 'forceUnlock':
        return { locks: this.#locks.forceRelease(turn, command.name) };
      case 'locks':
        return { locks: this.#locks.list() };
      case 'voters':
        this.#leader.changeVoters(turn, this.#resolveVoters(command.peers));
        return {};
    }
  }

  /**
   * @throws RumeurError `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `CATCHING_UP`
   */
  #resolveVoters(peers: readonly PeerId[]): Voter[] {
    const [current = [], next] = this.#leader.voterSets;
    if (peers.length === 0 || new Set(peers).size < peers.length) {
      throw invalidArgument('the list of voters must not be empty or contain duplicates');
    }
    if (next) {
      throw new RumeurError('CATCHING_UP', 'another voter change is in progress', {
        hint: 'try again when that change is committed',
      });
    }
    const voters = peers.map((peer) => {
      if (this.#context.peers.isTemporary(peer)) {
        throw invalidArgument(`peer ${peer} is temporary, so it cannot be a voter`);
      }
      const voter = this.#context.peers.toVoter(peer) ?? current.find((existing) => existing.peer === peer);
      if (voter) return voter;
      const { isPartialView, members } = this.#context.core;
      const isDialling = isPartialView && members.get(peer) !== undefined && !members.isDown(peer);
      throw new RumeurError(
        'PEER_UNREACHABLE',
        `the leader is not connected to ${peer}, or that peer does not replicate this bucket`,
        {
          hint: 'start that peer with the bucket in its config, then call addPeer on the leader with its address',
          ...(isDialling && { details: { isDialling } }),
        },
      );
    });
    // Otherwise the change, and every write after it, would wait until the new voters have caught up.
    if (isMajority([voters], (voter) => isUpToDate(this.#context, voter))) return voters;
    throw new RumeurError('CATCHING_UP', 'a majority of the new voters must be connected and up to date', {
      hint: 'try again when they are in sync',
    });
  }
}
