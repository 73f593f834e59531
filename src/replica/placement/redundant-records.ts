/**
 * Decides which signed catalog records a peer discards. An eviction can invalidate the record that has replaced
 * them, so these rules keep more than a cluster without security does. See docs/internals/ageing.md.
 */
import { getOrCreate } from '../../model/base/collections.js';
import { Catalog, type ReadonlyCatalog } from '../../model/placement/catalog.js';
import type { CatalogStatement } from '../../model/placement/statements.js';
import { toQualifiedName } from '../../model/placement/stored-names.js';
import { supersedes } from '../../model/placement/supersedes.js';
import type { TrustState } from '../../model/security/trust-state.js';

type CatalogRecord = TrustState['catalogRecords'][number];

/** If an eviction invalidates the latest revision, the previous one applies at once. */
const KEPT_REVISIONS = 3;

/** No eviction can invalidate the valid records of a key that the trust store has forgotten. */
export const isFinal = (trust: TrustState, { by }: CatalogRecord): boolean => !trust.wasAdmin(by);

/** @param catalog the result of the valid records */
export function listRedundantRecords(trust: TrustState, catalog: ReadonlyCatalog): CatalogRecord[] {
  const groups = new Map<string, CatalogRecord[]>();
  for (const record of trust.catalogRecords) {
    const { subject } = record.statement;
    const topic = subject.kind === 'summary' ? subject.page : toQualifiedName(subject);
    getOrCreate(groups, topic, () => []).push(record);
  }
  return [...groups.values()].flatMap((group) =>
    group.filter((record) => isRedundant(trust, record, group, catalog)),
  );
}

function isRedundant(
  trust: TrustState,
  record: CatalogRecord,
  others: readonly CatalogRecord[],
  catalog: ReadonlyCatalog,
): boolean {
  const { subject } = record.statement;
  if (subject.kind === 'delete') return false;
  // If the deletion becomes invalid, each peer that still has the data also has the definition.
  if (subject.kind !== 'summary' && catalog.isDeleted(subject)) return true;
  let missing = subject.kind === 'summary' ? 1 : KEPT_REVISIONS;
  for (const other of others) {
    if (other === record || !mayReplace(trust, other, record)) continue;
    if (supersedes(other.statement.subject, subject)) missing--;
    if (missing === 0) return true;
  }
  return false;
}

function mayReplace(trust: TrustState, next: CatalogRecord, current: CatalogRecord): boolean {
  const { kind } = current.statement.subject;
  // The admins derive these again if they are lost.
  if (kind === 'layout' || kind === 'settle') return true;
  if (isFinal(trust, current)) {
    // Each admin adopts a final summary before it discards the record.
    return kind === 'summary' || isFinal(trust, next);
  }
  // The eviction of one key must not undo what another key has signed.
  return next.by === current.by;
}

/**
 * Lists the statements that are invalid only because an evictor had discarded them.
 *
 * A record stays valid if every eviction of its signer lists it. If one evictor lists a record, and another
 * lists only its replacement, both records are invalid. Both evictors have accepted the older one, however.
 */
export function listAgreedStatements(trust: TrustState): CatalogStatement[] {
  const valid = new Set(trust.catalogRecords);
  const invalid = trust.all('catalog').filter((record) => !valid.has(record));
  const signers = new Set(invalid.map(({ by }) => by));
  return [...signers].flatMap((signer) => {
    const evictions = trust.evictionRecords.filter(({ statement }) => statement.subject === signer);
    if (evictions.length < 2) return [];
    const signed = trust.all('catalog').filter(({ by }) => by === signer);
    // A thief can evict the stolen key again, with any list.
    const byOthers = evictions.filter(({ by }) => by !== signer);
    const lists = byOthers.map(({ statement }) => {
      const ids = new Set(statement.records);
      return signed.filter(({ id }) => ids.has(id));
    });
    let agreed = lists.flat();
    for (const listed of lists) {
      const catalog = new Catalog(listed.map(({ statement }) => statement.subject));
      agreed = agreed.filter(
        (record) => listed.includes(record) || isRedundant(trust, record, listed, catalog),
      );
    }
    return agreed.map(({ statement }) => statement.subject);
  });
}
