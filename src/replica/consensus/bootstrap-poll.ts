import type { PeerId } from '../../model/base/ids.js';
import type { BootstrapPollResult } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import { describeDistantHolder, checkHoldersAnswered } from './bootstrap-checks.js';
import type { GroupContext } from './group-context.js';

/** The first retry is quick, because peers that start together close their duplicate links. */
const MIN_RETRY_MS = 10;
const MAX_RETRY_MS = 2_000;
/** The timeout doubles whenever it expires, because a long cascade needs many round trips. */
const MIN_TIMEOUT_MS = 2_000;
const MAX_TIMEOUT_MS = 60_000;

/**
 * Asks all connected peers whether this peer, the *candidate*, may bootstrap a bucket (rule "poll before
 * bootstrap" in docs/internals/consensus.md).
 *
 * Two connected candidates never both succeed. A peer consents only if it has no bootstrap config, and
 * abandons its own poll when it does. If both polls succeeded, each must have started after the other one,
 * which is impossible.
 */
export class BootstrapPoll {
  /** When `advance` must run next. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  #running: { result?: BootstrapPollResult } | undefined;
  #reason = 'waiting for all connected peers to confirm that the bucket is new';
  #retryMs = MIN_RETRY_MS;
  #timeoutMs = MIN_TIMEOUT_MS;

  constructor(context: GroupContext) {
    this.#context = context;
  }

  /** Polls until all peers consent. Returns the reason to wait, or `undefined` if the caller must bootstrap now. */
  advance(turn: Turn): string | undefined {
    const isFirstAttempt = this.dueAt === Infinity;
    const isDue = isFirstAttempt || turn.now >= this.dueAt;
    if (isDue && !this.#running?.result) this.#start(turn);
    // Read the result again, because a poll without neighbours ends within `#start`.
    const result = this.#running?.result;
    if (!result) return this.#reason;
    const objection = result.objection ?? checkHoldersAnswered(this.#context, result);
    if (objection !== undefined) this.#retryLater(turn, objection);
    return objection;
  }

  /** Call it when this peer is no longer a candidate. */
  cancel(): void {
    this.#running = undefined;
    this.dueAt = Infinity;
  }

  /** Answers the poll of another candidate. Returns the objection, or `undefined` to consent. */
  answer(turn: Turn, candidate: PeerId): string | undefined {
    const { core, log } = this.#context;
    if (log.hardState.bootstrapConfig) return describeDistantHolder(core.options.name);
    if (!this.#running) return undefined;
    // The lower peer id wins, so that one of two concurrent polls succeeds.
    if (core.self.peer < candidate) return describeRival(core.options.name);
    const rivalName = core.members.get(candidate)?.name ?? candidate;
    this.#retryLater(turn, describeRival(rivalName));
    return undefined;
  }

  #start(turn: Turn): void {
    const hasTimedOut = this.#running !== undefined;
    if (hasTimedOut) this.#timeoutMs = Math.min(2 * this.#timeoutMs, MAX_TIMEOUT_MS);
    // Each poll has its own object, so that the late result of an abandoned poll has no effect.
    const poll: { result?: BootstrapPollResult } = {};
    this.#running = poll;
    this.dueAt = turn.now + this.#timeoutMs;
    this.#context.startPoll(turn, (result) => {
      poll.result = result;
    });
  }

  #retryLater({ now }: Turn, reason: string): void {
    this.#running = undefined;
    this.#reason = reason;
    this.dueAt = now + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, MAX_RETRY_MS);
  }
}

const describeRival = (name: string): string => `${name} is about to bootstrap the bucket with other voters`;
