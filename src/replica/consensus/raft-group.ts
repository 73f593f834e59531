import { RumeurError } from '../../model/base/errors.js';
import type { Intervals } from '../../model/vector/intervals.js';
import { evenVotersWarning, type Leadership, type Role } from '../../model/consensus/leadership.js';
import type { Link } from '../../protocol/link.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import type { AppendAck, RequestVote, Forward, Append, Vote } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import { Desk } from './proposals/proposal-queue.js';
import { Election } from './election.js';
import { Follower } from './follower.js';
import { Founder } from './bootstrapper.js';
import type { Hall } from './group-context.js';
import { Leader } from './leader.js';
import { type Lists, votersIn } from './majority.js';
import { Office } from './proposals/proposal-handler.js';
import { Readers } from './read-barrier.js';
import type { Reign } from './system-keys.js';
import { QuorumRecovery } from './quorum-recovery.js';
import { leadershipOf, notLeader } from './status.js';
import { isStillLeader } from './voter-health.js';
import { Bonds } from './pinned-links.js';

/** No peer has missed so many elections: who says so would use up the terms. */
const MOST_TERMS_AHEAD = 2 ** 32;

/** One bucket with a leader at one peer: which role it has, and when that changes. The rules are in docs/LEADER.md. */
export class Assembly {
  readonly hall: Hall;
  readonly founder: Founder;
  readonly desk: Desk;
  readonly readers: Readers;
  readonly #election: Election;
  /** At most one of the two. */
  #leader: Leader | undefined;
  #follower: Follower | undefined;
  #office: Office | undefined;
  #quorumRecovery: QuorumRecovery | undefined;
  readonly #bonds: Bonds;
  /** What the store covered when its records were last read. */
  #seen: Intervals | undefined;
  /** Something has happened here in this turn. */
  isStirred = true;
  /** When something is due otherwise. */
  dueAt = 0;

  constructor(hall: Hall) {
    this.hall = hall;
    this.#bonds = new Bonds(hall);
    this.readers = new Readers(hall);
    this.desk = new Desk(hall, this.readers, () => notLeader(hall.ledger.bucket.name, this.leadership));
    this.#election = new Election(hall, (turn, lists) => this.#lead(turn, lists));
    this.founder = new Founder(hall, (turn, isOurs) => {
      this.resign(turn);
      this.#seen = undefined;
      if (isOurs) this.#election.dueAt = turn.now;
    });
  }

  /** The number of held locks; 0 unless this peer leads. */
  get lockCount(): number {
    return this.#office?.lockCount ?? 0;
  }

  get role(): Role {
    return this.#leader ? 'leader' : this.#election.isStanding ? 'candidate' : 'follower';
  }

  /**
   * The leader to which this peer sends requests. A voter learns it from heartbeats. A non-voter reads it
   * from the bucket, so it may be stale.
   */
  get reign(): Reign | undefined {
    const { core, ledger, company } = this.hall;
    const heard = (this.#leader ?? this.#hearing)?.reign;
    if (heard ?? ledger.voters.some(company.isSelf)) return heard;
    const { reign } = ledger;
    return reign && reign.peer !== core.self.peer && !core.members.isDown(reign.peer) ? reign : undefined;
  }

  /** The leader that this peer reports: `reign`, unless there is no evidence that it still leads. */
  get confirmedLeader(): Reign | undefined {
    const { reign } = this;
    return reign && ((this.#leader ?? this.#hearing) || isStillLeader(this.hall, reign)) ? reign : undefined;
  }

  /** The follower, unless its leader was given up for gone. */
  get #hearing(): Follower | undefined {
    return this.#follower?.heardAt === -Infinity ? undefined : this.#follower;
  }

  get leadership(): Leadership {
    return {
      ...leadershipOf(this.hall, this.role, this.confirmedLeader, this.founder.obstacle),
      ...this.#election.tally,
    };
  }

  ballot(turn: Turn, link: Link, ballot: RequestVote): void {
    const { company, options } = this.hall;
    const seat = company.saidOn(link)?.seat;
    this.#quorumRecovery?.hear(link, ballot);
    // Rule 16.
    const hearsLeader =
      this.#leader !== undefined ||
      turn.now - (this.#follower?.heardAt ?? -Infinity) < options.electionTimeoutMs;
    if (seat === undefined || hearsLeader) return;
    if (!ballot.preVote) this.#enter(turn, ballot.term);
    this.#election.vote(turn, link, seat, ballot);
  }

  vote(turn: Turn, link: Link, vote: Vote): void {
    this.#readRecords(turn);
    if (vote.granted) this.#election.voted(turn, link, vote);
    else if (this.#isVoterAt(link)) this.#enter(turn, vote.term);
  }

  propose(turn: Turn, link: Link, proposal: Append): void {
    const { bucket, term } = proposal;
    this.#enter(turn, term);
    const own = this.hall.ledger.pledge.term;
    if (term < own || !link.hello)
      return turn.send(link, { type: 'appendAck', bucket, term: own, last: 0, round: 0 });
    const { peer, name } = link.hello;
    if (this.#follower?.reign.term !== term) this.#follower = undefined;
    if (((this.#leader ?? this.#follower)?.reign.peer ?? peer) !== peer)
      throw new MalformedMessage('a second leader of one term');
    if (!this.#follower)
      turn.note('info', 'leader-discovered', `${name} leads bucket '${bucket}' in term ${term}`, {
        peer,
        term,
      });
    this.#follower ??= new Follower(this.hall, { term, peer, name });
    this.#follower.take(turn, link, proposal);
    this.#election.wait(turn);
  }

  accepted(turn: Turn, link: Link, accepted: AppendAck): void {
    if (accepted.term === this.#leader?.reign.term) this.#leader.accepted(turn, link, accepted);
    else if (this.#isVoterAt(link)) this.#enter(turn, accepted.term);
  }

  #isVoterAt(link: Link): boolean {
    return votersIn(this.hall.ledger.lists).some((voter) => this.hall.company.isAt(link, voter));
  }

  /** A leader whose last link has ended is not waited for: if it lives, the others turn our ballot down. */
  unlinked(turn: Turn, link: Link): void {
    const { company } = this.hall;
    company.part(link);
    this.desk.forget(turn, link);
    const follower = this.#hearing;
    if (!follower || company.linkTo(follower.reign.peer)) return;
    follower.heardAt = -Infinity;
    this.#election.wait(turn, 1 / 8);
  }

  /** A higher term makes a follower of anybody. */
  #enter(turn: Turn, term: number): void {
    const { ledger } = this.hall;
    if (term <= ledger.pledge.term) return;
    if (term > ledger.pledge.term + MOST_TERMS_AHEAD) throw new MalformedMessage('a term out of reach');
    ledger.promise(turn, { term, votedFor: null });
    this.resign(turn);
  }

  #lead(turn: Turn, lists: Lists): void {
    const { bucket, pledge } = this.hall.ledger;
    this.desk.abandon(turn);
    this.#follower = undefined;
    this.#leader = new Leader(this.hall, turn, lists);
    turn.note('info', 'elected', `this peer leads bucket '${bucket.name}' in term ${pledge.term}`, {
      term: pledge.term,
    });
  }

  /** Neither leads, follows nor stands any more. */
  resign(turn: Turn): void {
    const leader = this.#leader;
    this.#leader = this.#follower = this.#office = undefined;
    this.#election.wait(turn);
    // What was forwarded goes on as long as the way is the same: a new voter enters the term of the leader that it had.
    if (!leader) return;
    this.desk.abandon(turn);
    turn.note('info', 'stepped-down', `this peer leads bucket '${this.hall.ledger.bucket.name}' no more`, {
      term: leader.reign.term,
    });
  }

  forwarded(turn: Turn, link: Link, forward: Forward): void {
    if (this.#leader && link.hello) this.#bonds.use(turn, link.hello.peer);
    this.desk.forwarded(turn, link, forward);
  }

  recoverQuorum(turn: Turn, request: number): void {
    for (const { peer } of this.hall.ledger.voters) this.#bonds.use(turn, peer);
    if (this.#quorumRecovery)
      turn.reply(
        request,
        new RumeurError(
          'CONFIG_CHANGE_IN_PROGRESS',
          'a quorum recovery of this bucket is already in progress',
        ),
      );
    else this.#quorumRecovery = new QuorumRecovery(this.hall, turn, request);
  }

  /** After each input: whatever has happened, what follows from it is done here. */
  settle(turn: Turn): void {
    const { ledger, options } = this.hall;
    if (!this.isStirred && turn.now < this.dueAt && ledger.covered === this.#seen) return;
    this.isStirred = false;
    // Should a mistake end this, it is not tried again at once.
    this.dueAt = turn.now + options.heartbeatMs;
    if (ledger.pledge.seat !== ledger.seat) ledger.promise(turn, {});
    if (!ledger.pledge.founding) this.founder.look(turn);
    this.#readRecords(turn);
    if (!turn.wrote) this.#finishQuorumRecovery(turn);
    this.desk.wake(turn, this.#leader !== undefined);
    if (!this.#leader) this.#watchLeader(turn);
    if (this.#leader) this.#govern(turn, this.#leader);
    if (!this.#leader) this.#passOn(turn);
    this.#readRecords(turn);
    this.#bonds.tell(turn);
    this.founder.announceRole(turn, this.#leader !== undefined);
    this.readers.look(turn);
    const workAt = this.#office?.dueAt ?? (this.#leader?.isEstablished === true ? turn.now : Infinity);
    this.dueAt = Math.min(
      workAt,
      (this.#leader ?? this.#election).dueAt,
      this.desk.dueAt,
      this.readers.dueAt,
      this.#quorumRecovery?.dueAt ?? Infinity,
    );
  }

  #finishQuorumRecovery(turn: Turn): void {
    const quorumRecovery = this.#quorumRecovery;
    if (!quorumRecovery || turn.now < quorumRecovery.dueAt) return;
    this.#quorumRecovery = undefined;
    quorumRecovery.finish(turn, this.founder, (this.#leader ?? this.#hearing) !== undefined);
  }

  #watchLeader(turn: Turn): void {
    if (this.#election.dueAt === Infinity) this.#election.wait(turn);
    if (turn.now < this.#election.dueAt) return;
    if (this.#follower) this.#follower.heardAt = -Infinity;
    this.#election.stand(turn);
  }

  #passOn(turn: Turn): void {
    const { reign } = this;
    this.desk.passOn(turn, reign && this.hall.company.linkTo(reign.peer));
    if (reign && !this.desk.isEmpty) this.#bonds.use(turn, reign.peer);
  }

  #govern(turn: Turn, leader: Leader): void {
    if (this.hall.ledger.isBelowFloor) return this.resign(turn);
    leader.advance(turn);
    if (!leader.isBacked(turn)) return this.resign(turn);
    if (leader.isEstablished && !turn.wrote) this.#office ??= new Office(this.hall, leader, turn);
    if (this.#office) this.#office.work(turn, this.desk.next);
    else leader.propose(turn);
    // A single voter is its own majority.
    leader.advance(turn);
  }

  #readRecords(turn: Turn): void {
    const { ledger } = this.hall;
    if (ledger.covered === this.#seen) return;
    this.#seen = ledger.covered;
    const before = ledger.voters.length;
    if (!ledger.refresh(turn)) return;
    const { voters, bucket } = ledger;

    const warning = voters.length === before ? undefined : evenVotersWarning(voters.length);
    if (warning !== undefined) turn.note('warn', 'even-voters', `bucket '${bucket.name}': ${warning}`);
  }
}
