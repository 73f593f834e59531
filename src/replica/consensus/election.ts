import type { Leadership } from '../../model/consensus/leadership.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Link } from '../../protocol/link-state.js';
import type { RequestVote, Vote } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import type { GroupContext } from './group-context.js';
import { isMajority, type VoterSets, listVoters } from './raft-log.js';

/** An election that this peer has started, and the votes that it has received. */
interface Campaign {
  readonly request: RequestVote;
  /**
   * The voter sets at the start of the election. Votes are counted against these sets, because using newer
   * sets could elect a second leader.
   */
  readonly voterSets: VoterSets;
  readonly granted: Set<string>;
}

/**
 * Runs Raft elections: starts a campaign when the election timer fires, and answers vote requests. Elections
 * use pre-vote (Ongaro, "Consensus: Bridging Theory and Practice", 2014). The rules named below are in
 * docs/internals/consensus.md.
 */
export class Election {
  /** The time at which the election timer fires. */
  dueAt = Infinity;
  readonly #context: GroupContext;
  readonly #onWon: (turn: Turn, voterSets: VoterSets) => void;
  #campaign: Campaign | undefined;

  constructor(context: GroupContext, onWon: (turn: Turn, voterSets: VoterSets) => void) {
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
  resetTimer({ now }: Turn, timeouts = 1): void {
    const { core, options } = this.#context;
    this.#campaign = undefined;
    this.dueAt = now + options.electionTimeoutMs * (timeouts + core.random.float() / 2);
  }

  /** Starts an election. The first phase is a pre-vote, which changes no state (rule "pre-vote"). */
  campaign(turn: Turn, preVote = true): void {
    const { log, peers } = this.#context;
    const { voterSets, lastIndex, bucket, hardState } = log;
    this.resetTimer(turn, preVote ? 1 / 8 : 1);
    if (!listVoters(voterSets).some(peers.isSelf) || log.isBehindGcWatermark) return this.resetTimer(turn);
    const term = hardState.term + 1;
    const request: RequestVote = {
      type: 'requestVote',
      bucket: bucket.name,
      term,
      preVote,
      logTerm: hardState.logTerm,
      last: lastIndex,
    };
    const campaign = (this.#campaign = { request, voterSets, granted: new Set([log.voterId]) });
    if (!preVote) log.saveHardState(turn, { term, votedFor: log.voterId });
    log.whenDurable(turn, (later) => {
      if (this.#campaign !== campaign) return;
      for (const link of listVoters(voterSets).flatMap((voter) => peers.findVoterLink(voter) ?? [])) {
        later.send(link, request);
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
    const isUpToDate = log.compareLog(request) >= 0;
    const canVote = preVote
      ? request.term > term
      : request.term === term && (votedFor ?? voterId) === voterId;
    const granted = isUpToDate && canVote;
    if (granted && !preVote) {
      if (votedFor !== voterId) log.saveHardState(turn, { votedFor: voterId });
      this.resetTimer(turn);
    }
    log.whenDurable(turn, (later) =>
      later.send(link, { type: 'vote', bucket, term: granted ? request.term : term, preVote, granted }),
    );
  }

  /** Counts a granted vote. */
  onVote(turn: Turn, link: Link, { term, preVote }: Vote): void {
    const campaign = this.#campaign;
    if (campaign?.request.term !== term || campaign.request.preVote !== preVote) return;
    for (const voter of listVoters(campaign.voterSets)) {
      if (this.#context.peers.isVoterLink(link, voter)) campaign.granted.add(voter.voterId);
    }
    this.#countVotes(turn, campaign);
  }

  #countVotes(turn: Turn, { request, voterSets, granted }: Campaign): void {
    const hasVoted = ({ voterId }: Voter): boolean => granted.has(voterId);
    // The first election must be unanimous, which proves that every voter has stored the bootstrap config.
    const isFirst = request.last <= this.#context.log.baseIndex;
    if (!(isFirst ? listVoters(voterSets).every(hasVoted) : isMajority(voterSets, hasVoted))) return;
    if (request.preVote) return this.campaign(turn, false);
    // Give up if the log grew during the election. That means gossip delivered writes from a newer leader.
    if (this.#context.log.lastIndex !== request.last) return this.resetTimer(turn);
    this.#campaign = undefined;
    this.dueAt = Infinity;
    this.#onWon(turn, voterSets);
  }
}
