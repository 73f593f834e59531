import type { SourcePatch } from '../source-patches.js';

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
const SIGNED = 'replica/placement/signed-statements';
const REDUNDANT = 'replica/placement/redundant-records';

export const MUTANTS: readonly BucketMutant[] = [
  mutant(
    'new series: it follows from the peer id',
    'plain: rolled-back disk',
    'replica/placement/placement',
    'new BucketIds(core.random)',
    'new BucketIds({ integer: () => core.self.peer.charCodeAt(0) % 36 })',
  ),
  mutant(
    'exact ranges: a deletion covers all lower serials',
    'plain: long partition',
    STORED,
    '[serial, serial]',
    '[1, serial]',
  ),
  mutant(
    'exact ranges: a missing definition causes a wipe',
    'plain: lost statements',
    'replica/placement/copy-lifecycle',
    'catalog.isDeleted(parseStoredName(name))',
    "name.includes('@') && !catalog.findOwner(name)",
  ),
  mutant(
    'permanent delete: a late update counts',
    'plain: old peer',
    'model/placement/catalog',
    'if (this.isDeleted(statement)) return false;',
    'if (this.isDeleted(statement)) this.deleted.clear();',
  ),
  mutant('replace: deletions are not merged', 'plain: old peer', STORED, 'this.#fold(added)', 'added'),
  mutant(
    'replace: old revisions stay',
    'plain: many updates',
    STORED,
    'supersedes(statement, stored) ||',
    '',
  ),
  mutant(
    'replace: late statements stay',
    'plain: old peer',
    STORED,
    'if (this.#catalog.isDeleted(stored)) return true;',
    '',
  ),
  mutant(
    'replace: a future timestamp blocks a change',
    'plain: corrected clock',
    STORED,
    'if (!isStored()) this.write(turn, [entry]);',
    '',
  ),
  mutant(
    'discard: layouts stay',
    'secure: changing holders',
    REDUNDANT,
    "kind === 'settle') return true;",
    "kind === 'settle') return false;",
  ),
  mutant(
    'discard: deleted definitions stay',
    'secure: old peer',
    REDUNDANT,
    'catalog.isDeleted(subject)',
    'false',
  ),
  mutant(
    'same signer: any key replaces a record',
    'secure: evictions of two keys',
    REDUNDANT,
    'next.by === current.by',
    'true',
  ),
  mutant(
    'agreed statements: none is signed again',
    'secure: two evictions of one key',
    SIGNED,
    'listAgreedStatements(trust)',
    '[]',
  ),
  mutant(
    'agreed statements: one evictor is enough',
    'secure: two evictions of one key',
    REDUNDANT,
    'listed.includes(record)',
    'true',
  ),
  mutant(
    'agreed statements: the thief has a say',
    'secure: thief evicts itself',
    REDUNDANT,
    'by !== signer',
    'true',
  ),
  mutant('fallback: it keeps its rank', 'secure: peer deceived for days', SIGNED, ', isFallback: true', ''),
  mutant('late adoption: no wait', 'secure: stolen key', SIGNED, 'this.#core.options.evictAfterMs', '0'),
  mutant(
    'late adoption: invalid deletions too',
    'secure: stolen key',
    SIGNED,
    'this.#catalog.deleted.intersect(pending.summary)',
    'pending.summary',
  ),
  mutant(
    'late adoption: never',
    'secure: alternating deleters',
    SIGNED,
    'this.#adopt(turn, stillValid);',
    '',
  ),
  mutant(
    'discard: local tombstones wait for consent',
    'secure: old peer',
    'replica/membership/tombstone-collector',
    'bucket.name === CATALOG_BUCKET',
    'false',
  ),
  mutant(
    'restore: the bucket is not read again',
    'secure: stolen key',
    'replica/trust/trust-replication',
    'this.#reloadCatalogRecords(turn);',
    ';',
  ),
  mutant(
    'restore: a deleted record waits for the sweep',
    'secure: peer deceived for days',
    'replica/trust/trust-replication',
    'this.#lacksCatalogRecord(entry.key)',
    'false',
  ),
  mutant(
    'restore: a member receives each record once',
    'secure: deceived member',
    'replica/trust/trust-exchange',
    'this.#markCatalogUnsent();',
    ';',
  ),
  mutant(
    'relay once: a discarded record is forgotten at once',
    'secure: late record at a member',
    'replica/trust/trust-exchange',
    'now + FORGET_INTERVAL_MS',
    'now',
  ),
  mutant(
    'late adoption: a final summary is only discarded',
    'secure: forgotten signer',
    SIGNED,
    'if (this.#maySign && !this.#adoptFinal(turn)) return;',
    '',
  ),
];
