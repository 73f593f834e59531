import type { Leadership } from '../../model/consensus/leadership.js';
import type { Voter } from '../../protocol/bootstrap-config.js';
import type { Link } from '../../protocol/link.js';
import type { RequestVote, Vote } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import type { Hall } from './group-context.js';
import { isMajority, type Lists, votersIn } from './majority.js';

/** A ballot of ours, and who has said yes. */
interface Poll {
  readonly ballot: RequestVote;
  /** As they were when it began: counted by a list that has come since, a few old votes could make a second leader. */
  readonly lists: Lists;
  readonly granted: Set<string>;
}

/** Stands for election when no leader is heard, and votes: as in Raft, with its pre-vote (Ongaro, "Consensus: Bridging Theory and Practice", 2014). */
export class Election {
  /** When we stand, unless a leader is heard before. */
  dueAt = Infinity;
  readonly #hall: Hall;
  readonly #onWon: (turn: Turn, lists: Lists) => void;
  #poll: Poll | undefined;

  constructor(hall: Hall, onWon: (turn: Turn, lists: Lists) => void) {
    this.#hall = hall;
    this.#onWon = onWon;
  }

  get isStanding(): boolean {
    return this.#poll !== undefined;
  }

  /** How our ballot stands, for people. */
  get tally(): Pick<Leadership, 'election'> {
    if (!this.#poll) return {};
    const { ballot, lists, granted } = this.#poll;
    const voters = votersIn(lists).filter((voter) => granted.has(voter.seat));
    return { election: { preVote: ballot.preVote, votes: voters.map(({ name }) => name) } };
  }

  /** Gives up standing for so many time-outs, and by chance up to half of one more (rule 18). */
  wait({ now }: Turn, timeouts = 1): void {
    const { core, options } = this.#hall;
    this.#poll = undefined;
    this.dueAt = now + options.electionTimeoutMs * (timeouts + core.random.float() / 2);
  }

  /** Rule 15: first on trial, which changes nothing. */
  stand(turn: Turn, preVote = true): void {
    const { ledger, company } = this.#hall;
    const { lists, last, bucket, pledge } = ledger;
    this.wait(turn, preVote ? 1 / 8 : 1);
    if (!votersIn(lists).some(company.isSelf) || ledger.isBelowFloor) return this.wait(turn);
    const term = pledge.term + 1;
    const ballot: RequestVote = {
      type: 'requestVote',
      bucket: bucket.name,
      term,
      preVote,
      tailTerm: pledge.tailTerm,
      last,
    };
    const poll = (this.#poll = { ballot, lists, granted: new Set([ledger.seat]) });
    if (!preVote) ledger.promise(turn, { term, votedFor: ledger.seat });
    ledger.whenKept(turn, (later) => {
      if (this.#poll !== poll) return;
      for (const link of votersIn(lists).flatMap((voter) => company.linkToVoter(voter) ?? []))
        later.send(link, ballot);
      this.#count(later, poll);
    });
  }

  /** Answers a ballot; the term of a real one has been entered. @param seat of who stands */
  vote(turn: Turn, link: Link, seat: string, ballot: RequestVote): void {
    const { ledger } = this.#hall;
    const { term, votedFor } = ledger.pledge;
    const { bucket, preVote } = ballot;
    const hasAll = ledger.rank(ballot) >= 0;
    const isFree = preVote ? ballot.term > term : ballot.term === term && (votedFor ?? seat) === seat;
    const granted = hasAll && isFree;
    if (granted && !preVote) {
      if (votedFor !== seat) ledger.promise(turn, { votedFor: seat });
      this.wait(turn);
    }
    ledger.whenKept(turn, (later) =>
      later.send(link, { type: 'vote', bucket, term: granted ? ballot.term : term, preVote, granted }),
    );
  }

  /** Somebody has said yes. */
  voted(turn: Turn, link: Link, { term, preVote }: Vote): void {
    const poll = this.#poll;
    if (poll?.ballot.term !== term || poll.ballot.preVote !== preVote) return;
    for (const voter of votersIn(poll.lists))
      if (this.#hall.company.isAt(link, voter)) poll.granted.add(voter.seat);
    this.#count(turn, poll);
  }

  #count(turn: Turn, { ballot, lists, granted }: Poll): void {
    const hasVoted = ({ seat }: Voter): boolean => granted.has(seat);
    // The first election takes all: it shows that each has the founding on its disk.
    if (!(ballot.last === 0 ? votersIn(lists).every(hasVoted) : isMajority(lists, hasVoted))) return;
    if (ballot.preVote) return this.stand(turn, false);
    // What gossip has brought meanwhile is of a later leader.
    if (this.#hall.ledger.last !== ballot.last) return this.wait(turn);
    this.#poll = undefined;
    this.dueAt = Infinity;
    this.#onWon(turn, lists);
  }
}
