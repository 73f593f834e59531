import { waitAtMost } from '../../plumbing/async/abort.ts';
import { ConditionVariable } from '../../plumbing/async/condition-variable.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { type Claim, isOlder, type Ticket, Votes } from '../../model/decider/votes.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { DecidedCopy } from './decided-copy.ts';
import type { VoteHandlers, VoteReply } from './decider.ts';
import type { DeciderRoutes } from './decider-routes.ts';
import type { VoteTransport } from './decider-operations.ts';

/** A refused claim is repeated after this time. */
const RETRY_MS = 20;
/** A voter takes its vote back after this time, even if the holder has not responded. */
const MAX_RECALL_WAIT_MS = 2_000;
/** A claim waits this long for the recalls of younger ones. With its own recall, it stays below `MAX_CLAIM_WAIT_MS`. */
const MAX_VOTER_WAIT_MS = 500;

/** Runs `Votes` for one stored bucket. Each vote carries the writes of its voter and of its last holder. */
export class DeciderRole implements VoteHandlers {
  readonly #routes: DeciderRoutes;
  readonly #copy: DecidedCopy;
  readonly #transport: VoteTransport;
  readonly #votes = new Votes();
  readonly #granted = new ConditionVariable();
  readonly #voted = new ConditionVariable();
  /** The claim for which this peer is recalling its vote. */
  #served: Ticket | undefined;
  readonly #running = new Set<Promise<unknown>>();
  /** The decisions that wait for the votes. */
  #waiting: (() => void)[] = [];

  constructor(routes: DeciderRoutes, copy: DecidedCopy, transport: VoteTransport) {
    this.#routes = routes;
    this.#copy = copy;
    this.#transport = transport;
  }

  /** Whether this peer is the last one that has decided, as far as it knows. */
  get hasOwnVote(): boolean {
    return this.#votes.holder === this.#routes.self.peer;
  }

  /**
   * Calls `decide` while this peer has the role, at once if possible. `decide` must start its writes synchronously,
   * and pass them to `track`.
   */
  run<T>(decide: () => T): Promise<T> {
    return new Promise((resolve) => {
      const start = (): void => resolve(Promise.try(decide));
      this.#waiting.push(start);
      if (this.#waiting.length === 1) void this.#acquire();
    });
  }

  /** The next decider waits for this write. */
  track<T>(write: Promise<T>): Promise<T> {
    const forget = (): boolean => this.#running.delete(write);
    this.#running.add(write);
    write.then(forget, forget);
    return write;
  }

  /** After a stall or a failure of this peer, the voters may have taken their votes back without its response. */
  forgetVotes(): void {
    this.#votes.keepOnly([]);
  }

  async #acquire(): Promise<void> {
    const ticket = { peer: this.#routes.self.peer, at: this.#copy.now() };
    this.#votes.startClaiming(ticket);
    while (!this.#advance(ticket)) await waitAtMost(this.#granted.wait(), RETRY_MS);
    this.#votes.stopClaiming();
    const decisions = this.#waiting;
    this.#waiting = [];
    for (const start of decisions) start();
  }

  /** Sends the missing claims, and returns whether the decisions may start. */
  #advance(ticket: Ticket): boolean {
    // The decisions report the failure.
    if (this.#copy.findError()) return true;
    const now = performance.now();
    const voters = this.#routes.listVoters();
    this.#votes.keepOnly(voters);
    for (const claim of this.#votes.claimMissing(voters, now)) void this.#claim(claim, ticket);
    const rival = this.#routes.findRival();
    if (!('awaited' in rival)) return this.#votes.hasAll(voters, now);
    this.#routes.dial(rival.awaited);
    return false;
  }

  async #claim(claim: Claim, ticket: Ticket): Promise<void> {
    const { link } = claim;
    const asked = link === undefined ? this.vote(ticket) : this.#transport.claim(link, ticket);
    const writes = await asked.catch(toVoteReply);
    if (writes) await this.#copy.awaitWrites(writes);
    this.#votes.endClaim(claim, writes !== undefined);
    if (writes) this.#granted.notify();
  }

  async vote(claimant: Ticket): Promise<VoteReply> {
    // Younger claims repeat after each refusal, and could keep this voter busy whenever the oldest one arrives.
    const waitUntil = performance.now() + MAX_VOTER_WAIT_MS;
    while (this.#served && isOlder(claimant, this.#served) && performance.now() < waitUntil) {
      await waitAtMost(this.#voted.wait(), waitUntil - performance.now());
    }
    const started = this.#votes.startVote(claimant.peer);
    if (started === 'busy') return undefined;
    this.#served = claimant;
    const isGranted = started.holder === undefined || (await this.#recall(started.holder, claimant));
    this.#votes.endVote(claimant.peer, isGranted);
    this.#served = undefined;
    this.#voted.notify();
    return isGranted ? this.#copy.readVector() : undefined;
  }

  /** Returns whether the vote is free. This peer then has the writes of the holder, so its vote passes them on. */
  async #recall(holder: PeerId, claimant: Ticket): Promise<boolean> {
    const { self } = this.#routes;
    const link = this.#routes.findLink(holder);
    if (holder !== self.peer && link === undefined) return true;
    const asked =
      link === undefined
        ? this.release(self.peer, claimant)
        : this.#transport.recall(link, self.peer, claimant);
    const recall = async (): Promise<boolean> => {
      const writes = await asked.catch(toVoteReply);
      if (writes) await this.#copy.awaitWrites(writes);
      return writes !== undefined;
    };
    const isFree = await waitAtMost(recall(), MAX_RECALL_WAIT_MS);
    return isFree ?? true;
  }

  async release(voter: PeerId, claimant: Ticket): Promise<VoteReply> {
    if (!this.#votes.release(voter, claimant)) return undefined;
    await Promise.allSettled(this.#running);
    return this.#copy.readVector();
  }
}

/**
 * A lost message is sent again, unless its peer is out of reach by then. Any other error comes from a peer that is
 * stopping or has failed, and so decides nothing.
 */
const toVoteReply = (thrown: unknown): VoteReply =>
  toRumeurError(thrown).code === 'PEER_UNREACHABLE' ? undefined : new VersionVector();
