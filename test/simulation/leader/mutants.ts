/** A rule of docs/internals/consensus.md taken out of the product's own source: a seed must fail, for the reason that the rule is there for. */
export interface Mutant {
  readonly name: string;
  /** In `src/replica/consensus`; each text stands there exactly once. */
  readonly patches: readonly (readonly [file: string, text: string, instead: string])[];
  readonly found: RegExp;
}

/** Two histories. */
const SPLIT = /one write a dot|one leader a term|acknowledged is kept|linearizable/;

const mutant = (name: string, found: RegExp, ...patches: Mutant['patches']): Mutant => ({
  name,
  found,
  patches,
});

const RANK = 'log.compareLog(request) >= 0';

export const MUTANTS: readonly Mutant[] = [
  mutant('1: answers before the disk has it', SPLIT, [
    'raft-log',
    'this.#awaitedMark <= this.#flushedMark',
    'true',
  ]),
  mutant('2: votes for who has less', SPLIT, ['election', RANK, 'true']),
  mutant('3: the longer tail wins', SPLIT, ['election', RANK, 'request.last >= log.lastIndex']),
  mutant('4: a majority of those who can be reached', SPLIT, [
    'election',
    'const { voterSets, lastIndex, bucket, hardState } = log;',
    'const { lastIndex, bucket, hardState } = log, voterSets = log.voterSets.map((list) => list.filter(peers.isConnected));',
  ]),
  mutant('5: half a tail under the new term', SPLIT, [
    'leader',
    'this.#uncommitted.filter(({ last }) => last > base)',
    'this.#uncommitted.filter(({ last }) => last > base).slice(0, link === progress.link ? Infinity : 1)',
  ]),
  mutant('6: applies what is not decided', /one write a dot/, [
    'follower',
    'filter(({ last }) => last <= upTo)',
    'slice()',
  ]),
  mutant('7: answers when its number is decided', /acknowledged is kept/, [
    'leader',
    'one.upTo > this.#commitIndex || one.round > answered',
    'one.upTo > this.#context.log.commitIndex || (one.upTo <= this.#commitIndex && one.round > answered)',
  ]),
  mutant('8: judges before its first write is decided', /conditions|once|one holder/, [
    'leader',
    'this.#commitIndex >= this.#firstIndex',
    'true',
  ]),
  mutant('9: reads without a round', /linearizable/, ['leader', ' || one.round > answered', '']),
  mutant('9: a follower reads before it has what the leader had', /linearizable/, [
    'proposals/proposal-queue',
    'this.#readBarrier.raiseReadIndex(upTo);',
    '',
  ]),
  mutant('10: refuses at once', /conditions/, [
    'proposals/proposal-handler',
    'else leader.whenConfirmed(answer);',
    'else if (outcome instanceof Error) answer(turn); else leader.whenConfirmed(answer);',
  ]),
  mutant(
    '11: stamps are times',
    /never was|conditions|all hold the same/,
    [
      'leader',
      'this.pending = new PendingState(log, core);',
      'this.pending = new PendingState(log, core); this.pending.wall = BigInt(turn.wall) << 16n;',
    ],
    ['proposals/pending-state', 'toIndexStamp(seq, false)', 'this.wall + toIndexStamp(seq, false)'],
    ['proposals/pending-state', 'toIndexStamp(one.seq, true)', 'this.wall + toIndexStamp(one.seq, true)'],
  ),
  mutant('12: reads over a gap', /never was/, ['raft-log', 'commitIndex !== (covered.at(-1) ?? 0) || ', '']),
  mutant('12: reads half a transaction', /transactions whole/, [
    'raft-log',
    'newest && !endsTransaction(newest.stamp)',
    'false',
  ]),
  mutant('13: a damaged store votes on', SPLIT, [
    'raft-log',
    'stored !== undefined || !core.isRecovered',
    'false',
  ]),
  mutant('14: the new list alone decides', SPLIT, ['leader', '[...this.voterSets, voters]', '[voters]']),
  mutant('14: a candidate goes by the old list alone', SPLIT, [
    'raft-log',
    '!has(this.covered, seq)',
    'false',
  ]),
  mutant(
    '14: a second change begins before the first is decided',
    SPLIT,
    ['proposals/proposal-handler', 'if (next)\n      throw', 'if (false) throw'],
    ['leader', '[...this.voterSets, voters]', '[this.voterSets.at(-1), voters]'],
  ),
  mutant('15: no pre-vote', /a sound leader stays/, ['election', 'preVote = true', 'preVote = false']),
  mutant('16: votes while it hears a leader', /a sound leader stays/, ['raft-group', ' || hearsLeader', '']),
  mutant('17: never steps down', /a deaf leader goes/, [
    'leader',
    'now - heardAt < 2 * options.electionTimeoutMs',
    'true',
  ]),
  mutant('18: equal time-outs', /goes on|is replaced/, ['election', 'core.random.float() / 2', '1 / 4']),
  mutant(
    '19: locks end by the wall clock',
    /one holder a lock/,
    ['proposals/locks', '#grantAndExpire({ now }: Turn', '#grantAndExpire({ now, wall }: Turn'],
    ['proposals/locks', 'until]) => until <= now', 'until]) => until <= wall - 1_700_000_000_000'],
  ),
  mutant('19: a new leader does not start the time anew', /one holder a lock/, [
    'proposals/locks',
    '[holder, now + holder.ttlMs]',
    '[holder, now]',
  ]),
  mutant('20: a founding is told before the disk has it', /founding/, [
    'bootstrapper',
    'this.#isUnflushed = true;',
    'this.#sendHelloToAll(turn);',
  ]),
  mutant('21: a vote is that of whose seat is claimed', SPLIT, [
    'bootstrapper',
    "!hello.seat.startsWith(link.hello?.peer ?? '')",
    'false',
  ]),
  mutant('22: ids of callers are not looked up', /once/, [
    'proposals/transaction',
    'if (known) return known.outcome;',
    '',
  ]),
  mutant('22: a rejection is not recorded', /one outcome/, [
    'proposals/transaction',
    'if (isFinalRejection(error)) commit([], error);',
    '',
  ]),
  mutant('22: a no-op is not recorded', /one outcome/, [
    'proposals/transaction',
    'commit(entries, rows);',
    'if (entries.length > 0) commit(entries, rows);',
  ]),
  mutant('22: a rejection is returned before its record is decided', /one outcome/, [
    'proposals/proposal-handler',
    ' && !(outcome instanceof RumeurError)',
    '',
  ]),
  mutant('not promised: a voter lies, and votes twice', /one leader a term/, [
    'election',
    '(votedFor ?? voterId) === voterId',
    'true',
  ]),
];
