import type { SourcePatch } from '../source-patches.js';

/** A source patch that breaks one rule of docs/internals/placement.md. */
export interface PlacementMutant {
  readonly name: string;
  /** The kinds of violation that the patch must cause. */
  readonly expected: RegExp;
  /** A seed that found the mutant. */
  readonly seed: number;
  readonly patches: readonly SourcePatch[];
}

const mutant = (
  name: string,
  expected: RegExp,
  seed: number,
  ...patches: SourcePatch[]
): PlacementMutant => ({
  name,
  expected,
  seed,
  patches,
});

const [LIFECYCLE, QUERIES, COPIES] = [
  'replica/placement/copy-lifecycle',
  'replica/placement/copy-queries',
  'replica/placement/local-copies',
];

export const MUTANTS: readonly PlacementMutant[] = [
  mutant('unique ids: two definitions of a name get the same id', /mixed/, 2, [
    'replica/placement/bucket-changes',
    'random.integer(0, 35)',
    '(0)',
  ]),
  mutant('durable catalog: a change is acknowledged before the flush', /lost|deleted bucket/, 92, [
    'replica/placement/placement',
    'this.#flushing.push({ mark: turn.requestFlush(this.#core), request, definition });',
    "turn.reply(request, { kind: 'bucketChanged', definition });",
  ]),
  mutant('permanent delete: a later definition restores the bucket', /deleted bucket/, 50, [
    'model/placement/catalog',
    'if (this.#deleted.has(key)) return false;',
    'this.#deleted.delete(key);',
  ]),
  mutant('wipe: a deleted bucket stays in the store', /not wiped/, 1, [
    COPIES,
    "turn.putCopy({ bucket: name, state: 'deleted' });",
    '',
  ]),
  mutant(
    'one initial holder: every peer starts an empty copy that serves',
    /not found/,
    1,
    [LIFECYCLE, 'definition.initialHolder === self.peer', 'true'],
    [LIFECYCLE, 'isRecovered && !this.#isCompleteAnywhere(name)', 'isRecovered'],
  ),
  mutant('catch-up: a copy serves before it has the reported writes', /not found/, 1, [
    LIFECYCLE,
    '.within(bucket.vector)',
    ' !== undefined',
  ]),
  mutant(
    'complete source: a copy catches up with a joining copy',
    /not found/,
    15,
    [QUERIES, "(shared.get(bucket.name) ?? 'joining') !== 'joining'", 'shared.has(bucket.name)'],
    [QUERIES, "bucket.copy === 'joining' || ", ''],
  ),
  mutant('stored state: a joining copy serves after a restart', /not found/, 6, [
    COPIES,
    "copy.state === 'joining' ? 'joining' : 'serving'",
    "'serving'",
  ]),
];
