import type { Leadership } from '../../model/consensus/leadership.js';
import type { Voter } from '../../protocol/bootstrap-config.js';
import type { Link } from '../../protocol/link.js';
import type { RequestVote, Vote } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import type { GroupContext } from './group-context.js';
import { isMajority, type VoterSets, listVoters } from './majority.js';

/** A ballot of ours, and who has said yes. */
interface Campaign {
  readonly ballot: RequestVote;
  /** As they were when it began: counted by a list that has come since, a few old votes could make a second leader. */
  readonly lists: VoterSets;
  readonly granted: Set<string>;
}

/** Stands for election when no leader is heard, and votes: as in Raft, with its pre-vote (Ongaro, "Consensus: Bridging Theory and Practice", 2014). */
export class Election {
  /** When we stand, unless a leader is heard before. */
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

  /** How our ballot stands, for people. */
  get progress(): Pick<Leadership, 'election'> {
    if (!this.#campaign) return {};
    const { ballot, lists, granted } = this.#campaign;
    const voters = listVoters(lists).filter((voter) => granted.has(voter.seat));
    return { election: { preVote: ballot.preVote, votes: voters.map(({ name }) => name) } };
  }

  /** Gives up standing for so many time-outs, and by chance up to half of one more (rule 18). */
  resetTimer({ now }: Turn, timeouts = 1): void {
    const { core, options } = this.#context;
    this.#campaign = undefined;
    this.dueAt = now + options.electionTimeoutMs * (timeouts + core.random.float() / 2);
  }

  /** Rule 15: first on trial, which changes nothing. */
  campaign(turn: Turn, preVote = true): void {
    const { ledger, peers } = this.#context;
    const { voterSets, lastIndex, bucket, hardState } = ledger;
    this.resetTimer(turn, preVote ? 1 / 8 : 1);
    if (!listVoters(voterSets).some(peers.isSelf) || ledger.isBehindGcWatermark) return this.resetTimer(turn);
    const term = hardState.term + 1;
    const ballot: RequestVote = {
      type: 'requestVote',
      bucket: bucket.name,
      term,
      preVote,
      tailTerm: hardState.tailTerm,
      last: lastIndex,
    };
    const campaign = (this.#campaign = { ballot, lists: voterSets, granted: new Set([ledger.voterId]) });
    if (!preVote) ledger.saveHardState(turn, { term, votedFor: ledger.voterId });
    ledger.whenDurable(turn, (later) => {
      if (this.#campaign !== campaign) return;
      for (const link of listVoters(voterSets).flatMap((voter) => peers.findVoterLink(voter) ?? []))
        later.send(link, ballot);
      this.#countVotes(later, campaign);
    });
  }

  /** Answers a ballot; the term of a real one has been entered. @param voterId of who stands */
  onVoteRequest(turn: Turn, link: Link, voterId: string, ballot: RequestVote): void {
    const { ledger } = this.#context;
    const { term, votedFor } = ledger.hardState;
    const { bucket, preVote } = ballot;
    const isUpToDate = ledger.compareLog(ballot) >= 0;
    const canVote = preVote ? ballot.term > term : ballot.term === term && (votedFor ?? voterId) === voterId;
    const granted = isUpToDate && canVote;
    if (granted && !preVote) {
      if (votedFor !== voterId) ledger.saveHardState(turn, { votedFor: voterId });
      this.resetTimer(turn);
    }
    ledger.whenDurable(turn, (later) =>
      later.send(link, { type: 'vote', bucket, term: granted ? ballot.term : term, preVote, granted }),
    );
  }

  /** Somebody has said yes. */
  onVote(turn: Turn, link: Link, { term, preVote }: Vote): void {
    const campaign = this.#campaign;
    if (campaign?.ballot.term !== term || campaign.ballot.preVote !== preVote) return;
    for (const voter of listVoters(campaign.lists))
      if (this.#context.peers.isVoterLink(link, voter)) campaign.granted.add(voter.seat);
    this.#countVotes(turn, campaign);
  }

  #countVotes(turn: Turn, { ballot, lists, granted }: Campaign): void {
    const hasVoted = ({ seat }: Voter): boolean => granted.has(seat);
    // The first election takes all: it shows that each has the founding on its disk.
    if (!(ballot.last === 0 ? listVoters(lists).every(hasVoted) : isMajority(lists, hasVoted))) return;
    if (ballot.preVote) return this.campaign(turn, false);
    // What gossip has brought meanwhile is of a later leader.
    if (this.#context.ledger.lastIndex !== ballot.last) return this.resetTimer(turn);
    this.#campaign = undefined;
    this.dueAt = Infinity;
    this.#onWon(turn, lists);
  }
}
