import { getTableKind, type TableKind, type TableName } from './table-definitions.ts';

/** How full a table is. `size` and `limit` count entries, or bytes if the name ends in `_bytes`. */
export interface TableUsage {
  readonly name: string;
  readonly kind: TableKind;
  readonly size: number;
  readonly limit: number;
  /** 0 for an empty table, and 1 when the table refuses its largest caller. */
  readonly usage: number;
}

interface RegisteredTable {
  readonly kind: TableKind;
  readonly limit: number;
  readonly readSize: () => number;
  readonly readLargestShare: (() => number) | undefined;
}

/**
 * A registry of the in-memory tables that grow with use. It feeds the metrics `rumeur_table_*`, and the
 * warnings of `status`, `doctor` and the console.
 *
 * Register each table once. Replica code uses `core.tables`, and other code uses the node's `tables`. The
 * registry does not enforce limits. It only reads the sizes for a report. Every registered name needs a kind
 * in table-definitions.ts, and a row in docs/reference/limits.md.
 */
export class TableRegistry {
  readonly #tables = new Map<string, RegisteredTable>();

  /**
   * Adds a table, or replaces the table with the same name.
   * @param limit the size at which the first refusal happens
   * @param readSize returns the current size. If the table has several instances (one per bucket, link or
   *   caller), return the size of the largest instance.
   * @param readLargestShare for a table with a `FairShare`, returns the usage of the largest caller
   */
  register(name: TableName, limit: number, readSize: () => number, readLargestShare?: () => number): void {
    this.#tables.set(name, { kind: getTableKind(name), limit, readSize, readLargestShare });
  }

  /** Returns the current usage of every table, or of the tables of one kind. */
  read(onlyKind?: TableKind): TableUsage[] {
    const usages: TableUsage[] = [];
    for (const [name, { kind, limit, readSize, readLargestShare }] of this.#tables) {
      if (onlyKind !== undefined && kind !== onlyKind) continue;
      const size = readSize();
      // A fair share keeps as much space free as the caller uses. A single caller is refused at half of the
      // limit, where the size alone would not have caused a warning yet.
      const keptFree = readLargestShare?.() ?? 0;
      usages.push({ name, kind, size, limit, usage: (size + keptFree) / limit });
    }
    return usages;
  }
}

/**
 * Returns the size of the largest instance of an in-memory table that has several instances. Returns 0 if
 * there is no instance.
 */
export function findLargest<T>(instances: Iterable<T>, readSize: (instance: T) => number): number {
  let largest = 0;
  for (const instance of instances) largest = Math.max(largest, readSize(instance));
  return largest;
}
