import type { PeerId } from '../../model/base/ids.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import { describeEvenVoters, type Leadership, type Role } from '../../model/consensus/leadership.ts';
import type { Link } from '../../protocol/link-state.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type {
  AppendAck,
  RequestVote,
  Forward,
  Append,
  GroupHeartbeat,
  Vote,
  VoterHello,
} from '../../protocol/messages.ts';
import { MIN_PAUSE_MS } from '../core/pause-detector.ts';
import type { Turn } from '../core/turn.ts';
import { type PendingProposal, ProposalQueue } from './proposals/proposal-queue.ts';
import { Election, PRE_VOTE_DELAY_TIMEOUTS } from './election.ts';
import { Follower } from './follower.ts';
import { Bootstrapper } from './bootstrapper.ts';
import type { GroupContext } from './group-context.ts';
import { Leader } from './leader.ts';
import { type VoterSets, listVoters } from './raft-log.ts';
import type { LockUsage } from './proposals/lock-table.ts';
import { ProposalHandler } from './proposals/proposal-handler.ts';
import { ReadBarrier } from './read-barrier.ts';
import type { LeaderRecord } from './system-keys.ts';
import { QuorumRecovery, recoverCopies } from './quorum-recovery.ts';
import { mustYield } from './rival-groups.ts';
import { buildLeadership, createNotLeaderError } from './status.ts';
import { isStillLeader } from './voter-health.ts';
import { awaitsVote, hasVacancy, listAssigned, reportProgress } from './voter-maintenance.ts';
import { PinnedLinks } from './pinned-links.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { PendingTransaction } from '../../model/transactions/transaction-types.ts';
import { describeRecord, readLastRecordIndex, readRecords } from './transactions/records.ts';

/**
 * The largest term increase that this peer accepts in one message. No real peer misses this many elections.
 * Without a limit, a damaged message could use up all term numbers.
 */
const MAX_TERMS_AHEAD = 2 ** 32;

/** The Raft role state machine of one leader bucket on this peer. See docs/internals/consensus.md. */
export class RaftGroup {
  readonly context: GroupContext;
  readonly bootstrapper: Bootstrapper;
  readonly queue: ProposalQueue;
  readonly readBarrier: ReadBarrier;
  readonly #election: Election;
  /** At most one of `#leader` and `#follower` is set. */
  #leader: Leader | undefined;
  #follower: Follower | undefined;
  #handler: ProposalHandler | undefined;
  #quorumRecovery: QuorumRecovery | undefined;
  readonly #pinnedLinks: PinnedLinks;
  /** The log indexes that were in the store when the system keys were last read. */
  #lastCovered: Intervals | undefined;
  /** The previous turn's `copy === 'joining'`. When its last writes arrive, the copy is already `serving`. */
  #wasJoining: boolean;
  /** Whether the current `Replica.handle` call may have changed this group. */
  isDirty = true;
  /** The time at which `advance` must run even if no message or request arrives. */
  dueAt = 0;

  constructor(context: GroupContext) {
    this.context = context;
    this.#wasJoining = context.log.bucket.copy === 'joining';
    this.#pinnedLinks = new PinnedLinks(context);
    this.readBarrier = new ReadBarrier(context);
    this.queue = new ProposalQueue(context, this.readBarrier, () =>
      createNotLeaderError(
        toUserName(context.log.bucket.name),
        this.leadership,
        this.bootstrapper.needsVoters,
      ),
    );
    this.#election = new Election(context, (turn, voterSets, isRecovery) => {
      if (isRecovery) recoverCopies(context, turn, this.bootstrapper, voterSets);
      else this.#becomeLeader(turn, voterSets);
    });
    this.bootstrapper = new Bootstrapper(context, (turn, isOwn) => {
      this.stepDown(turn);
      // Make `#readSystemKeys` reload the voters, which depend on the bootstrap config.
      this.#lastCovered = undefined;
      if (isOwn) this.#election.dueAt = turn.now;
    });
    context.log.bucket.mayRelease = (peer) => this.#mayRelease(peer);
  }

  /**
   * Whether a peer may drop its copy, because it is neither a voter nor about to become one.
   */
  #mayRelease(peer: PeerId): boolean {
    const { core, log } = this.context;
    // Any holder may be selected as an initial voter, and the first election needs all of them.
    if (!log.hardState.bootstrapConfig) return false;
    // Only the leader knows whether it has just made a peer a voter. Without discovery, that peer may be unable
    // to link to the leader, so a follower's knowledge must suffice.
    if (core.options.discovery && !this.#leader?.hasCommittedInTerm) return false;
    const leaderSets = this.#leader?.voterSets ?? [];
    const voters = [...log.voterSets, ...leaderSets].flat();
    return !voters.some((voter) => voter.peer === peer);
  }

  /** The held locks, in total and of the largest caller. Both are 0 if this peer is not the leader. */
  get lockUsage(): LockUsage {
    return this.#handler?.lockUsage ?? { size: 0, largestShare: 0 };
  }

  /** The number and total size of the transaction records. Both are 0 if this peer is not the leader. */
  get transactionUsage(): { readonly count: number; readonly bytes: number } {
    return this.#handler?.participant.records.usage ?? { count: 0, bytes: 0 };
  }

  /** The transactions that have a record in the local store. */
  get transactions(): PendingTransaction[] {
    return readRecords(this.context).map(({ record }) => describeRecord(this.context, record));
  }

  get lastRecordIndex(): number {
    return readLastRecordIndex(this.context);
  }

  get role(): Role {
    if (this.#leader) return 'leader';
    if (this.#election.isCandidate) return 'candidate';
    return 'follower';
  }

  /**
   * The leader to which this peer sends requests. Voters learn the leader from heartbeats. Non-voters read
   * the leader record in the bucket, which may be stale.
   */
  get knownLeader(): LeaderRecord | undefined {
    const { core, log, peers } = this.context;
    const role = this.#activeRole;
    if (role) return role.leaderRecord;
    // A voter would hear from a working leader.
    if (log.voters.some(peers.isSelf)) return undefined;
    const { lastLeader } = log;
    if (!lastLeader) return undefined;
    // This peer has stepped down since it wrote the record.
    if (lastLeader.peer === core.self.peer) return undefined;
    return core.members.isDown(lastLeader.peer) ? undefined : lastLeader;
  }

  /**
   * The leader to show in the status. It is `knownLeader` if there is evidence that this leader is still in
   * office, and `undefined` otherwise.
   */
  get confirmedLeader(): LeaderRecord | undefined {
    const { knownLeader } = this;
    if (!knownLeader) return undefined;
    if (this.#activeRole) return knownLeader;
    return isStillLeader(this.context, knownLeader) ? knownLeader : undefined;
  }

  /** The current role, if this peer is the leader or is in contact with one. */
  get #activeRole(): Leader | Follower | undefined {
    return this.#leader ?? this.#activeFollower;
  }

  /** The follower role, or `undefined` if the current leader is presumed dead. */
  get #activeFollower(): Follower | undefined {
    const isLeaderPresumedDead = this.#follower?.heardAt === -Infinity;
    return isLeaderPresumedDead ? undefined : this.#follower;
  }

  /** Whether this peer is a voter, or is about to become one, and cannot help to commit writes yet. */
  get isCatchingUp(): boolean {
    if (this.#leader && !this.#leader.hasCommittedInTerm) return true;
    if (this.#activeFollower && !this.#activeFollower.hasCaughtUp) return true;
    return awaitsVote(this.context);
  }

  get leadership(): Leadership {
    return {
      ...buildLeadership(this.context, this.role, this.confirmedLeader, this.bootstrapper.blockedReason),
      ...this.#election.progress,
    };
  }

  onHello(turn: Turn, link: Link, hello: VoterHello): void {
    this.bootstrapper.onHello(turn, link, hello);
    this.#readSystemKeys(turn);
    if (!mustYield(this.context, hello)) return;
    this.stepDown(turn);
    this.bootstrapper.yieldVote(turn);
  }

  onVoteRequest(turn: Turn, link: Link, request: RequestVote): void {
    const voterId = this.context.peers.getHello(link)?.voterId;
    this.#quorumRecovery?.onVoteRequest(link, request);
    if (voterId === undefined) return;
    // A candidate that cannot hear a healthy leader must not depose it, so even its term is ignored (rule
    // "leader stickiness"). Ignoring a request is always safe, because the network could have lost it.
    if (this.#hearsLeader(turn)) return;
    // A pre-vote only proposes a term, which no peer may have entered (rule "pre-vote").
    if (!request.preVote) this.#observeTerm(turn, request.term);
    this.#election.onVoteRequest(turn, link, voterId, request);
  }

  #hearsLeader({ now }: Turn): boolean {
    if (this.#leader) return true;
    if (!this.#follower) return false;
    const contactAt = Math.max(this.#follower.heardAt, this.#leaderBusyAt);
    return now - contactAt < this.context.options.electionTimeoutMs;
  }

  /** When data last moved on the link to the leader. Its heartbeats may be behind it (rule "busy links"). */
  get #leaderBusyAt(): number {
    const { peers } = this.context;
    const follower = this.#activeFollower;
    const link = follower && peers.findLink(follower.leaderRecord.peer);
    // A former leader may keep its link busy with other buckets.
    return link && peers.getHello(link)?.isLeader ? link.busyAt : -Infinity;
  }

  onVote(turn: Turn, link: Link, vote: Vote): void {
    this.#readSystemKeys(turn);
    if (vote.granted) this.#election.onVote(turn, link, vote);
    else if (this.#isVoterPeer(link)) this.#observeTerm(turn, vote.term);
  }

  onAppend(turn: Turn, link: Link, append: Append): void {
    const { bucket, term } = append;
    this.#observeTerm(turn, term);
    const localTerm = this.context.log.hardState.term;
    // The sender is a deposed leader. The reply acknowledges nothing, and its term makes the sender step down.
    if (term < localTerm || !link.hello) {
      turn.send(link, { type: 'appendAck', bucket, term: localTerm, last: 0, round: 0 });
      return;
    }
    const { peer, name } = link.hello;
    if (this.#follower?.leaderRecord.term !== term) this.#follower = undefined;
    // A voter votes once per term, so only a faulty peer can claim a term that already has a leader.
    const role = this.#leader ?? this.#follower;
    if (role && role.leaderRecord.peer !== peer) {
      throw new MalformedMessage('two leaders in the same term');
    }
    if (!this.#follower) {
      turn.log('info', 'leader-discovered', `${name} is the leader of bucket '${bucket}' in term ${term}`, {
        peer,
        term,
      });
      this.#follower = new Follower(this.context, { term, peer, name });
    }
    this.#follower.onAppend(turn, link, append);
    this.#election.resetTimer(turn);
  }

  onAppendAck(turn: Turn, link: Link, ack: AppendAck): void {
    // An ack from another term may refer to other entries at the same indexes.
    if (ack.term === this.#leader?.leaderRecord.term) this.#leader.onAppendAck(turn, link, ack);
    else if (this.#isVoterLink(link)) this.#observeTerm(turn, ack.term);
  }

  /** Whether this peer is an idle leader, and its heartbeat timer makes the group advance in this turn. */
  isHeartbeatDue({ now }: Turn): boolean {
    // A dirty group may have missed its turn because another group threw. It must not make that one run again.
    if (now < this.dueAt || this.isDirty) return false;
    return this.#leader?.isHeartbeatDue(now) ?? false;
  }

  /** If this peer is an idle leader, makes it send its next heartbeat in this turn. */
  requestHeartbeat(turn: Turn): void {
    if (!this.#leader?.isIdle) return;
    this.#leader.requestHeartbeat(turn);
    this.isDirty = true;
  }

  /**
   * Accepts a heartbeat that only restarts the election timer, so the group need not advance. If it returns
   * `false`, the caller must handle the heartbeat as an empty append.
   */
  tryAcceptHeartbeat(turn: Turn, link: Link, heartbeat: GroupHeartbeat, wantsAck: boolean): boolean {
    // A voter that presumes its leader dead may have entered a newer term, as a candidate.
    const follower = this.#activeFollower;
    if (!follower?.tryAcceptHeartbeat(turn, link, heartbeat, wantsAck)) return false;
    this.#election.resetTimer(turn);
    this.#schedule(turn);
    return true;
  }

  onHeartbeatAck(turn: Turn, link: Link, term: number): void {
    if (term === this.#leader?.leaderRecord.term) this.#leader.onHeartbeatAck(turn, link);
  }

  /** Unlike `#isVoterLink`, it accepts a copy of a voter, which has another voter id. */
  #isVoterPeer({ hello }: Link): boolean {
    return listVoters(this.context.log.voterSets).some(({ peer }) => peer === hello?.peer);
  }

  #isVoterLink(link: Link): boolean {
    const { log, peers } = this.context;
    return listVoters(log.voterSets).some((voter) => peers.isVoterLink(link, voter));
  }

  /**
   * Starts an election early when the last link to the leader closes. This is harmless if the leader is still
   * alive, because the pre-vote then fails.
   */
  onLinkDown(turn: Turn, link: Link): void {
    const { peers } = this.context;
    peers.remove(link);
    this.queue.dropLink(turn, link);
    const follower = this.#activeFollower;
    if (!follower || peers.findLink(follower.leaderRecord.peer)) return;
    follower.presumeLeaderDead();
    this.#election.resetTimer(turn, PRE_VOTE_DELAY_TIMEOUTS);
  }

  /** If `term` is higher than the local term, adopts it and steps down. */
  #observeTerm(turn: Turn, term: number): void {
    const { log } = this.context;
    if (term <= log.hardState.term) return;
    if (term > log.hardState.term + MAX_TERMS_AHEAD) {
      throw new MalformedMessage('term is too far ahead of the local term');
    }
    log.saveHardState(turn, { term, votedFor: null });
    // This peer is not cut off, so it will hear from the next leader.
    if (this.#leader) this.queue.declineReads();
    this.stepDown(turn);
  }

  #becomeLeader(turn: Turn, voterSets: VoterSets): void {
    const { bucket, hardState } = this.context.log;
    this.queue.failInFlight(turn);
    this.#follower = undefined;
    this.#leader = new Leader(this.context, turn, voterSets);
    turn.log(
      'info',
      'elected',
      `this peer is the leader of bucket '${bucket.name}' in term ${hardState.term}`,
      {
        term: hardState.term,
      },
    );
  }

  /** If this peer is the leader, it steps down once it has answered its commands (rule "stopping leader"). */
  resign(): void {
    if (this.#leader) this.#leader.isStopping = true;
  }

  /** Becomes a follower without a leader, and restarts the election timer. */
  stepDown(turn: Turn): void {
    const leader = this.#leader;
    this.#leader = undefined;
    this.#follower = undefined;
    this.#handler = undefined;
    this.#election.resetTimer(turn);
    // Fail the in-flight requests only if this peer was the leader. This method also runs when a new voter
    // first learns the leader's term. The requests that such a voter has forwarded are still valid.
    if (!leader) return;
    if (leader.hasResigned) this.queue.declineInFlight(turn);
    this.queue.failInFlight(turn);
    turn.log(
      'info',
      'stepped-down',
      `this peer is no longer the leader of bucket '${this.context.log.bucket.name}'`,
      {
        term: leader.leaderRecord.term,
      },
    );
  }

  /** Answers every waiting request. Call it when this peer drops its copy. */
  close(turn: Turn, error: RumeurError): void {
    this.queue.failAll(turn, error);
    this.readBarrier.failAll(turn, error);
    if (this.#quorumRecovery) turn.reply(this.#quorumRecovery.request, error);
    turn.emit({ kind: 'linksPinned', bucket: this.context.log.bucket, peers: [] });
  }

  onForward(turn: Turn, link: Link, forward: Forward): void {
    if (this.#leader && link.hello) this.#pinnedLinks.pin(turn, link.hello.peer);
    this.queue.submitForwarded(turn, link, forward);
  }

  recoverQuorum(turn: Turn, request: number, isDryRun = false): void {
    for (const { peer } of this.context.log.voters) this.#pinnedLinks.pin(turn, peer);
    if (this.#quorumRecovery) {
      turn.reply(
        request,
        new RumeurError('CATCHING_UP', 'a quorum recovery of this bucket is already in progress'),
      );
    } else {
      this.#quorumRecovery = new QuorumRecovery(this.context, turn, request, isDryRun);
    }
  }

  /** Handles timeouts, role changes and queued requests. Runs at the end of each `Replica.handle` call. */
  advance(turn: Turn): void {
    const { log, options } = this.context;
    const hasChanged = this.isDirty || log.covered !== this.#lastCovered;
    if (!hasChanged && turn.now < this.dueAt) return;
    this.isDirty = false;
    // If this method throws, wait for one heartbeat interval before retrying.
    this.dueAt = turn.now + options.heartbeatMs;
    // Every save includes the voter id, so an empty change stores a new one.
    if (log.hardState.voterId !== log.voterId) log.saveHardState(turn, {});
    if (!log.hardState.bootstrapConfig) this.bootstrapper.tryBootstrap(turn);
    this.#readSystemKeys(turn);
    if (!turn.hasWritten) this.#finishQuorumRecovery(turn);
    this.queue.wake(turn, this.#leader !== undefined);
    // Each of these steps can change the role, so the next one tests it again.
    if (!this.#leader) this.#checkElectionTimeout(turn);
    if (this.#leader) this.#runLeader(turn, this.#leader);
    if (!this.#leader) this.#forwardRequests(turn);
    this.#readSystemKeys(turn);
    log.bucket.isVoter = log.voterSets.some((voters) => voters.some(this.context.peers.isSelf));
    log.bucket.idleSince = this.queue.isEmpty ? Math.min(log.bucket.idleSince, turn.now) : Infinity;
    this.#wasJoining = log.bucket.copy === 'joining';
    this.#pinnedLinks.publish(turn);
    this.bootstrapper.announceRole(turn, this.#leader !== undefined);
    this.readBarrier.advance(turn);
    this.#schedule(turn);
  }

  #schedule(turn: Turn): void {
    this.dueAt = Math.min(
      this.#getRoleDueAt(turn),
      this.bootstrapper.poll.dueAt,
      this.queue.dueAt,
      this.readBarrier.dueAt,
      this.#pinnedLinks.dueAt,
      this.#quorumRecovery?.dueAt ?? Infinity,
    );
  }

  #getRoleDueAt({ now }: Turn): number {
    const leader = this.#leader;
    if (!leader) return this.#election.dueAt;
    if (this.#handler) return Math.min(leader.dueAt, this.#handler.dueAt);
    // The next turn can create the handler.
    if (leader.hasCommittedInTerm) return Math.min(leader.dueAt, now);
    return leader.dueAt;
  }

  #finishQuorumRecovery(turn: Turn): void {
    const quorumRecovery = this.#quorumRecovery;
    if (!quorumRecovery || turn.now < quorumRecovery.dueAt) return;
    this.#quorumRecovery = undefined;
    const hearsLeader = this.#activeRole !== undefined;
    quorumRecovery.finish(turn, this.bootstrapper, hearsLeader);
  }

  #checkElectionTimeout(turn: Turn): void {
    const isTimerStopped = this.#election.dueAt === Infinity;
    if (isTimerStopped) this.#election.resetTimer(turn);
    if (turn.now < this.#election.dueAt) return;
    const busyAt = this.#leaderBusyAt;
    if (turn.now - busyAt < this.context.options.electionTimeoutMs) {
      this.#election.resetTimer({ now: busyAt });
      return;
    }
    // After a pause, timers run before the leader's messages are read (rule "paused voter").
    const wasPaused = turn.now - this.#election.dueAt > MIN_PAUSE_MS;
    if (wasPaused && this.#activeFollower?.tryExtendWait()) {
      this.#election.resetTimer(turn, PRE_VOTE_DELAY_TIMEOUTS);
      return;
    }
    this.#follower?.presumeLeaderDead();
    this.#election.campaign(turn);
  }

  #forwardRequests(turn: Turn): void {
    // This peer may have committed its own removal in this turn.
    this.#readSystemKeys(turn);
    const { knownLeader } = this;
    const link = knownLeader && this.context.peers.findLink(knownLeader.peer);
    const isLeaderRemoved = knownLeader !== undefined && this.#isRemoved(knownLeader);
    // The leader record of a non-voter names the former leader until the next one has committed its own.
    const hasSteppedDown = this.context.peers.getHello(link)?.isLeader === false;
    this.queue.forward(turn, link, isLeaderRemoved || hasSteppedDown);
    // A leaving copy needs the leader's confirmation.
    const needsLeader = !this.queue.isEmpty || this.context.log.bucket.copy === 'leaving';
    if (knownLeader && needsLeader) this.#pinnedLinks.pin(turn, knownLeader.peer);
  }

  #isRemoved({ term, peer }: LeaderRecord): boolean {
    const { lastLeader, voters } = this.context.log;
    // Until the store has the record of this leader, it may also lack the change that made it a voter.
    return lastLeader?.term === term && !voters.some((voter) => voter.peer === peer);
  }

  #runLeader(turn: Turn, leader: Leader): void {
    // This peer has missed deletes, which its uncommitted entries could undo.
    if (this.context.log.isBehindGcWatermark) {
      this.stepDown(turn);
      return;
    }
    leader.advance(turn);
    // A leader that can send but not receive would prevent elections forever (rule "check quorum").
    if (!leader.checkQuorum(turn)) {
      this.stepDown(turn);
      return;
    }
    if (leader.hasResigned || leader.mustStepAside(turn)) {
      this.stepDown(turn);
      return;
    }
    // The handler loads its state from the store, which must hold all writes of earlier leaders (rule "leader
    // record first"). The writes of this turn reach the store only when the turn ends.
    if (leader.hasCommittedInTerm && !turn.hasWritten) {
      this.#handler ??= new ProposalHandler(this.context, leader, turn);
    }
    this.#pinnedLinks.pinSuccessors(turn);
    if (this.#handler) this.#handler.drain(turn, () => this.#takeProposal(turn));
    else leader.replicate(turn);
    // Advance again, because a group with a single voter can commit without waiting for other peers.
    leader.advance(turn);
  }

  #takeProposal(turn: Turn): PendingProposal | undefined {
    const proposal = this.queue.next();
    // In a partial view, the proposed voters may not be neighbours yet.
    if (proposal?.command.do === 'voters') {
      for (const peer of proposal.command.peers) this.#pinnedLinks.pin(turn, peer);
    }
    return proposal;
  }

  #readSystemKeys(turn: Turn): void {
    const { log } = this.context;
    if (log.covered === this.#lastCovered) return;
    this.#lastCovered = log.covered;
    const before = log.voters;
    if (!log.refresh(turn)) return;
    reportProgress(this.context, turn);
    const { voters, bucket } = log;
    const assigned = listAssigned(this.context);
    // A removed voter may return if the placement caused its removal. A joining copy cannot know the cause of
    // the old changes that it replays, so it lets all removed voters return.
    for (const { peer } of before) {
      const isMisplaced = assigned !== undefined && !assigned.includes(peer);
      const mayReturn = this.#wasJoining || isMisplaced;
      this.context.peers.pastVoters.set(peer, { mayReturn });
    }
    // This overwrites the entries of the peers that are still voters.
    for (const { peer } of voters) this.context.peers.pastVoters.set(peer, { mayReturn: false });
    if (voters.length === before.length || hasVacancy(this.context, voters)) return;
    const warning = describeEvenVoters(voters.length);
    if (warning !== undefined) turn.log('warn', 'even-voters', `bucket '${bucket.name}': ${warning}`);
  }
}
