/**
 * A source patch that breaks one rule of docs/internals/consensus.md. Some seed must then fail with a
 * violation that matches `expected`.
 */
export interface LeaderMutant {
  readonly name: string;
  /**
   * The text replacements to apply. File paths are relative to `src/replica/consensus`. Each `text` must
   * occur exactly once in its file.
   */
  readonly patches: readonly (readonly [file: string, text: string, replacement: string])[];
  readonly expected: RegExp;
}

/** Violations that show two conflicting histories. */
const SPLIT_BRAIN = /conflicting commits|two leaders|lost ack|linearizable/;

const TWO_GROUPS = /bootstrap config|group-id-mismatch|two leaders/;

const mutant = (name: string, expected: RegExp, ...patches: LeaderMutant['patches']): LeaderMutant => ({
  name,
  expected,
  patches,
});

const LOG_IS_UP_TO_DATE = 'log.compareLog(request) >= 0';

/** Member records usually reveal a holder too, but they may arrive late. This patch simulates that delay. */
const NO_MEMBER_RECORDS = ['bootstrap-checks', 'isAbsent(context, holder)', 'false'] as const;

/** The poll hides some faults of a selection. Lists of voters keep it, or this patch alone would fail a seed. */
const NO_POLL = [
  'bootstrapper',
  'this.poll.advance(turn)',
  '(this.#context.options.voterCount ? undefined : this.poll.advance(turn))',
] as const;

/** These seeds detect the mutants that few seeds detect. Trying them first saves most of the search. */
export const KNOWN_SEEDS = [51, 98, 105, 110, 112, 147, 210, 213, 256, 322, 491, 994];

export const MUTANTS: readonly LeaderMutant[] = [
  mutant('persist before reply: replies before the flush', SPLIT_BRAIN, [
    'raft-log',
    'this.#awaitedMark <= this.#flushedMark',
    'true',
  ]),
  mutant('election restriction: votes for a candidate that is behind', SPLIT_BRAIN, [
    'election',
    LOG_IS_UP_TO_DATE,
    'true',
  ]),
  mutant('term before length: the longer log wins', SPLIT_BRAIN, [
    'election',
    LOG_IS_UP_TO_DATE,
    'request.last >= log.lastIndex',
  ]),
  mutant('configured majority: counts only reachable voters', SPLIT_BRAIN, [
    'election',
    'recoveringVoters ?? log.voterSets',
    'log.voterSets.map((list) => list.filter(peers.isConnected))',
  ]),
  mutant('atomic log replacement: sends only some uncommitted entries', SPLIT_BRAIN, [
    'leader',
    'this.#uncommitted.filter(({ last }) => last > base)',
    'this.#uncommitted.filter(({ last }) => last > base).slice(0, link === progress.link ? Infinity : 1)',
  ]),
  mutant('commit before apply: applies uncommitted entries', /conflicting commits/, [
    'follower',
    'filter(({ last }) => last <= upTo)',
    'slice()',
  ]),
  mutant("own commit index: acknowledges by another leader's commit", /lost ack/, [
    'leader',
    'waiter.upTo > this.#commitIndex || waiter.round > ackedRound',
    'waiter.upTo > this.#context.log.commitIndex || (waiter.upTo <= this.#commitIndex && waiter.round > ackedRound)',
  ]),
  mutant('leader record first: serves before its first commit', /conditions|duplicate write|lock exclusion/, [
    'leader',
    'this.#commitIndex >= this.firstIndex',
    'true',
  ]),
  mutant('read barrier: reads without a heartbeat round', /linearizable/, [
    'leader',
    ' || waiter.round > ackedRound',
    '',
  ]),
  mutant('read barrier: a follower reads before it has caught up', /linearizable/, [
    'proposals/proposal-queue',
    'this.#readBarrier.raiseReadIndex(upTo);',
    '',
  ]),
  mutant('confirmed rejection: rejects immediately', /conditions/, [
    'proposals/proposal-handler',
    'leader.whenConfirmed(respond, isLazy);',
    'if (!isLazy && outcome instanceof Error) respond(turn); else leader.whenConfirmed(respond, isLazy);',
  ]),
  mutant(
    'logical timestamps: uses wall-clock timestamps',
    /inconsistent read|conditions|not converged/,
    [
      'leader',
      'this.pending = new PendingState(log, core);',
      'this.pending = new PendingState(log, core); this.pending.wall = BigInt(turn.wall) << 16n;',
    ],
    ['proposals/pending-state', 'toIndexStamp(seq, false)', 'this.wall + toIndexStamp(seq, false)'],
    [
      'proposals/pending-state',
      'toIndexStamp(entry.seq, isLast)',
      'this.wall + toIndexStamp(entry.seq, isLast)',
    ],
  ),
  mutant('gap-free reads: reads across a gap', /inconsistent read/, [
    'raft-log',
    'commitIndex !== highest(covered)',
    'false',
  ]),
  mutant('gap-free reads: reads part of a transaction', /partial transaction/, [
    'raft-log',
    'newest && !endsTransaction(newest.stamp)',
    'false',
  ]),
  mutant('voter identity: a corrupted store keeps voting', SPLIT_BRAIN, [
    'raft-log',
    'stored !== undefined || !core.isRecovered',
    'false',
  ]),
  mutant('joint consensus: the new voters commit alone', SPLIT_BRAIN, [
    'leader',
    '[...this.voterSets, voters]',
    '[voters]',
  ]),
  mutant('joint consensus: a candidate counts only the old voters', SPLIT_BRAIN, [
    'raft-log',
    '!has(this.covered, seq)',
    'false',
  ]),
  mutant(
    'joint consensus: a second change starts before the first is committed',
    SPLIT_BRAIN,
    ['proposals/proposal-handler', 'if (next) {', 'if (false) {'],
    ['leader', '[...this.voterSets, voters]', '[this.voterSets.at(-1), voters]'],
  ),
  mutant('pre-vote: skips the pre-vote', /healthy leader lost/, [
    'election',
    'preVote = true',
    'preVote = false',
  ]),
  mutant('leader stickiness: votes despite a live leader', /healthy leader lost/, [
    'raft-group',
    'this.#hearsLeader(turn)',
    'false',
  ]),
  mutant('check quorum: never steps down', /isolated leader stays/, [
    'leader',
    'now - heardAt < 2 * options.electionTimeoutMs',
    'true',
  ]),
  mutant('check quorum: an idle leader asks for no acks', /healthy leader lost/, [
    'heartbeat-outbox',
    'if (wantsAck) message.wantsAck = true;',
    '',
  ]),
  mutant('randomized timeouts: uses equal timeouts', /no progress|not replaced/, [
    'election',
    'core.random.float() / 2',
    '1 / 4',
  ]),
  mutant(
    'lease restart: locks expire by the wall clock',
    /lock exclusion/,
    ['proposals/lock-table', '#grantAndExpire({ now }: Turn', '#grantAndExpire({ now, wall }: Turn'],
    ['proposals/lock-table', 'until]) => until <= now', 'until]) => until <= wall - 1_700_000_000_000'],
  ),
  mutant('lease restart: a new leader does not restart the TTL', /lock exclusion/, [
    'proposals/lock-table',
    '[holder, now + holder.ttlMs]',
    '[holder, now]',
  ]),
  mutant(
    'durable bootstrap: the bootstrap config is sent before it is flushed',
    /bootstrap config|group-id-mismatch/,
    ['bootstrapper', 'this.#isUnflushed = true;', 'this.#sendHelloToAll(turn);'],
  ),
  mutant('replicated outcomes: ignores idempotency keys', /duplicate write/, [
    'proposals/execute-transaction',
    'if (recorded) return recorded.outcome;',
    '',
  ]),
  mutant('replicated outcomes: a rejection is not recorded', /inconsistent retry/, [
    'proposals/execute-transaction',
    'if (isFinalRejection(error)) commit([], error);',
    '',
  ]),
  mutant('replicated outcomes: a no-op is not recorded', /inconsistent retry/, [
    'proposals/execute-transaction',
    'commit(entries, rows);',
    'if (entries.length > 0) commit(entries, rows);',
  ]),
  mutant(
    'replicated outcomes: a rejection is returned before its record is committed',
    /inconsistent retry/,
    ['proposals/proposal-handler', ' && !(outcome instanceof RumeurError)', ''],
  ),
  mutant('monotonic selection: forgets the selected voters', TWO_GROUPS, NO_POLL, NO_MEMBER_RECORDS, [
    'voter-selection',
    '...absent, ',
    '',
  ]),
  mutant('monotonic selection: proposes before the flush', TWO_GROUPS, [
    'voter-selection',
    '!log.isDurable',
    'false',
  ]),
  mutant('meet before bootstrap: ignores dials in progress', TWO_GROUPS, [
    'bootstrap-checks',
    'if (address.failures === 0) return STILL_CONNECTING;',
    'if (address.failures === 0) continue;',
  ]),
  mutant('meet before bootstrap: ignores an unreachable seed', TWO_GROUPS, [
    'bootstrap-checks',
    '!isAwaited(core, address)',
    '!isAwaited(core, address) || address.failures > 0',
  ]),
  mutant(
    'meet before bootstrap: ignores a missing voterHello',
    TWO_GROUPS,
    NO_MEMBER_RECORDS,
    NO_POLL,
    ['bootstrap-checks', 'options.voterCount === undefined', 'true'],
    ['bootstrap-checks', '!peers.getHello(link)', 'false'],
  ),
  mutant('poll before bootstrap: does not poll', TWO_GROUPS, [
    'bootstrapper',
    'this.poll.advance(turn)',
    'undefined',
  ]),
  mutant('poll before bootstrap: ignores a concurrent poll', TWO_GROUPS, [
    'bootstrap-poll',
    'if (!this.#running) return undefined;',
    'return undefined;',
  ]),
  mutant('poll before bootstrap: ignores a silent holder', TWO_GROUPS, [
    'bootstrap-checks',
    'replies.has(peer)',
    'true',
  ]),
  mutant('poll before bootstrap: awaits only its own neighbours', TWO_GROUPS, [
    'bootstrap-poll',
    'if (!replies.has(peer)) awaited.add(peer);',
    'if (replies.size === 1) awaited.add(peer);',
  ]),
  mutant('replace only the dead: does not wait for the eviction', /live voter replaced/, [
    'voter-maintenance',
    '!record || isEvicted(record)',
    'true',
  ]),
  mutant('replace only the dead: ignores a refutation', /live voter replaced/, [
    '../membership/replaced-members',
    'previouslyReported.get(record.peer) === record.number',
    'previouslyReported.has(record.peer)',
  ]),
  mutant('catch up first: adds an empty peer', /before it caught up/, [
    'voter-maintenance',
    'prefix(covered) >= leader.firstIndex',
    'true',
  ]),
  mutant('cautious changes: starts a second change', /overlapping voter changes/, [
    'voter-maintenance',
    'if (next) return;',
    '',
  ]),
  mutant('cautious changes: starts without a majority', /without a majority/, [
    'voter-maintenance',
    'peers.isConnected(voter) && !context.isSuspect(voter.peer)',
    'true',
  ]),
  mutant('cautious changes: adds a temporary peer', /temporary voter/, [
    'group-context',
    '!this.isTemporary(peer)',
    'true',
  ]),
  mutant('cautious changes: adds a removed voter again', /removed voter added again/, [
    'voter-maintenance',
    'pastVoter !== undefined && !pastVoter.mayReturn',
    'false',
  ]),
  mutant('outside the fault model: a voter votes twice', /two leaders/, [
    'election',
    'votedFor === null || votedFor === candidateId',
    'true',
  ]),
];
