import type { SourcePatch } from '../source-patches.ts';

export interface BucketMutant {
  readonly name: string;
  /** The scenario that must fail. */
  readonly scenario: string;
  readonly patches: readonly SourcePatch[];
}

const mutant = (name: string, scenario: string, ...patch: SourcePatch): BucketMutant => ({
  name,
  scenario,
  patches: [patch],
});

const STORED = 'replica/placement/stored-statements';

export const MUTANTS: readonly BucketMutant[] = [
  mutant(
    'new series: it follows from the peer id',
    'rolled-back disk',
    'replica/placement/placement',
    'new BucketIds(core.random)',
    'new BucketIds({ integer: () => core.self.peer.charCodeAt(0) % 36 })',
  ),
  mutant(
    'exact ranges: a deletion covers all lower serials',
    'long partition',
    STORED,
    '[serial, serial]',
    '[1, serial]',
  ),
  mutant(
    'exact ranges: a missing definition causes a wipe',
    'lost statements',
    'replica/placement/copy-lifecycle',
    'catalog.isDeleted(parseStoredName(name))',
    "name.includes('@') && !catalog.findOwner(name)",
  ),
  mutant(
    'permanent delete: a late update counts',
    'old peer',
    'model/placement/catalog',
    'if (this.isDeleted(statement)) return false;',
    'if (this.isDeleted(statement)) this.deleted = new DeletedSerials();',
  ),
  mutant('replace: deletions are not merged', 'old peer', STORED, 'this.#fold(statement)', 'statement'),
  mutant('replace: old revisions stay', 'many updates', STORED, 'supersedes(statement, stored)', 'false'),
  mutant(
    'replace: late statements stay',
    'old peer',
    STORED,
    'if (this.#catalog.isDeleted(stored)) return true;',
    '',
  ),
  mutant(
    'replace: a future timestamp blocks a change',
    'corrected clock',
    STORED,
    'if (!isStored()) this.#write(turn, entries);',
    '',
  ),
];
