import type { Leadership } from '../../model/consensus/leadership.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { RequestVote, Vote } from '../../protocol/messages.ts';
import { canStore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { findRecoveringVoters, hasFetchedAll } from './copied-voters.ts';
import { getResponseTimeoutMs, type GroupContext } from './group-context.ts';
import { isMajority, type VoterSets, listVoters } from './raft-log.ts';

/**
 * The delay before a pre-vote that need not wait for a leader, in election timeouts. It can be short, because a
 * pre-vote that fails disturbs no peer.
 */
export const PRE_VOTE_DELAY_TIMEOUTS = 1 / 8;
/** A voter that cannot store waits this many more election timeouts, so that a healthy voter wins. */
const SICK_DELAY_TIMEOUTS = 4;

/** An election that this peer has started, and the votes that it has received. */
interface Campaign {
  readonly request: RequestVote;
  /**
   * The voter sets at the start of the election. Votes are counted against these sets, because using newer
   * sets could elect a second leader.
   */
  readonly voterSets: VoterSets;
  readonly granted: Set<string>;
  /** Whether the winner must recover the quorum instead of leading (rule "copied voters"). */
  readonly isRecovery: boolean;
}

type OnWon = (turn: Turn, voterSets: VoterSets, isRecovery: boolean) => void;

/**
 * Runs Raft elections: starts a campaign when the election timer fires, and answers vote requests. Elections
 * use pre-vote (Ongaro, "Consensus: Bridging Theory and Practice", 2014). The rules named below are in
 * docs/internals/consensus.md.
 */
export class Election {
  /** The time at which the election timer fires. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  readonly #onWon: OnWon;
  #campaign: Campaign | undefined;
  /** The last term in which this voter has given way to another candidate. */
  #yieldedTerm = 0;

  constructor(context: GroupContext, onWon: OnWon) {
    this.#context = context;
    this.#onWon = onWon;
  }

  get isCandidate(): boolean {
    return this.#campaign !== undefined;
  }

  /** The votes received in the current campaign, for the status. */
  get progress(): Pick<Leadership, 'election'> {
    if (!this.#campaign) return {};
    const { request, voterSets, granted } = this.#campaign;
    const voters = listVoters(voterSets).filter((voter) => granted.has(voter.voterId));
    return { election: { preVote: request.preVote, votes: voters.map(({ name }) => name) } };
  }

  /**
   * Ends any campaign and restarts the election timer. The delay is `timeouts` times the election timeout,
   * plus random jitter of up to half an election timeout (rule "randomized timeouts").
   */
  resetTimer({ now }: Pick<Turn, 'now'>, timeouts = 1): void {
    this.#schedule(now, timeouts, this.#context.options.electionTimeoutMs);
  }

  /** Restarts the timer after a vote, whose result takes a round trip (rule "distant voters"). */
  #waitForResult({ now }: Turn): void {
    this.#schedule(now, 1, getResponseTimeoutMs(this.#context));
  }

  #schedule(now: number, timeouts: number, timeoutMs: number): void {
    const { core } = this.#context;
    this.#campaign = undefined;
    const jitter = core.random.float() / 2;
    this.dueAt = now + timeoutMs * (timeouts + jitter);
    if (!canStore(core)) this.dueAt += timeoutMs * SICK_DELAY_TIMEOUTS;
  }

  /** Starts an election. The first phase is a pre-vote, which changes no state (rule "pre-vote"). */
  campaign(turn: Turn, { preVote = true } = {}): void {
    const { log, peers } = this.#context;
    const { lastIndex, bucket, hardState } = log;
    const recoveringVoters = findRecoveringVoters(this.#context);
    const voterSets = recoveringVoters ?? log.voterSets;
    if (preVote) this.resetTimer(turn, PRE_VOTE_DELAY_TIMEOUTS);
    else this.#waitForResult(turn);
    const isVoter = listVoters(voterSets).some(peers.isSelf);
    // A peer that has missed deletes must not lead, because committing its old entries could undo them.
    const mayLead = isVoter && !log.isBehindGcWatermark;
    if (!mayLead) {
      // Replace the short pre-vote delay with a full election timeout.
      this.resetTimer(turn);
      return;
    }
    const term = hardState.term + 1;
    const request: RequestVote = {
      type: 'requestVote',
      bucket: bucket.name,
      term,
      preVote,
      logTerm: hardState.logTerm,
      last: lastIndex,
    };
    const isRecovery = recoveringVoters !== undefined;
    const campaign = { request, voterSets, granted: new Set([log.voterId]), isRecovery };
    this.#campaign = campaign;
    if (!preVote) log.saveHardState(turn, { term, votedFor: log.voterId });
    // After a crash, this peer must still know that it has voted for itself (rule "persist before reply").
    log.whenDurable(turn, (later) => {
      if (this.#campaign !== campaign) return;
      for (const voter of listVoters(voterSets)) {
        const link = peers.findVoterLink(voter);
        if (link) later.send(link, request);
      }
      this.#countVotes(later, campaign);
    });
  }

  /**
   * Answers a vote request. Except for a pre-vote, the caller must already have raised the local term to the
   * term of the request.
   * @param voterId The voter id of the candidate.
   */
  onVoteRequest(turn: Turn, link: Link, voterId: string, request: RequestVote): void {
    const { log } = this.#context;
    const { term, votedFor } = log.hardState;
    const { bucket, preVote } = request;
    // A committed write is on a majority, and a winner needs a vote from that majority. Refusing a candidate
    // with an older log therefore gives every leader all committed writes (rule "election restriction").
    const isUpToDate = log.compareLog(request) >= 0;
    const canVote = this.#canVote(voterId, request);
    const granted = isUpToDate && canVote;
    if (granted && !preVote) {
      if (votedFor !== voterId) log.saveHardState(turn, { votedFor: voterId });
      this.#waitForResult(turn);
    }
    if (granted && preVote) this.#breakTie(turn, voterId);
    // A refusal carries the local term, from which an outdated candidate learns it.
    const replyTerm = granted ? request.term : term;
    log.whenDurable(turn, (later) =>
      later.send(link, { type: 'vote', bucket, term: replyTerm, preVote, granted }),
    );
  }

  /**
   * Two voters whose pre-votes cross would both pass, and then split the votes. The one with the higher id
   * therefore waits for the other's result (rule "tie break").
   */
  #breakTie(turn: Turn, rivalId: string): void {
    const request = this.#campaign?.request;
    if (!request?.preVote || rivalId > this.#context.log.voterId) return;
    // A rival that cannot win must not delay this voter again.
    if (request.term === this.#yieldedTerm) return;
    this.#yieldedTerm = request.term;
    this.#waitForResult(turn);
  }

  #canVote(candidateId: string, request: RequestVote): boolean {
    const { term, votedFor } = this.#context.log.hardState;
    // A pre-vote promises nothing, so any number of candidates may get one for a future term.
    if (request.preVote) return request.term > term;
    if (request.term !== term) return false;
    // Two majorities share a voter, so one vote per term allows one leader per term. A vote may be repeated.
    return votedFor === null || votedFor === candidateId;
  }

  /** Counts a granted vote. */
  onVote(turn: Turn, link: Link, { term, preVote }: Vote): void {
    const campaign = this.#campaign;
    if (!campaign) return;
    // A late vote must not count for another term, and a pre-vote must not count as a vote.
    if (campaign.request.term !== term || campaign.request.preVote !== preVote) return;
    for (const voter of listVoters(campaign.voterSets)) {
      if (this.#context.peers.isVoterLink(link, voter)) campaign.granted.add(voter.voterId);
    }
    this.#countVotes(turn, campaign);
  }

  #countVotes(turn: Turn, { request, voterSets, granted, isRecovery }: Campaign): void {
    const hasVoted = ({ voterId }: Voter): boolean => granted.has(voterId);
    // The first election must be unanimous, which proves that every voter has stored the bootstrap config.
    const isFirst = request.last <= this.#context.log.baseIndex;
    const isUnanimous = isFirst || isRecovery;
    const hasWon = isUnanimous ? listVoters(voterSets).every(hasVoted) : isMajority(voterSets, hasVoted);
    if (!hasWon) return;
    if (request.preVote) {
      this.campaign(turn, { preVote: false });
      return;
    }
    // Give up if the log grew during the election. That means gossip delivered writes from a newer leader.
    if (this.#context.log.lastIndex !== request.last) {
      this.resetTimer(turn);
      return;
    }
    // A holder with further writes has connected during the election.
    if (isRecovery && !hasFetchedAll(this.#context)) {
      this.resetTimer(turn);
      return;
    }
    this.#campaign = undefined;
    this.dueAt = Infinity;
    this.#onWon(turn, voterSets, isRecovery);
  }
}
