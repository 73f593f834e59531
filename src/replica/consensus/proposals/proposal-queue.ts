import { RumeurError } from '../../../model/base/errors.js';
import type { LeaderCommand, CommandResult } from '../../../model/consensus/proposal.js';
import type { Turn } from '../../core/turn-context.js';
import { canPush, type Link } from '../../../protocol/link.js';
import type { Forward, ForwardResult } from '../../../protocol/messages.js';
import {
  MAX_PENDING_REQUESTS,
  MAX_PENDING_BYTES,
  MAX_TRANSACTION_BYTES,
  roundDeadline,
  createTooLargeError,
  weighWrite,
} from '../limits.js';
import type { GroupContext } from '../group-context.js';
import type { ReadBarrier } from '../read-barrier.js';

/** A command whose caller waits for the result. */
export interface PendingProposal {
  readonly command: LeaderCommand;
  /** Whether the caller still waits. */
  readonly isPending: () => boolean;
  /** Only the first answer counts. */
  readonly respond: (turn: Turn, outcome: CommandResult | RumeurError) => void;
}

interface QueuedProposal extends PendingProposal {
  readonly deadline: number;
  /** The number of the request, where it was made at this peer: only those are forwarded. */
  readonly request: number | undefined;
  readonly from: Link | undefined;
}

/** Holds the requests for the leader that this peer has received, until they are answered or time out. */
export class ProposalQueue {
  /** When somebody's time may be over. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  readonly #readBarrier: ReadBarrier;
  readonly #createNotLeaderError: () => RumeurError;
  readonly #queued = new Set<QueuedProposal>();
  readonly #inFlight = new Set<QueuedProposal>();
  /** By request; all of them over one link. */
  readonly #forwarded = new Map<number, QueuedProposal>();
  #leaderLink: Link | undefined;
  #bytes = 0;

  constructor(context: GroupContext, readBarrier: ReadBarrier, createNotLeaderError: () => RumeurError) {
    this.#context = context;
    this.#readBarrier = readBarrier;
    this.#createNotLeaderError = createNotLeaderError;
  }

  /** The number of open requests, and their bytes. */
  get usage(): { readonly count: number; readonly bytes: number } {
    return { count: this.#queued.size + this.#inFlight.size, bytes: this.#bytes };
  }

  get isEmpty(): boolean {
    return this.#queued.size + this.#inFlight.size === 0;
  }

  /** A caller at this peer. */
  submit(turn: Turn, request: number, command: LeaderCommand, withinMs: number): void {
    this.#enqueue(turn, { command, request, withinMs }, (later, outcome) =>
      later.reply(
        request,
        outcome instanceof RumeurError ? outcome : { kind: 'commandResult', result: outcome },
      ),
    );
  }

  /** A caller at a neighbour. */
  submitForwarded(turn: Turn, from: Link, { bucket, request, command, withinMs }: Forward): void {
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
    respond: PendingProposal['respond'],
  ): void {
    const { command, request, from, withinMs } = proposal;
    const bytes = measureCommand(command);
    if (bytes > MAX_TRANSACTION_BYTES)
      return respond(turn, createTooLargeError('transaction', bytes, MAX_TRANSACTION_BYTES));
    if (
      this.#queued.size + this.#inFlight.size >= getQueueLimit(command) ||
      this.#bytes + bytes > MAX_PENDING_BYTES
    )
      return respond(turn, createOverloadedError());
    if (from && command.do === 'locks' && !canPush(from)) return respond(turn, createOverloadedError());
    const pending: QueuedProposal = {
      command,
      from,
      request,
      deadline: turn.now + withinMs,
      isPending: () => this.#inFlight.has(pending),
      respond: (later, outcome) => {
        if (!this.#inFlight.delete(pending) && !this.#queued.delete(pending)) return;
        if (request !== undefined) this.#forwarded.delete(request);
        this.#bytes -= bytes;
        respond(later, outcome);
      },
    };
    this.#bytes += bytes;
    this.#queued.add(pending);
    this.dueAt = Math.min(this.dueAt, roundDeadline(pending.deadline));
  }

  /** For the leader here. */
  readonly next = (): PendingProposal | undefined => {
    const [pending] = this.#queued;
    if (pending) this.#markInFlight(pending);
    return pending;
  };

  #markInFlight(pending: QueuedProposal): void {
    this.#queued.delete(pending);
    this.#inFlight.add(pending);
  }

  /** This peer does not lead: each is refused, or forwarded as soon as there is a way. @param leaderLink the link to the leader */
  forward(turn: Turn, leaderLink: Link | undefined): void {
    const { log, options } = this.#context;
    if (leaderLink !== this.#leaderLink) this.failInFlight(turn);
    this.#leaderLink = leaderLink;
    for (const pending of this.#queued) {
      const { command, request, deadline } = pending;
      if (request === undefined || (command.do === 'write' && !options.forward))
        pending.respond(turn, this.#createNotLeaderError());
      else if (leaderLink) {
        this.#markInFlight(pending);
        this.#forwarded.set(request, pending);
        const withinMs = Math.max(0, Math.ceil(deadline - turn.now));
        turn.send(leaderLink, {
          type: 'forward',
          bucket: log.bucket.name,
          request,
          withinMs,
          command,
        });
      }
    }
  }

  /** The leader has answered. Whoever goes on to read here is to find what it had decided by then. */
  onForwardResult(
    turn: Turn,
    link: Link,
    { request, upTo, response: { error, ...result } }: ForwardResult,
  ): void {
    const pending = link === this.#leaderLink ? this.#forwarded.get(request) : undefined;
    if (!pending) return;
    this.#readBarrier.raiseReadIndex(upTo);
    pending.respond(turn, error ? new RumeurError(error.code, error.message, error) : result);
  }

  /** The leader has fallen, or the way to it: nobody will say what has become of what it had begun. */
  failInFlight(turn: Turn): void {
    this.#leaderLink = undefined;
    for (const pending of this.#inFlight)
      pending.respond(
        turn,
        mayHaveChanged(pending)
          ? createOutcomeUnknownError('its leader has fallen, or the link to it')
          : this.#createNotLeaderError(),
      );
  }

  /** Nobody at the other side of this link hears an answer any more. */
  dropLink(turn: Turn, link: Link): void {
    for (const pending of [...this.#queued, ...this.#inFlight])
      if (pending.from === link) pending.respond(turn, {});
  }

  /** @param isLeader whether this peer is */
  wake(turn: Turn, isLeader: boolean): void {
    if (turn.now < this.dueAt) return;
    this.dueAt = Infinity;
    for (const pending of [...this.#queued, ...this.#inFlight]) {
      if (pending.deadline > turn.now) this.dueAt = Math.min(this.dueAt, roundDeadline(pending.deadline));
      else if (this.#queued.has(pending))
        pending.respond(turn, isLeader ? createOverloadedError() : this.#createNotLeaderError());
      else
        pending.respond(
          turn,
          mayHaveChanged(pending)
            ? createOutcomeUnknownError('no majority has answered in time')
            : createTimeoutError(),
        );
    }
  }
}

/** What it takes while it waits, or its answer does. */
function measureCommand(command: LeaderCommand): number {
  if (command.do !== 'write') return command.do === 'locks' ? MAX_TRANSACTION_BYTES : 0;
  let bytes = 0;
  for (const op of command.ops) {
    const { value = null, ...options } = op as { readonly value?: string | null };
    bytes += weighWrite({ key: '', value }) + JSON.stringify(options).length;
  }
  return bytes;
}

/** Those who wait for locks leave room for writes, and both for those who hold one: it must not end for lack of room. */
const getQueueLimit = (command: LeaderCommand): number =>
  MAX_PENDING_REQUESTS * (command.do === 'lock' ? 1 / 2 : PRIORITY_REQUESTS.includes(command.do) ? 2 : 1);

const PRIORITY_REQUESTS: readonly LeaderCommand['do'][] = ['renew', 'unlock', 'cancelWait', 'forceUnlock'];

const mayHaveChanged = ({ command }: QueuedProposal): boolean =>
  command.do !== 'read' && command.do !== 'locks' && command.do !== 'renew';

const createOutcomeUnknownError = (why: string): RumeurError =>
  new RumeurError('OUTCOME_UNKNOWN', `nobody knows yet whether this was done: ${why}`, {
    hint: 'the next leader may still decide it: ask again with the same `idempotencyKey`, or with a condition',
  });

const createOverloadedError = (): RumeurError =>
  new RumeurError('OVERLOADED', 'too much waits for a majority of the voters; nothing was done', {
    hint: 'wait for answers, and try again',
  });

const createTimeoutError = (): RumeurError =>
  new RumeurError('TIMEOUT', 'no majority of the voters has answered in time', {
    hint: 'try again; `rumeur <config> voters` shows which voters are missing',
  });
