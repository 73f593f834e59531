import { RumeurError } from '../../model/base/errors.js';
import { CATALOG_BUCKET } from '../../model/base/ids.js';
import type { Cell } from '../../model/cell.js';
import { type CatalogStatement, parseStatement, toCatalogEntry } from '../../model/placement/statements.js';
import type { BucketState } from '../core/bucket-state.js';
import { findClockError } from '../core/clock-offset.js';
import { listChanges } from '../core/frame-update.js';
import type { ReplicaCore } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import type { PlacementState } from './placement-state.js';

/** Statements are never removed. At this number, a peer adds only `delete` statements. */
export const MAX_STATEMENTS = 20_000;

/** Keeps the catalog equal to the statements in the catalog bucket, which replicates like any other bucket. */
export class CatalogReplication {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  readonly #bucket: BucketState;
  /** The number of keys in the bucket when it was last read. */
  #loadedKeys: number;

  constructor(core: ReplicaCore, state: PlacementState, bucket: BucketState) {
    this.#core = core;
    this.#state = state;
    this.#bucket = bucket;
    this.#loadedKeys = bucket.keys;
    if (bucket.keys > 0) for (const cell of core.view.cells(CATALOG_BUCKET, {})) this.#load(cell);
    core.tables.register('catalog_statements', MAX_STATEMENTS, () => bucket.keys);
  }

  /** Loads the statements that have arrived in this turn. */
  loadChanges(turn: Turn): void {
    if (this.#bucket.keys === this.#loadedKeys) return;
    this.#loadedKeys = this.#bucket.keys;
    const updates = turn.changes.filter(({ bucket }) => bucket === CATALOG_BUCKET);
    for (const { cell } of listChanges(updates)) this.#load(cell);
  }

  #load(cell: Cell): void {
    for (const { value } of cell) {
      const statement = value === null ? undefined : parseStatement(value);
      if (statement) this.#state.catalog.add(statement);
    }
  }

  /** Adds a statement to the catalog of the cluster. @returns `OVERLOADED` or `CLOCK_DRIFT` if it cannot */
  add(turn: Turn, statement: CatalogStatement): RumeurError | undefined {
    if (statement.kind !== 'delete' && this.#bucket.keys >= MAX_STATEMENTS)
      return new RumeurError('OVERLOADED', `the bucket catalog has reached ${MAX_STATEMENTS} statements`, {
        hint: 'rebuild the cluster from a backup, which keeps only the current definitions',
      });
    const entry = toCatalogEntry(statement);
    turn.emit({ kind: 'internalWrite', write: { bucket: CATALOG_BUCKET, ops: [entry] } });
    if (turn.get(this.#bucket, entry.key).length === 0)
      return findClockError(this.#core, turn) ?? new RumeurError('INTERNAL', 'cannot store the statement');
    this.#state.catalog.add(statement);
    return undefined;
  }
}
