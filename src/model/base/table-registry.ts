/** How full a table is. `size` and `limit` count entries, or bytes if the name ends in `_bytes`. */
export interface TableUsage {
  readonly name: string;
  readonly size: number;
  readonly limit: number;
}

/**
 * A registry of the in-memory tables that grow with use. It feeds the metrics `rumeur_table_size` and
 * `rumeur_table_limit`.
 *
 * Register each table once. Replica code uses `core.tables`, and other code uses the node's `tables`. The
 * registry does not enforce limits. It only reads the sizes when metrics are scraped. Every registered name
 * must have a row in docs/reference/limits.md.
 */
export class TableRegistry {
  readonly #tables = new Map<string, { readonly limit: number; readonly readSize: () => number }>();

  /**
   * Adds a table, or replaces the table with the same name.
   * @param name a string literal in snake case
   * @param readSize returns the current size. If the table has several instances (one per bucket, link or
   *   caller), return the size of the largest instance.
   */
  register(name: string, limit: number, readSize: () => number): void {
    this.#tables.set(name, { limit, readSize });
  }

  /** Returns the current usage of every table. */
  read(): TableUsage[] {
    return [...this.#tables].map(([name, { limit, readSize }]) => ({ name, size: readSize(), limit }));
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
