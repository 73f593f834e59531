/*
 * Writer tables keep feed cursors short, however many writers a bucket has had.
 *
 * A writer table is an immutable copy of a bucket's version vector, identified by its hash. A cursor refers
 * to a table and lists only the rows that differ from that table. Tables are stored in a system bucket and
 * replicated like other data, so every peer can decode every cursor. Each table is stored as a patch against
 * its parent table. A chain of patches that starts with a fully stored table is called a generation.
 *
 * A peer creates tables only from its own version vector, and only when a cursor would otherwise be too long.
 * A cursor sent by a client never causes a table to be created.
 */
import { Buffer } from 'node:buffer';
import QuickLRU from 'quick-lru';
import { TokenBucket, type Rate } from '../../model/base/token-bucket.ts';
import { isId, type WriterId, WRITERS_BUCKET } from '../../model/base/ids.ts';
import { type Cell, hasPermanent, getCellKey } from '../../model/cell.ts';
import { type Intervals, isIntervals } from '../../model/base/intervals.ts';
import type { PutOp } from '../../model/write-op.ts';
import { type VectorPatch, VersionVector } from '../../model/vector/version-vector.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import { encodeVector, RADIX, WriterTable } from './vector-codec.ts';
import type { IndexRange } from '../../model/base/key-range.ts';

/** The maximum length of one encoded vector in a cursor. A cursor holds at most three vectors. */
const MAX_VECTOR_CHARACTERS = 550;
/**
 * A new writer table is exempt from the `UPDATE_RATE` limit if it adds at least this many writers. The number
 * of exempt tables is still bounded, because the total number of writers is limited.
 */
const MIN_NEW_WRITERS = 8;
/**
 * Limits how often a bucket gets a new writer table: a burst of 32, then one per hour. Tables that add at
 * least `MIN_NEW_WRITERS` writers are exempt.
 */
const UPDATE_RATE: Rate = { burst: 32, perMs: 1 / 3_600_000 };
/**
 * The maximum total number of patch rows in one generation of writer tables. A generation consists of one
 * table that is stored in full, and the later tables that are stored as patches. Once the limit is exceeded,
 * the next table is stored in full and starts a new generation.
 */
const MAX_GENERATION_ROWS = 2 ** 16;
/** After a failure to write a table, no new table is created for this many milliseconds. */
const RETRY_MS = 10_000;
/** The minimum number of decoded tables that the cache keeps. */
const CACHED_TABLES = 8;
/** How many of the newest stored tables a peer tries to decode. */
const MAX_TRIED_TABLES = 4;
/** The generation and the depth each take this many digits of a table's name. */
const NAME_DIGITS = 4;

/** The storage and clock that `WriterTables` uses. */
export interface TableStore {
  /** `undefined` while the store cannot be read. */
  view(): StoreView | undefined;
  /** Writes to the system bucket. Resolves when the write is stored. */
  write(ops: readonly PutOp[]): Promise<unknown>;
  /** Monotonic milliseconds. */
  now(): number;
}

/**
 * The stored form of a writer table. If the table has no parent table, `rows` is the whole version vector.
 */
interface StoredTable {
  readonly parent: string | undefined;
  readonly rows: readonly (readonly [WriterId, Intervals])[];
  readonly removed: readonly WriterId[];
}

/** Creates and resolves the writer tables of all buckets. */
export class WriterTables {
  readonly #store: TableStore;
  /** The decoded tables, keyed by `bucket/name`. */
  #cache = new QuickLRU<string, WriterTable>({ maxSize: CACHED_TABLES });
  /** The table that new cursors use, by bucket. */
  readonly #current = new Map<string, WriterTable>();
  readonly #updates = new Map<string, TokenBucket>();
  #retryAt = -Infinity;
  #writing: Promise<void> | undefined;

  constructor(store: TableStore) {
    this.#store = store;
  }

  /**
   * Resolves when every new table has been stored or has failed to be stored. It is `undefined` if no table
   * is being written.
   */
  get writing(): Promise<void> | undefined {
    return this.#writing;
  }

  /**
   * Returns the writer table that cursors use as the base for encoding the bucket's current version vector.
   * Creates a table if needed.
   * @returns `undefined` if there is no table. The cursor then lists all rows of the vector.
   */
  select(bucket: string, vector: VersionVector): WriterTable | undefined {
    const current = this.#current.get(bucket);
    if (fits(vector, current)) return current;
    // A suitable table may already be stored. Another peer may have created it, or this peer may have done so
    // before a restart.
    const newest = this.#findNewest(bucket);
    let table = pickNewer(current, newest);
    if (!fits(vector, table)) table = this.#create(bucket, vector, table) ?? table;
    if (table) this.#current.set(bucket, table);
    return table;
  }

  /**
   * @returns `undefined` if this peer lacks the table or one of its ancestors, or if the table's hash is
   *   wrong
   */
  resolve(bucket: string, name: string): WriterTable | undefined {
    const chain: StoredTable[] = [];
    let ancestor: WriterTable | undefined;
    let next: string | undefined = name;
    while (next !== undefined) {
      const key = `${bucket}/${next}`;
      ancestor = this.#cache.get(key);
      if (ancestor) break;
      const stored = this.#read(key);
      if (!stored) return undefined;
      // A parent's name must sort before its child's name. This check prevents damaged tables from forming a
      // cycle.
      if (stored.parent !== undefined && stored.parent >= next) return undefined;
      chain.push(stored);
      next = stored.parent;
    }
    // The requested table itself was in the cache.
    if (chain.length === 0) return ancestor;
    const vector = ancestor?.vector.clone() ?? new VersionVector();
    let patchRows = ancestor?.patchRows ?? 0;
    for (const { parent, rows, removed } of chain.reverse()) {
      for (const writerId of removed) vector.removeAll(writerId, vector.get(writerId));
      vector.replaceRows(new VersionVector(rows));
      if (parent !== undefined) patchRows += rows.length + removed.length;
    }
    // The name contains the hash of the vector, so rebuilding it verifies the table.
    const expectedName = buildName(readGeneration(name), readDepth(name), vector);
    if (name !== expectedName) return undefined;
    const table = new WriterTable(name, vector, patchRows);
    this.#cache.set(`${bucket}/${name}`, table);
    return table;
  }

  #read(key: string): StoredTable | undefined {
    const view = this.#store.view();
    if (!view) return undefined;
    const [entry] = view.get(WRITERS_BUCKET, key);
    return parseTable(entry?.value);
  }

  #scan(range: IndexRange): Iterable<Cell> {
    const view = this.#store.view();
    return view ? view.cells(WRITERS_BUCKET, range) : [];
  }

  /** Forgets a dropped copy. Other holders use the stored tables until the bucket is deleted. */
  forget(bucket: string, isDeleted: boolean): void {
    this.#cache = new QuickLRU({ maxSize: CACHED_TABLES });
    this.#current.delete(bucket);
    this.#updates.delete(bucket);
    const deletes = isDeleted ? this.#listDeletes({ prefix: `${bucket}/` }) : [];
    // The error can be ignored, because every holder of the bucket writes these deletes.
    if (deletes.length > 0) this.#store.write(deletes).catch(() => undefined);
  }

  /**
   * Returns the newest writer table that can be decoded, trying up to four tables. A table cannot be decoded
   * until the earlier tables that it is based on have been replicated to this peer.
   */
  #findNewest(bucket: string): WriterTable | undefined {
    let tries = 0;
    const range = { prefix: `${bucket}/`, reverse: true };
    for (const cell of this.#scan(range)) {
      const name = getCellKey(cell).slice(range.prefix.length);
      const table = this.resolve(bucket, name);
      if (table) return table;
      tries++;
      if (tries === MAX_TRIED_TABLES) break;
    }
    return undefined;
  }

  #create(bucket: string, vector: VersionVector, base: WriterTable | undefined): WriterTable | undefined {
    const now = this.#store.now();
    if (now < this.#retryAt) return undefined;
    const patch = vector.diff(base?.vector ?? new VersionVector());
    const countsAgainstRate = base !== undefined && vector.size - base.vector.size < MIN_NEW_WRITERS;
    if (countsAgainstRate) {
      const updates = this.#updates.getOrInsertComputed(bucket, () => new TokenBucket(now, UPDATE_RATE));
      if (!updates.trySpend(now)) return undefined;
    }
    const patchRows = (base?.patchRows ?? 0) + patch.rows.size + patch.removed.length;
    if (base && patchRows <= MAX_GENERATION_ROWS) {
      const name = buildName(readGeneration(base.name), readDepth(base.name) + 1, vector);
      const table = new WriterTable(name, vector.clone(), patchRows);
      return this.#save(bucket, table, formatTable(patch, base.name));
    }
    const generation = base ? readGeneration(base.name) + 1 : 0;
    const root = new WriterTable(buildName(generation, 0, vector), vector.clone(), 0);
    return this.#save(
      bucket,
      root,
      formatTable({ rows: vector, removed: [] }),
      this.#listObsolete(bucket, generation),
    );
  }

  /**
   * Returns delete operations for all writer tables except those of the current and the previous generation.
   * Cursors that refer to a deleted table expire.
   */
  #listObsolete(bucket: string, generation: number): PutOp[] {
    if (generation < 2) return [];
    return this.#listDeletes({ prefix: `${bucket}/`, to: `${bucket}/${toDigits(generation - 1)}` });
  }

  #listDeletes(range: IndexRange): PutOp[] {
    const cells = [...this.#scan(range)];
    return cells.filter(hasPermanent).map((cell) => ({ key: getCellKey(cell), value: null }));
  }

  #save(bucket: string, table: WriterTable, value: string, deletes: readonly PutOp[] = []): WriterTable {
    const key = `${bucket}/${table.name}`;
    this.#cache.set(key, table);
    const written = this.#store.write([{ key, value }, ...deletes]).catch(() => this.#discard(table));
    const writing = Promise.all([this.#writing, written]).then(() => {
      if (this.#writing === writing) this.#writing = undefined;
    });
    this.#writing = writing;
    return table;
  }

  /**
   * Handles a failure to store a writer table, for example on a full disk. Feeds continue with longer
   * cursors, and `status` reports the failure.
   */
  #discard(table: WriterTable): void {
    table.isLost = true;
    this.#cache = new QuickLRU({ maxSize: CACHED_TABLES });
    this.#current.clear();
    this.#retryAt = this.#store.now() + RETRY_MS;
  }
}

/** The names of tables sort by generation and depth. */
function pickNewer(a: WriterTable | undefined, b: WriterTable | undefined): WriterTable | undefined {
  if (!a) return b;
  if (!b) return a;
  return b.name > a.name ? b : a;
}

function fits(vector: VersionVector, table: WriterTable | undefined): boolean {
  // Check the sizes first, to avoid encoding a vector that cannot fit. Each row that differs from the writer
  // table needs at least two characters.
  const tableSize = table?.vector.size ?? 0;
  const minDifferentRows = Math.abs(vector.size - tableSize);
  if (minDifferentRows > MAX_VECTOR_CHARACTERS / 2) return false;
  return encodeVector(vector, table).length <= MAX_VECTOR_CHARACTERS;
}

/**
 * Builds the name of a writer table from its generation, its depth and the hash of its version vector. The
 * generation and the depth take four base-36 digits each.
 */
const buildName = (generation: number, depth: number, vector: VersionVector): string =>
  toDigits(generation) + toDigits(depth) + Buffer.from(vector.hash()).toString('base64url');
const toDigits = (number: number): string => number.toString(RADIX).padStart(NAME_DIGITS, '0');
const readGeneration = (name: string): number => parseInt(name.slice(0, NAME_DIGITS), RADIX);
const readDepth = (name: string): number => parseInt(name.slice(NAME_DIGITS, 2 * NAME_DIGITS), RADIX);

const formatTable = ({ rows, removed }: VectorPatch, parent?: string): string =>
  JSON.stringify({ parent, rows: [...rows.entries()], removed });

/**
 * Parses a stored table. The JSON syntax is known to be valid, but the shape is checked because any peer may
 * have written the value.
 */
function parseTable(json: string | null | undefined): StoredTable | undefined {
  if (typeof json !== 'string') return undefined;
  const parsed = JSON.parse(json) as Record<string, unknown> | null;
  if (parsed === null) return undefined;
  const { parent, rows, removed } = parsed;
  const isRow = (row: unknown): boolean => Array.isArray(row) && isId(row[0]) && isIntervals(row[1]);
  if (!Array.isArray(rows) || !rows.every(isRow)) return undefined;
  if (!Array.isArray(removed) || !removed.every(isId)) return undefined;
  if (parent !== undefined && typeof parent !== 'string') return undefined;
  return { parent, rows: rows as StoredTable['rows'], removed: removed as WriterId[] };
}
