import { Buffer } from 'node:buffer';
import { RumeurError } from '../../../model/base/errors.ts';
import type { LeaderCommand, CommandResult } from '../../../model/consensus/leader-command-types.ts';
import { findExcessOfCommand } from '../../../protocol/protocol-18-limits.ts';
import { findUpgradeError } from '../../core/outdated-peers.ts';
import type { Turn } from '../../core/turn.ts';
import { CALL_PROTECTION_MS, canPush, isClosedAsUnused, type Link } from '../../../protocol/link-state.ts';
import type { Forward, ForwardResult } from '../../../protocol/messages.ts';
import {
  MAX_PENDING_REQUESTS,
  MAX_PENDING_BYTES,
  MAX_TRANSACTION_BYTES,
  roundDeadline,
  createTooLargeError,
  weighWrite,
} from '../limits.ts';
import type { GroupContext } from '../group-context.ts';
import type { ReadBarrier } from '../read-barrier.ts';

/** The code with which a peer that is no longer a voter declines a forwarded command. No client sees it. */
const DECLINED = 'BUCKET_UNAVAILABLE';

/** An upper bound for the response that lists the locks. */
const LOCK_LIST_BYTES = 4 * 2 ** 20;

/** A command whose caller is waiting for the result. */
export interface PendingProposal {
  readonly command: LeaderCommand;
  /** Whether the caller is still waiting for the result. */
  readonly isPending: () => boolean;
  /** Sends the result. Calls after the first are ignored. */
  readonly respond: (turn: Turn, outcome: CommandResult | RumeurError) => void;
}

interface QueuedProposal extends PendingProposal {
  readonly queuedAt: number;
  readonly deadline: number;
  /** The request id, if the caller is on this peer. Only such local requests are forwarded to the leader. */
  readonly request: number | undefined;
  readonly from: Link | undefined;
  /** Whether a former leader has declined the command. It stays in flight until it can be queued again. */
  isDeclined: boolean;
}

/** Queues the commands that the leader must execute. A command stays until it is answered or times out. */
export class ProposalQueue {
  /** The earliest time at which a request may time out. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  readonly #readBarrier: ReadBarrier;
  readonly #createNotLeaderError: () => RumeurError;
  #queued = new Set<QueuedProposal>();
  readonly #inFlight = new Set<QueuedProposal>();
  /** Forwarded proposals by request id. All were sent over `#leaderLink`. */
  readonly #forwarded = new Map<number, QueuedProposal>();
  /** The forwarded proposals that a voter has answered with `NOT_LEADER`. That voter may lead again. */
  readonly #refused = new Set<QueuedProposal>();
  #leaderLink: Link | undefined;
  #bytes = 0;

  constructor(context: GroupContext, readBarrier: ReadBarrier, createNotLeaderError: () => RumeurError) {
    this.#context = context;
    this.#readBarrier = readBarrier;
    this.#createNotLeaderError = createNotLeaderError;
  }

  /** The number and total size of the unanswered requests. */
  get usage(): { readonly count: number; readonly bytes: number } {
    return { count: this.#queued.size + this.#inFlight.size, bytes: this.#bytes };
  }

  get isEmpty(): boolean {
    return this.#queued.size + this.#inFlight.size === 0;
  }

  /** Queues a command from a local caller. */
  submit(turn: Turn, request: number, command: LeaderCommand, withinMs: number): void {
    const upgradeError = findUpgradeError(this.#context.core, findExcessOfCommand(command));
    if (upgradeError) {
      turn.reply(request, upgradeError);
      return;
    }
    this.#enqueue(turn, { command, request, withinMs }, (later, outcome) => {
      if (outcome instanceof RumeurError) later.reply(request, outcome);
      else later.reply(request, { kind: 'commandResult', result: outcome });
    });
  }

  /** Queues a command that a neighbour has forwarded. */
  submitForwarded(turn: Turn, from: Link, { bucket, request, command, withinMs }: Forward): void {
    from.calledAt = turn.now;
    this.#enqueue(turn, { command, from, withinMs }, (later, outcome) => {
      const response = outcome instanceof RumeurError ? { error: outcome.toBody() } : outcome;
      later.send(from, {
        type: 'forwardResult',
        bucket,
        request,
        upTo: this.#context.log.commitIndex,
        response,
      });
    });
  }

  #enqueue(
    turn: Turn,
    proposal: { command: LeaderCommand; withinMs: number; request?: number; from?: Link },
    sendOutcome: PendingProposal['respond'],
  ): void {
    const { command, request, from, withinMs } = proposal;
    const bytes = measureCommand(command);
    if (bytes > MAX_TRANSACTION_BYTES) {
      sendOutcome(turn, createTooLargeError('transaction', bytes, MAX_TRANSACTION_BYTES));
      return;
    }
    if (!this.#hasRoom(command, bytes, from)) {
      sendOutcome(turn, createOverloadedError());
      return;
    }
    const pending: QueuedProposal = {
      command,
      from,
      request,
      queuedAt: turn.now,
      deadline: turn.now + withinMs,
      isDeclined: false,
      isPending: () => this.#inFlight.has(pending),
      respond: (later, outcome) => {
        const wasUnanswered = this.#inFlight.delete(pending) || this.#queued.delete(pending);
        if (!wasUnanswered) return;
        if (request !== undefined) this.#forwarded.delete(request);
        this.#refused.delete(pending);
        this.#bytes -= bytes;
        sendOutcome(later, outcome);
      },
    };
    this.#bytes += bytes;
    this.#queued.add(pending);
    this.dueAt = Math.min(this.dueAt, roundDeadline(pending.deadline));
  }

  #hasRoom(command: LeaderCommand, bytes: number, from: Link | undefined): boolean {
    if (this.#queued.size + this.#inFlight.size >= getQueueLimit(command)) return false;
    if (this.#bytes + bytes > MAX_PENDING_BYTES) return false;
    // A list of locks can be large, so a congested link gets none.
    if (from && command.do === 'locks') return canPush(from);
    return true;
  }

  /** Dequeues the oldest proposal, for execution when this peer is the leader. */
  readonly next = (): PendingProposal | undefined => {
    const [pending] = this.#queued;
    if (pending) this.#markInFlight(pending);
    return pending;
  };

  #markInFlight(pending: QueuedProposal): void {
    this.#queued.delete(pending);
    this.#inFlight.add(pending);
  }

  /**
   * Called when this peer is not the leader. Rejects the proposals that must not be forwarded. Forwards the
   * remaining proposals as soon as there is a link to the leader.
   * @param isFormerLeader Whether that leader has stepped down or is removed. Its last responses may still arrive.
   */
  forward(turn: Turn, leaderLink: Link | undefined, isFormerLeader: boolean): void {
    const { log, peers } = this.#context;
    const areAllRefused = this.#refused.size > 0 && this.#refused.size === this.#forwarded.size;
    if (leaderLink !== this.#leaderLink || areAllRefused) this.failInFlight(turn);
    this.#leaderLink = leaderLink;
    for (const pending of this.#queued) {
      const { command, request, deadline } = pending;
      // The command comes from a neighbour. It is never forwarded a second time, so it cannot loop.
      if (request === undefined) {
        const isVoter = log.voters.some(peers.isSelf);
        const error = isVoter ? this.#createNotLeaderError() : createDeclinedError();
        pending.respond(turn, error);
        continue;
      }
      if (!this.#mayForward(command)) {
        pending.respond(turn, this.#createNotLeaderError());
        continue;
      }
      // The command stays queued until there is a leader that can execute it.
      if (!leaderLink || isFormerLeader) continue;
      this.#markInFlight(pending);
      this.#forwarded.set(request, pending);
      const withinMs = Math.max(0, Math.ceil(deadline - turn.now));
      leaderLink.calledAt = turn.now;
      turn.send(leaderLink, { type: 'forward', bucket: log.bucket.name, request, withinMs, command });
    }
  }

  #mayForward(command: LeaderCommand): boolean {
    if (command.do !== 'write') return true;
    return command.forward ?? this.#context.options.forward;
  }

  /**
   * Passes the leader's response to the caller. Later reads on this peer wait until the store has reached the
   * commit index in that response.
   */
  onForwardResult(turn: Turn, link: Link, { request, upTo, response }: ForwardResult): void {
    if (link !== this.#leaderLink) return;
    const pending = this.#forwarded.get(request);
    if (!pending) return;
    this.#readBarrier.raiseReadIndex(upTo);
    const { error, ...result } = response;
    if (error?.code === 'NOT_LEADER') this.#refused.add(pending);
    if (error?.code === 'NOT_LEADER' || error?.code === DECLINED) {
      this.#decline(turn, pending);
      return;
    }
    const refused = this.#listRefusedBefore(pending);
    // After an unknown outcome, the voter does not lead, so the reads go to the next leader.
    this.#failAsNotLeader(turn, error?.code === 'OUTCOME_UNKNOWN' ? refused.filter(mayHaveChanged) : refused);
    pending.respond(turn, error ? new RumeurError(error.code, error.message, error) : result);
  }

  /**
   * The voter that has refused some commands may lead again, and execute a later one. The refused commands must
   * not take effect after it ("Call order" in docs/internals/invariants.md).
   */
  #listRefusedBefore(later: QueuedProposal | undefined): QueuedProposal[] {
    if (!later || this.#refused.size === 0) return [];
    const refused: QueuedProposal[] = [];
    for (const earlier of this.#forwarded.values()) {
      if (earlier === later) break;
      if (this.#refused.has(earlier)) refused.push(earlier);
    }
    return refused;
  }

  #failAsNotLeader(turn: Turn, proposals: readonly QueuedProposal[]): void {
    for (const pending of proposals) pending.respond(turn, this.#createNotLeaderError());
  }

  /** Leaves the in-flight reads to the next leader. */
  declineReads(): void {
    for (const pending of this.#inFlight) pending.isDeclined ||= isRead(pending);
  }

  /** Leaves the in-flight proposals to the next leader. The caller must know that none has had an effect. */
  declineInFlight(turn: Turn): void {
    for (const pending of this.#inFlight) this.#decline(turn, pending);
  }

  #decline(turn: Turn, pending: QueuedProposal): void {
    // The caller repeats a lock request, with the waiting time that remains.
    if (pending.command.do === 'lock') pending.respond(turn, this.#createNotLeaderError());
    else pending.isDeclined = true;
  }

  /**
   * Fails the in-flight proposals. Called when this peer loses its leader or its link to the leader, because
   * no reply can arrive after that. A forwarded read and a declined command have changed nothing, so they
   * return to the front of the queue instead.
   */
  failInFlight(turn: Turn): void {
    if (this.#leaderLink && isClosedAsUnused(this.#leaderLink)) this.#declineRecent(turn);
    this.#leaderLink = undefined;
    const unanswered = [...this.#forwarded.values()].filter(({ isDeclined }) => !isDeclined);
    const lastInDoubt = unanswered.findLast(mayHaveChanged);
    this.#failAsNotLeader(turn, this.#listRefusedBefore(lastInDoubt).filter(mayHaveChanged));
    this.#refused.clear();
    const repeated: QueuedProposal[] = [];
    for (const pending of this.#inFlight) {
      const wasForwarded = pending.request !== undefined && this.#forwarded.delete(pending.request);
      const isForwardedRead = wasForwarded && isRead(pending);
      if (pending.isDeclined || isForwardedRead) {
        pending.isDeclined = false;
        this.#inFlight.delete(pending);
        repeated.push(pending);
        continue;
      }
      const failure = mayHaveChanged(pending)
        ? createOutcomeUnknownError('the leader stepped down or the connection to it was lost')
        : this.#createNotLeaderError();
      pending.respond(turn, failure);
    }
    if (repeated.length > 0) this.#queued = new Set([...repeated, ...this.#queued]);
  }

  /** The leader would have kept the link open if it had received one of these commands. */
  #declineRecent(turn: Turn): void {
    for (const pending of this.#forwarded.values()) {
      if (turn.now - pending.queuedAt < CALL_PROTECTION_MS) this.#decline(turn, pending);
    }
  }

  /** Fails all proposals. Other voters may still commit those that are in flight. */
  failAll(turn: Turn, error: RumeurError): void {
    for (const pending of this.#inFlight) {
      const failure = mayHaveChanged(pending) ? createOutcomeUnknownError(error.message) : error;
      pending.respond(turn, failure);
    }
    for (const pending of this.#queued) pending.respond(turn, error);
  }

  /** Fails the reads, which may otherwise wait for a transaction whose next step is queued behind them. */
  failReads(turn: Turn, error: RumeurError): void {
    for (const pending of [...this.#inFlight, ...this.#queued]) {
      if (pending.command.do === 'read') pending.respond(turn, error);
    }
  }

  /** Fails the proposals from a link that no longer carries the bucket. The link may still deliver replies. */
  dropLink(turn: Turn, link: Link): void {
    for (const pending of [...this.#queued, ...this.#inFlight]) {
      if (pending.from !== link) continue;
      const mayCommit = this.#inFlight.has(pending) && mayHaveChanged(pending);
      const failure = mayCommit
        ? createOutcomeUnknownError('the bucket was deleted or moved')
        : this.#createNotLeaderError();
      pending.respond(turn, failure);
    }
  }

  /** Fails the proposals whose deadline has passed. */
  wake(turn: Turn, isLeader: boolean): void {
    if (turn.now < this.dueAt) return;
    this.dueAt = Infinity;
    for (const pending of [...this.#queued, ...this.#inFlight]) {
      if (pending.deadline > turn.now) {
        this.dueAt = Math.min(this.dueAt, roundDeadline(pending.deadline));
      } else if (this.#queued.has(pending) || pending.isDeclined) {
        const failure = isLeader ? createQueueTimeoutError() : this.#createNotLeaderError();
        pending.respond(turn, failure);
      } else {
        const failure = mayHaveChanged(pending)
          ? createOutcomeUnknownError('a majority of the voters did not respond in time')
          : createTimeoutError();
        pending.respond(turn, failure);
      }
    }
  }
}

/** Estimates the memory that a queued command or its response needs, in bytes. */
function measureCommand(command: LeaderCommand): number {
  if (command.do === 'read' && command.keys) return command.keys.reduce((sum, key) => sum + key.length, 0);
  if (command.do === 'locks') return LOCK_LIST_BYTES;
  if (!('ops' in command)) return 0;
  let bytes = 'checks' in command ? Buffer.byteLength(JSON.stringify(command.checks)) : 0;
  for (const op of command.ops) {
    const { value = null, ...options } = op as { readonly value?: string | null };
    // The key is counted as part of `options`.
    bytes += weighWrite({ key: '', value }) + Buffer.byteLength(JSON.stringify(options));
  }
  return bytes;
}

/** Returns the queue length at which this kind of command is rejected. */
function getQueueLimit(command: LeaderCommand): number {
  // Lock requests leave room for writes.
  if (command.do === 'lock') return MAX_PENDING_REQUESTS / 2;
  // A full queue must not cost a holder its lock, or keep keys locked.
  if (PRIORITY_REQUESTS.includes(command.do)) return 2 * MAX_PENDING_REQUESTS;
  return MAX_PENDING_REQUESTS;
}

const PRIORITY_REQUESTS: readonly LeaderCommand['do'][] = [
  'renew',
  'unlock',
  'cancelWait',
  'forceUnlock',
  'decide',
  'finish',
  'resolve',
];

const isRead = ({ command }: QueuedProposal): boolean =>
  command.do === 'read' || command.do === 'locks' || command.do === 'inquire';

const mayHaveChanged = (pending: QueuedProposal): boolean =>
  !isRead(pending) && pending.command.do !== 'renew';

const createOutcomeUnknownError = (reason: string): RumeurError =>
  new RumeurError('OUTCOME_UNKNOWN', `the outcome of the request is unknown: ${reason}`, {
    hint: 'the next leader may still commit it: retry with the same `idempotencyKey`, or with a precondition',
  });

const createDeclinedError = (): RumeurError => new RumeurError(DECLINED, 'this peer is no longer a voter');

const createOverloadedError = (): RumeurError =>
  new RumeurError(
    'OVERLOADED',
    'too many requests are waiting for a majority of the voters; nothing was written',
    {
      hint: 'wait for pending requests to finish, then try again',
    },
  );

const createQueueTimeoutError = (): RumeurError =>
  new RumeurError('OVERLOADED', 'the leader could not start this request in time; nothing was written', {
    hint: 'try again. The leader has just been elected, is busy, or waits for the voters that `rumeur <config> voters` shows',
  });

const createTimeoutError = (): RumeurError =>
  new RumeurError('TIMEOUT', 'a majority of the voters did not respond in time', {
    hint: 'try again; `rumeur <config> voters` shows which voters are missing. A read also waits for prepared transactions, which `status` lists',
  });
