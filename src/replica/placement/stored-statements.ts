import { RumeurError } from '../../model/base/errors.ts';
import { CATALOG_BUCKET } from '../../model/base/ids.ts';
import { type Cell, getCellKey } from '../../model/cell.ts';
import { parseBucketNumber } from '../../model/placement/bucket-ids.ts';
import type { Catalog } from '../../model/placement/catalog.ts';
import {
  countRanges,
  DeletedSerials,
  MAX_SUMMARY_RANGES,
  toPage,
} from '../../model/placement/deleted-serials.ts';
import { type CatalogStatement, parseStatement, toCatalogEntry } from '../../model/placement/statements.ts';
import { supersedes } from '../../model/placement/supersedes.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { findClockError } from '../core/clock-offset.ts';
import { listChanges } from '../core/frame-update.ts';
import type { LocalWrite } from '../core/inputs-and-effects.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/** Keeps a batch small. The next statement removes the rest. */
const REMOVALS_PER_BATCH = 1_000;

/**
 * Keeps the catalog equal to the statements in the catalog bucket, which every link replicates.
 *
 * The batch that adds a statement also deletes the statements that it makes redundant. A batch is atomic, so no
 * peer receives the deletes without the replacement.
 */
export class StoredStatements {
  /** The deletions in the stored summaries. */
  readonly #deleted = new DeletedSerials();
  readonly #core: ReplicaCore;
  readonly #bucket: BucketState;
  readonly #catalog: Catalog;
  readonly #byKey = new Map<string, CatalogStatement>();

  constructor(core: ReplicaCore, catalog: Catalog, bucket: BucketState) {
    this.#core = core;
    this.#bucket = bucket;
    this.#catalog = catalog;
    if (bucket.permanentKeys === 0) return;
    for (const cell of core.view.cells(CATALOG_BUCKET, {})) this.#load(getCellKey(cell), cell);
  }

  /** Loads the statements that this turn has stored. */
  loadChanges(turn: Turn): void {
    if (!turn.hasWrittenTo(CATALOG_BUCKET)) return;
    const updates = turn.changes.filter(({ bucket }) => bucket === CATALOG_BUCKET);
    for (const { entry, cell } of listChanges(updates)) this.#load(entry.key, cell);
  }

  #load(key: string, cell: Cell): void {
    const value = cell[0]?.value;
    const statement = value ? parseStatement(value) : undefined;
    if (!statement) {
      this.#byKey.delete(key);
      return;
    }
    this.#remember(key, statement);
    this.#catalog.add(statement);
  }

  #remember(key: string, statement: CatalogStatement): void {
    this.#byKey.set(key, statement);
    if (statement.kind === 'summary') this.#deleted.add(statement);
  }

  /**
   * Adds statements to the catalog of the cluster, in one batch.
   * @returns `CLOCK_DRIFT` if it cannot
   */
  add(turn: Turn, added: readonly CatalogStatement[]): RumeurError | undefined {
    const statements = added.map((statement) => this.#fold(statement));
    const entries = statements.map(toCatalogEntry);
    const redundant = [...this.#byKey].filter(
      ([, stored]) =>
        statements.some((statement) => supersedes(statement, stored)) ||
        added.some((statement) => this.#isAboutDeletedBucket(stored, statement)),
    );
    const deletes = redundant.slice(0, REMOVALS_PER_BATCH).map(([key]) => ({ key, value: null }));
    const isStored = (): boolean => entries.every(({ key }) => turn.get(this.#bucket, key)[0]?.value);
    this.#write(turn, [...entries, ...deletes]);
    // An entry with a timestamp in the future cannot be deleted yet, which must not block the change.
    if (!isStored()) this.#write(turn, entries);
    if (!isStored()) {
      return findClockError(this.#core, turn) ?? new RumeurError('INTERNAL', 'cannot store the statement');
    }
    for (const statement of statements) this.#remember(toCatalogEntry(statement).key, statement);
    return undefined;
  }

  /** Merges a deletion into the stored summaries of its page. Returns any other statement unchanged. */
  #fold(statement: CatalogStatement): CatalogStatement {
    if (statement.kind !== 'delete') return statement;
    const number = parseBucketNumber(statement.id);
    if (!number) return statement;
    const { series, serial } = number;
    const page = toPage(series);
    const summary = this.#deleted.extend({ kind: 'summary', page, serials: [[series, [serial, serial]]] });
    return countRanges(summary) <= MAX_SUMMARY_RANGES ? summary : statement;
  }

  #isAboutDeletedBucket(stored: CatalogStatement, added: CatalogStatement): boolean {
    if (stored.kind === 'summary' || stored.kind === 'delete') return false;
    // A peer that had not heard of a deletion may have sent an update or a layout afterwards.
    if (this.#catalog.isDeleted(stored)) return true;
    return added.kind === 'delete' && added.id === stored.id && added.name === stored.name;
  }

  #write(turn: Turn, ops: LocalWrite['ops']): void {
    turn.emit({ kind: 'internalWrite', write: { bucket: CATALOG_BUCKET, ops } });
  }
}
