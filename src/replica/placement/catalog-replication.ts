import { RumeurError } from '../../model/base/errors.js';
import { CATALOG_BUCKET } from '../../model/base/ids.js';
import type { Catalog } from '../../model/placement/catalog.js';
import type { CatalogStatement } from '../../model/placement/statements.js';
import type { BucketState } from '../core/bucket-state.js';
import { findClockError } from '../core/clock-offset.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { SignedStatements } from './signed-statements.js';
import { StoredStatements } from './stored-statements.js';

/**
 * Keeps the catalog equal to the replicated statements.
 *
 * Without security, these are in the catalog bucket. A secure cluster uses the signed statements of the trust
 * store instead, and authenticated links do not replicate the catalog bucket.
 */
export class CatalogReplication {
  readonly #core: ReplicaCore;
  readonly #catalog: Catalog;
  readonly #stored: StoredStatements;
  readonly #signed: SignedStatements | undefined;

  constructor(core: ReplicaCore, catalog: Catalog, bucket: BucketState) {
    const { trustStore } = core.options;
    this.#core = core;
    this.#catalog = catalog;
    this.#stored = new StoredStatements(core, catalog, bucket);
    this.#signed = trustStore && new SignedStatements(core, trustStore, catalog, this.#stored);
    this.#addUnlessSecure(this.#stored.list());
  }

  /** Whether `wake` is due. */
  get hasWork(): boolean {
    return this.#signed?.hasWork ?? false;
  }

  wake(turn: Turn): void {
    this.#signed?.discardRedundant(turn);
  }

  /** Loads the statements that have arrived since the last call. */
  loadChanges(turn: Turn): void {
    const hasChanged = turn.hasWrittenTo(CATALOG_BUCKET);
    if (hasChanged) this.#addUnlessSecure(this.#stored.loadChanges(turn));
    this.#signed?.update(hasChanged);
  }

  #addUnlessSecure(statements: readonly CatalogStatement[]): void {
    if (this.#signed) return;
    for (const statement of statements) this.#catalog.add(statement);
  }

  /**
   * Adds a statement to the catalog of the cluster. In a secure cluster, `loadChanges` then signs it.
   * @returns `CLOCK_DRIFT` if it cannot
   */
  add(turn: Turn, statement: CatalogStatement): RumeurError | undefined {
    if (statement.kind === 'delete') this.#signed?.beforeDeletion(turn);
    if (this.#stored.add(turn, statement)) return undefined;
    return findClockError(this.#core, turn) ?? new RumeurError('INTERNAL', 'cannot store the statement');
  }
}
