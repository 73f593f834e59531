import * as z from 'zod';
import type { Catalog } from '../../model/placement/catalog.js';
import {
  type BucketDefinition,
  type CatalogStatement,
  type DeletionSummary,
  deletionSummary,
} from '../../model/placement/statements.js';
import { CONFIG_ID, listStoredNames } from '../../model/placement/stored-names.js';
import { supersedes } from '../../model/placement/supersedes.js';
import type { TrustState } from '../../model/security/trust-state.js';
import { parseAs } from '../../model/security/trust-statement-schemas.js';
import type { TrustStore } from '../../model/security/trust-store.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { isFinal, listAgreedStatements, listRedundantRecords } from './redundant-records.js';
import type { StoredStatements } from './stored-statements.js';

/** The deletions in one page that were valid at the time `since`, in milliseconds since 1970. */
const pendingAdoption = z.object({ since: z.number(), summary: deletionSummary });

/**
 * Derives the catalog of a secure cluster from the trust store.
 *
 * An admin's catalog bucket is local. It holds the statements that the admin has made or *adopted*, and those
 * from a rebuild or from a time without security. The admin signs each of them that the valid records lack.
 */
export class SignedStatements {
  readonly #core: ReplicaCore;
  readonly #trustStore: TrustStore;
  readonly #catalog: Catalog;
  readonly #stored: StoredStatements;
  #loaded: TrustState | undefined;
  #unsigned: CatalogStatement[] = [];
  #redundant: TrustState['catalogRecords'] = [];

  constructor(core: ReplicaCore, trustStore: TrustStore, catalog: Catalog, stored: StoredStatements) {
    this.#core = core;
    this.#trustStore = trustStore;
    this.#catalog = catalog;
    this.#stored = stored;
    this.#load();
  }

  get hasWork(): boolean {
    return this.#isOutdated || this.#redundant.length > 0;
  }

  get #isOutdated(): boolean {
    return this.#loaded !== this.#trustStore.state;
  }

  get #maySign(): boolean {
    return !this.#core.options.temporary && !this.#trustStore.state.isRestricted;
  }

  /** Updates the catalog, and signs what the valid records lack. */
  update(hasStoredMore: boolean): void {
    if (hasStoredMore || this.#isOutdated) this.#load();
    if (this.#unsigned.length === 0 || !this.#maySign) return;
    for (const subject of this.#unsigned.splice(0)) this.#trustStore.declare({ kind: 'catalog', subject });
  }

  #load(): void {
    const trust = this.#trustStore.state;
    const catalog = this.#catalog;
    const before = catalog.list();
    this.#loaded = trust;
    catalog.clear();
    for (const statement of trust.catalog) catalog.add(statement);
    this.#redundant = listRedundantRecords(trust, catalog);
    this.#unsigned = [];
    if (trust.isRestricted) return;
    this.#addUnsigned(this.#stored.list());
    this.#addUnsigned(listAgreedStatements(trust));
    this.#addUnsigned(this.#listOrphaned(before, trust));
  }

  /** Adds statements to the catalog. Those that change it need a signature. */
  #addUnsigned(statements: readonly CatalogStatement[]): void {
    for (const statement of statements) {
      const hasChanged = this.#catalog.add(statement);
      if (hasChanged) this.#unsigned.push(statement);
    }
  }

  /**
   * Lists the definitions that this peer has used, but that became invalid when their signer was evicted. They
   * need a new signature, or the data of their buckets would be unreachable.
   * @param before the definitions before the latest records arrived
   */
  #listOrphaned(before: readonly BucketDefinition[], trust: TrustState): BucketDefinition[] {
    const isOrphaned = (definition: BucketDefinition): boolean => {
      // A config bucket stays reachable without a definition. Signing one again is also unsafe: an attacker
      // with the evicted key may have used it to place the bucket on a `member`.
      if (definition.id === CONFIG_ID) return false;
      return !this.#catalog.get(definition) && !this.#catalog.isDeleted(definition);
    };
    const orphaned = before.filter(isOrphaned);
    for (const { by, statement } of trust.all('catalog')) {
      const { subject } = statement;
      if (subject.kind !== 'define' || !trust.wasAdmin(by)) continue;
      if (!isOrphaned(subject)) continue;
      // After a restart, only a local copy shows that this peer has used a definition.
      const hasCopy = listStoredNames(subject).some((stored) => this.#core.buckets.has(stored));
      if (hasCopy) orphaned.push(subject);
    }
    // Another peer may still have a valid revision that this peer has discarded.
    return orphaned.map((definition) => ({ ...definition, isFallback: true }));
  }

  discardRedundant(turn: Turn): void {
    this.update(false);
    const redundant = this.#redundant;
    if (redundant.length === 0) return;
    this.#redundant = [];
    if (this.#maySign && !this.#adoptFinal(turn)) return;
    this.#trustStore.discard(redundant);
  }

  /** Adopts the deletions of other admins, so that their ranges merge with those of this admin. */
  beforeDeletion(turn: Turn): void {
    this.update(false);
    this.#adoptFinal(turn);
    for (const summary of this.#catalog.deleted.list()) {
      if (!this.#stored.deleted.includes(summary)) this.#adoptAfterRetention(turn, summary);
    }
  }

  /**
   * Adopts the final summaries, and those that this peer signed before it lost its data.
   * @returns whether all of them are stored
   */
  #adoptFinal(turn: Turn): boolean {
    const { state, self } = this.#trustStore;
    for (const record of state.catalogRecords) {
      const { subject } = record.statement;
      if (subject.kind !== 'summary') continue;
      const mayAdopt = record.by === self || isFinal(state, record);
      if (mayAdopt && !this.#adopt(turn, subject)) return false;
    }
    return true;
  }

  /** An adopted deletion survives the eviction of its signer, so that eviction must have had time to arrive. */
  #adoptAfterRetention(turn: Turn, summary: DeletionSummary): void {
    const key = `pending/${summary.page}`;
    const pending = parseAs(pendingAdoption, this.#stored.read(turn, key) ?? 'null');
    // A time in the future came from a wrong clock, so the wait starts again.
    if (pending && pending.since <= turn.wall) {
      if (turn.wall - pending.since < this.#core.options.evictAfterMs) return;
      const stillValid = this.#catalog.deleted.intersect(pending.summary);
      this.#adopt(turn, stillValid);
    }
    const isAdopted = this.#stored.deleted.includes(summary);
    const value = isAdopted ? null : JSON.stringify({ since: turn.wall, summary });
    this.#stored.write(turn, [{ key, value }]);
  }

  /** Returns whether the deletions are stored. */
  #adopt(turn: Turn, summary: DeletionSummary): boolean {
    const { state, self } = this.#trustStore;
    if (this.#stored.deleted.includes(summary)) return true;
    const subject = this.#stored.deleted.extend(summary);
    if (!this.#stored.add(turn, subject)) return false;
    // This admin's earlier summary has a gap for each deletion by another admin.
    const replacesOwn = state.catalogRecords.some(
      ({ by, statement }) => by === self && supersedes(subject, statement.subject),
    );
    if (replacesOwn) this.#trustStore.declare({ kind: 'catalog', subject });
    return true;
  }
}
