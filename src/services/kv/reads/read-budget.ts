import { type Cell, getCellKey } from '../../../model/cell.ts';

/**
 * Limits the stored bytes that one caller reads. Counting replies is not enough: a read may fail or return little
 * after much work, and many waiting reads may run before the first reply is sent.
 */
export interface ReadBudget {
  readonly callerId: string;
  /** Runs right before a read. @throws `RATE_LIMITED`, `OVERLOADED` */
  check(): void;
  spend(bytes: number): void;
}

/** Parsing and sorting a set that is stored as one value costs this many times its size. */
export const SET_VALUE_COST = 4;
/** Visiting a key costs this many bytes more than its length. */
const KEY_OVERHEAD_BYTES = 16;

/** Charges the keys that a scan visits, including deleted ones. */
export const chargeCells = (cells: Iterable<Cell>, budget: ReadBudget | undefined): Iterable<Cell> =>
  budget ? chargeEach(cells, budget) : cells;

function* chargeEach(cells: Iterable<Cell>, budget: ReadBudget): Generator<Cell> {
  for (const cell of cells) {
    budget.spend(getCellKey(cell).length + KEY_OVERHEAD_BYTES);
    yield cell;
  }
}
