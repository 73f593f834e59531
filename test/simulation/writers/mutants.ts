import type { SourcePatch } from '../source-patches.ts';

export interface WriterMutant {
  readonly name: string;
  /** The kinds of violation that reveal it. */
  readonly expected: RegExp;
  readonly patches: readonly SourcePatch[];
}

const mutant = (name: string, expected: RegExp, ...patches: SourcePatch[]): WriterMutant => ({
  name,
  expected,
  patches,
});

const POOL = 'replica/writer-ids/writer-pool';
const REUSE = 'replica/writer-ids/writer-reuse';
const BORROWER = 'replica/writer-ids/borrower';
const GATE = 'replica/writer-ids/write-gate';
const DETECTOR = 'replica/writes/rollback-detector';
const TOMBSTONES = 'replica/membership/counter-tombstones';
const OWN = 'replica/core/own-writer-id';

export const MUTANTS: readonly WriterMutant[] = [
  mutant('deleted counters: readers subtract nothing', /total/, [
    'model/policies/counter-deletes',
    'if (!deleted) return stored;',
    'return stored;',
  ]),
  mutant('deleted counters: a restart from zero is ignored', /total/, [
    'model/policies/counter-total',
    'earlier.seq > start',
    'true',
  ]),
  mutant('deleted counters: a survivor does not keep the tombstone', /total/, [
    TOMBSTONES,
    'if (hasSurvivors) return true;',
    '',
  ]),
  mutant('deleted counters: no peer writes a pinned copy', /total/, [
    TOMBSTONES,
    'if (!lacksPin(turn, bucket, tombstone))',
    'if (true)',
  ]),
  mutant('deleted counters: a pinned copy does not wait', /total/, [
    TOMBSTONES,
    '!bucket.vector.covers(pin)',
    'false',
  ]),
  mutant('deleted counters: a pinned copy takes a new id', /piled up/, [
    TOMBSTONES,
    'if (core.awaitsWriterId) return;',
    '',
  ]),
  mutant('deleted counters: there is no grace period', /total/, [
    TOMBSTONES,
    'return isInGracePeriod(core, members, turn, tombstone);',
    'return false;',
  ]),
  mutant('one holder: a lender keeps the id', /reused/, [
    POOL,
    'this.#discard((held) => held === writer);',
    'if (hasLaterWrites(this.#core, writer)) this.#discard((held) => held === writer);',
  ]),
  mutant('one holder: the disk of a member keeps the id', /reused/, [
    REUSE,
    'switchWriterId(core, core.random.id() as WriterId);',
    '',
  ]),
  mutant('one holder: a temporary peer resumes its stored id', /reused/, [
    'replica/replica',
    'settings.temporary ? (random.id() as WriterId) : stored.writerId',
    'stored.writerId',
  ]),
  mutant('last seqs: a borrower relies on its vector', /reused/, [
    BORROWER,
    'switchWriterId(core, writerId, lastSeqs);',
    'switchWriterId(core, writerId);',
  ]),
  mutant('last seqs: a peer hands in only those of its open buckets', /reused/, [
    OWN,
    'new Map<BucketName, number>(core.writerHistory.lastSeqs)',
    'new Map()',
  ]),
  mutant('last seqs: they are not stored', /reused/, [
    'replica/state/writer-history',
    'if (!this.#hasChanged) return undefined;',
    'return { writerId, lastSeqs: [] };',
  ]),
  mutant('clock: a borrower keeps its own', /stamp/, [BORROWER, 'core.clock.observe(stamp);', '']),
  mutant('own writes: a borrower counts without them', /total/, [
    'replica/writes/local-writer',
    'if (!incomplete) return;',
    'return;',
  ]),
  mutant('own writes: a lender does not check them', /lent/, [
    POOL,
    'isAhead || !this.#hasAllWrites(writer)',
    'isAhead',
  ]),
  mutant('catch-up: an old disk counts at once', /total/, [
    BORROWER,
    'if (!this.#catchUp) return false;',
    'return false;',
  ]),
  mutant('delay: the first write does not wait', /piled up/, [
    GATE,
    'if (this.#core.awaitsWriterId) return true;',
    '',
  ]),
  mutant('delay: the search has no deadline', /hang/, [BORROWER, 'turn.now + SEARCH_TIMEOUT_MS', 'Infinity']),
  mutant('pools: a stopping lender drops its ids', /piled up/, [REUSE, 'this.pool.takeAll()', '[]']),
  mutant('pools: they are not balanced', /piled up/, [REUSE, 'this.#balance(turn);', '']),
  mutant('tree: a borrower keeps the tree of the last holder', /not pushed/, [
    'replica/broadcast/plumtree',
    'isStar && from === undefined',
    'false',
  ]),
  mutant('rollback: writes in buckets without evidence get new timestamps', /stamp/, [
    'replica/writes/local-writer',
    '|| !hasEvidence',
    '',
  ]),
  mutant('rollback: writes are pushed before the first vector', /total/, [
    'replica/broadcast/eager-push',
    'bucket.withholdsWrites',
    'false',
  ]),
  mutant('rollback: only buckets with evidence are reissued', /total/, [
    'replica/writes/local-writer',
    '[...this.#core.buckets.values()].map((bucket) => ({',
    '[...withEvidence].map((bucket) => ({',
  ]),
  mutant('rollback: a reissued total counts twice', /total/, [
    'model/policies/counter-total',
    'entry.seq > lastSeq',
    'true',
  ]),
  mutant('purge: it counts as a divergence', /divergence/, [
    'replica/core/bucket-state',
    'bucket.mayHavePurged &&',
    'false &&',
  ]),
  mutant('purge: it does not spread', /diverged/, [
    'replica/repair/repair',
    "this.#initiator.start(turn, link, bucket, 'purge');",
    '',
  ]),
  mutant('rollback: a past neighbour rules it out', /total/, [DETECTOR, 'if (isFirstWrite', 'if (false']),
];
