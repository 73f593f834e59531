/** A rule of docs/LEADER.md taken out of the product's own source: a seed must fail, for the reason that the rule is there for. */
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

const RANK = 'ledger.rank(ballot) >= 0';

export const MUTANTS: readonly Mutant[] = [
  mutant('1: answers before the disk has it', SPLIT, ['ledger', 'this.#awaited <= this.#flushed', 'true']),
  mutant('2: votes for who has less', SPLIT, ['election', RANK, 'true']),
  mutant('3: the longer tail wins', SPLIT, ['election', RANK, 'ballot.last >= ledger.last']),
  mutant('4: a majority of those who can be reached', SPLIT, [
    'election',
    'const { lists, last, bucket, pledge } = ledger;',
    'const { last, bucket, pledge } = ledger, lists = ledger.lists.map((list) => list.filter(company.isPresent));',
  ]),
  mutant('5: half a tail under the new term', SPLIT, [
    'leader',
    'this.#tail.filter(({ last }) => last > base)',
    'this.#tail.filter(({ last }) => last > base).slice(0, link === progress.link ? Infinity : 1)',
  ]),
  mutant('6: applies what is not decided', /one write a dot/, [
    'follower',
    'filter(({ last }) => last <= upTo)',
    'slice()',
  ]),
  mutant('7: answers when its number is decided', /acknowledged is kept/, [
    'leader',
    'one.upTo > this.#decided || one.round > answered',
    'one.upTo > this.#hall.ledger.decided || (one.upTo <= this.#decided && one.round > answered)',
  ]),
  mutant('8: judges before its first write is decided', /conditions|once|one holder/, [
    'leader',
    'this.#decided >= this.#first',
    'true',
  ]),
  mutant('9: reads without a round', /linearizable/, ['leader', ' || one.round > answered', '']),
  mutant('9: a follower reads before it has what the leader had', /linearizable/, [
    'desk',
    'this.#readers.expect(upTo);',
    '',
  ]),
  mutant('10: refuses at once', /conditions/, [
    'office',
    'else leader.whenCertain(answer);',
    'else if (outcome instanceof Error) answer(turn); else leader.whenCertain(answer);',
  ]),
  mutant(
    '11: stamps are times',
    /never was|conditions|all hold the same/,
    [
      'leader',
      'this.draft = new Draft(ledger, core);',
      'this.draft = new Draft(ledger, core); this.draft.wall = BigInt(turn.wall) << 16n;',
    ],
    ['draft', 'stampOfWrite(seq, false)', 'this.wall + stampOfWrite(seq, false)'],
    ['draft', 'stampOfWrite(one.seq, true)', 'this.wall + stampOfWrite(one.seq, true)'],
  ),
  mutant('12: reads over a gap', /never was/, ['ledger', 'decided !== (covered.at(-1) ?? 0) || ', '']),
  mutant('12: reads half a transaction', /transactions whole/, [
    'ledger',
    'newest && !endsTransaction(newest.stamp)',
    'false',
  ]),
  mutant('13: a damaged store votes on', SPLIT, ['ledger', 'stored !== undefined || !core.isWhole', 'false']),
  mutant('14: the new list alone decides', SPLIT, ['leader', '[...this.lists, voters]', '[voters]']),
  mutant('14: a candidate goes by the old list alone', SPLIT, ['ledger', '!has(this.covered, seq)', 'false']),
  mutant(
    '14: a second change begins before the first is decided',
    SPLIT,
    ['office', 'if (coming)\n      throw', 'if (false) throw'],
    ['leader', '[...this.lists, voters]', '[this.lists.at(-1), voters]'],
  ),
  mutant('15: no pre-vote', /a sound leader stays/, ['election', 'preVote = true', 'preVote = false']),
  mutant('16: votes while it hears a leader', /a sound leader stays/, ['assembly', ' || hearsLeader', '']),
  mutant('17: never steps down', /a deaf leader goes/, [
    'leader',
    'now - heardAt < 2 * options.electionTimeoutMs',
    'true',
  ]),
  mutant('18: equal time-outs', /goes on|is replaced/, ['election', 'core.random.float() / 2', '1 / 4']),
  mutant(
    '19: locks end by the wall clock',
    /one holder a lock/,
    ['locks', '#settle({ now }: Turn', '#settle({ now, wall }: Turn'],
    ['locks', 'until]) => until <= now', 'until]) => until <= wall - 1_700_000_000_000'],
  ),
  mutant('19: a new leader does not start the time anew', /one holder a lock/, [
    'locks',
    '[holder, now + holder.ttlMs]',
    '[holder, now]',
  ]),
  mutant('20: a founding is told before the disk has it', /founding/, [
    'founder',
    'this.#isSecret = true;',
    'this.#tellAll(turn);',
  ]),
  mutant('21: a vote is that of whose seat is claimed', SPLIT, [
    'founder',
    "!said.seat.startsWith(link.hello?.peer ?? '')",
    'false',
  ]),
  mutant('22: ids of callers are not looked up', /once/, [
    'transaction',
    'if (known) return known.outcome;',
    '',
  ]),
  mutant('22: a rejection is not recorded', /one outcome/, [
    'transaction',
    'if (isFinalRejection(error)) commit([], error);',
    '',
  ]),
  mutant('22: a no-op is not recorded', /one outcome/, [
    'transaction',
    'commit(entries, rows);',
    'if (entries.length > 0) commit(entries, rows);',
  ]),
  mutant('22: a rejection is returned before its record is decided', /one outcome/, [
    'office',
    ' && !(outcome instanceof RumeurError)',
    '',
  ]),
  mutant('not promised: a voter lies, and votes twice', /one leader a term/, [
    'election',
    '(votedFor ?? seat) === seat',
    'true',
  ]),
];
