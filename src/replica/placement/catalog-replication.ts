import { RumeurError } from '../../model/base/errors.js';
import { CATALOG_BUCKET } from '../../model/base/ids.js';
import type { Cell } from '../../model/cell.js';
import {
  type BucketDefinition,
  type CatalogStatement,
  parseStatement,
  toCatalogEntry,
} from '../../model/placement/statements.js';
import { CONFIG_ID, listStoredNames } from '../../model/placement/stored-names.js';
import type { TrustState } from '../../model/security/trust-state.js';
import { MAX_TRUST_RECORDS } from '../../model/security/trust-store.js';
import type { BucketState } from '../core/bucket-state.js';
import { findClockError } from '../core/clock-offset.js';
import { listChanges } from '../core/frame-update.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import type { PlacementState } from './placement-state.js';

/** Statements are never removed. At this number, a peer adds only `delete` statements. */
const MAX_STATEMENTS = 20_000;

/**
 * Keeps the catalog equal to the replicated statements.
 *
 * Without security, these are in the catalog bucket. A secure cluster uses the signed statements of the trust
 * store instead, and authenticated links do not replicate the catalog bucket. An admin signs what it finds in
 * its own catalog bucket, which dates from a rebuild or from a time without security.
 */
export class CatalogReplication {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  readonly #bucket: BucketState;
  /** The number of keys in the bucket, and of trust records, when they were last read. */
  #loadedKeys: number;
  #loadedRecords = -1;
  /** Secure peers only: the statements in the catalog bucket, and those of them that no admin has signed. */
  readonly #stored: CatalogStatement[] = [];
  #unsigned: CatalogStatement[] = [];

  constructor(core: ReplicaCore, state: PlacementState, bucket: BucketState) {
    this.#core = core;
    this.#state = state;
    this.#bucket = bucket;
    this.#loadedKeys = bucket.keys;
    if (bucket.keys > 0) {
      for (const cell of core.view.cells(CATALOG_BUCKET, {})) this.#load(cell);
    }
    this.#loadSigned();
    core.tables.register('catalog_statements', MAX_STATEMENTS, () => bucket.keys);
  }

  /** Whether the trust store has records that `loadChanges` has not read. */
  get isOutdated(): boolean {
    const { trustStore } = this.#core.options;
    return trustStore !== undefined && trustStore.version !== this.#loadedRecords;
  }

  /** Loads the statements that have arrived since the last call. */
  loadChanges(turn: Turn): void {
    if (this.#bucket.keys !== this.#loadedKeys) {
      this.#loadedKeys = this.#bucket.keys;
      const updates = turn.changes.filter(({ bucket }) => bucket === CATALOG_BUCKET);
      for (const { cell } of listChanges(updates)) this.#load(cell);
    }
    this.#loadSigned();
    if (this.#unsigned.length > 0) this.#signStored();
  }

  #load(cell: Cell): void {
    for (const { value } of cell) {
      const statement = value === null ? undefined : parseStatement(value);
      if (!statement) continue;
      if (!this.#core.options.trustStore) {
        this.#state.catalog.add(statement);
      } else {
        this.#stored.push(statement);
        // Makes `#loadSigned` rebuild the catalog.
        this.#loadedRecords = -1;
      }
    }
  }

  #loadSigned(): void {
    const { trustStore } = this.#core.options;
    if (!trustStore || !this.isOutdated) return;
    const { catalog } = this.#state;
    this.#loadedRecords = trustStore.version;
    const before = catalog.list();
    catalog.clear();
    for (const statement of trustStore.state.catalog) catalog.add(statement);
    this.#unsigned = [];
    if (trustStore.state.isRestricted) return;
    this.#addUnsigned(this.#stored);
    this.#addUnsigned(this.#listOrphaned(before, trustStore.state));
  }

  /** Adds statements to the catalog. Those that change it need a signature. */
  #addUnsigned(statements: readonly CatalogStatement[]): void {
    for (const statement of statements) {
      const hasChanged = this.#state.catalog.add(statement);
      if (hasChanged) this.#unsigned.push(statement);
    }
  }

  /**
   * Lists the definitions that this peer has used, but that became invalid when their signer was evicted. They
   * need a new signature, or the data of their buckets would be unreachable.
   * @param before the definitions before the latest records arrived
   */
  #listOrphaned(before: readonly BucketDefinition[], trust: TrustState): BucketDefinition[] {
    const { catalog } = this.#state;
    const isOrphaned = (definition: BucketDefinition): boolean => {
      // A config bucket stays reachable without a definition. Signing one again is also unsafe: an attacker
      // with the evicted key may have used it to place the bucket on a `member`.
      if (definition.id === CONFIG_ID) return false;
      return !catalog.get(definition) && !catalog.isDeleted(definition);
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
    return orphaned;
  }

  #signStored(): void {
    const { trustStore, temporary } = this.#core.options;
    for (const subject of this.#unsigned.splice(0)) {
      if (trustStore && !temporary && this.#hasRoomFor(subject)) {
        trustStore.declare({ kind: 'catalog', subject });
      }
    }
  }

  #hasRoomFor({ kind }: CatalogStatement): boolean {
    const signed = this.#core.options.trustStore?.records.length ?? 0;
    if (kind === 'delete') return true;
    return this.#bucket.keys < MAX_STATEMENTS && signed < MAX_TRUST_RECORDS;
  }

  /**
   * Adds a statement to the catalog of the cluster. In a secure cluster, `loadChanges` then signs it.
   * @returns `OVERLOADED` or `CLOCK_DRIFT` if it cannot
   */
  add(turn: Turn, statement: CatalogStatement): RumeurError | undefined {
    if (!this.#hasRoomFor(statement)) {
      return new RumeurError('OVERLOADED', `the bucket catalog has reached ${MAX_STATEMENTS} statements`, {
        hint: 'rebuild the cluster from a backup, which keeps only the current definitions. In a secure cluster, the records of members and tokens count too',
      });
    }
    const entry = toCatalogEntry(statement);
    turn.emit({ kind: 'internalWrite', write: { bucket: CATALOG_BUCKET, ops: [entry] } });
    const isStored = turn.get(this.#bucket, entry.key).length > 0;
    if (isStored) return undefined;
    return findClockError(this.#core, turn) ?? new RumeurError('INTERNAL', 'cannot store the statement');
  }
}
