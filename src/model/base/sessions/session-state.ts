import { findShard } from '../find-shard.js';
import { DEFAULT_BUCKET } from '../ids.js';
import { subtract } from '../intervals.js';
import {
  findNewestTime,
  includesRow,
  MAX_ROW_AGE_MS,
  mergeRow,
  type Session,
  type SessionRow,
  toRowKey,
} from '../session-token.js';

/** A session looks for ended rows whenever its rows show that this much time has passed, in milliseconds. */
const SWEEP_INTERVAL_MS = 60_000;

/** A call whose arguments and options have not been validated yet. */
export interface SessionCall {
  readonly name: string;
  readonly args: readonly unknown[];
  readonly options: Readonly<Record<string, unknown>>;
}

/** The operations whose first argument names all keys that they use. */
const KEYED_CALLS = /^(get|entry|smembers|set|delete|touch|incr|sadd|srem|getMany|setMany|batch)$/;

/**
 * A session that changes in place. Its rows are ordered by their last change, oldest first.
 *
 * It reads no clock, because that of a client may be wrong. A new row shows which older rows have ended.
 */
export class SessionState implements Session {
  cluster = '';
  hasDroppedWrites = false;
  /** Increases with every change of the rows, so that callers can cache what they derive from them. */
  version = 0;
  readonly rows = new Map<string, SessionRow>();
  #sweptAt = 0;

  /**
   * Adds some rows of another session. Returns those that had new writes.
   * @param rows by default all rows of `from`
   */
  add(from: Session, rows: Iterable<SessionRow> = from.rows.values()): SessionRow[] {
    this.cluster = from.cluster || this.cluster;
    if (from.hasDroppedWrites) this.hasDroppedWrites = true;
    this.version++;
    const added: SessionRow[] = [];
    for (const row of rows) {
      const key = toRowKey(row);
      const before = this.rows.get(key);
      const merged = mergeRow(before, row);
      if (merged === before) continue;
      // Deleting the row first moves it to the end of the map.
      this.rows.delete(key);
      this.rows.set(key, merged);
      added.push(row);
    }
    if (added.length > 0) this.#sweepIfDue(findNewestTime(added));
    return added;
  }

  #sweepIfDue(time: number): void {
    const isDue = time - this.#sweptAt >= SWEEP_INTERVAL_MS || isFarAhead(this.#sweptAt, time);
    if (!isDue) return;
    this.#sweptAt = time;
    for (const [key, row] of this.rows) {
      const hasEnded = time - row.time >= MAX_ROW_AGE_MS;
      if (hasEnded || isFarAhead(row.time, time)) this.rows.delete(key);
    }
  }

  /** Removes the given writes, wherever that shortens a row. */
  remove(rows: Iterable<SessionRow>): void {
    this.version++;
    for (const row of rows) {
      const key = toRowKey(row);
      const before = this.rows.get(key);
      if (!before) continue;
      const seqs = subtract(before.seqs, row.seqs);
      if (seqs.length === 0) this.rows.delete(key);
      else if (seqs.length < before.seqs.length) this.rows.set(key, { ...before, seqs });
    }
  }
}

/** Two recent rows are never this far apart, so the later time is forged or comes from a wrong clock. */
const isFarAhead = (time: number, recentTime: number): boolean => time - recentTime > 2 * MAX_ROW_AGE_MS;

/** Lists the rows that would change the session. */
export const listUnseen = ({ rows: known }: Session, rows: Iterable<SessionRow>): SessionRow[] =>
  [...rows].filter((row) => !includesRow(known.get(toRowKey(row)), row));

/** Returns the rows of the buckets and shards that a call may use. If in doubt, it includes a row. */
export function selectRows(rows: Iterable<SessionRow>, { name, args, options }: SessionCall): SessionRow[] {
  // The items of a transaction name their own buckets, none of which is sharded.
  if (name === 'txn') return [...rows].filter(({ shards }) => !shards);
  const qualifiedName = typeof options['bucket'] === 'string' ? options['bucket'] : DEFAULT_BUCKET;
  const bucket = qualifiedName.includes('@') ? qualifiedName.split('@')[0] : qualifiedName;
  const prefix = `${bucket}@`;
  const selected = [...rows].filter((row) => row.bucket === bucket || row.bucket.startsWith(prefix));
  const shards = selected.find((row) => row.shards)?.shards;
  if (!shards || !KEYED_CALLS.test(name)) return selected;
  // The first argument is one item or a list of items.
  const items = [args[0]].flat();
  const usedShards = new Set(items.map((item) => findShard(getItemKey(item), shards)));
  return selected.filter((row) => {
    // Such a row belongs to another definition of the bucket.
    const hasOtherLayout = row.shards !== shards;
    // The name of a shard ends with its number, after a dot.
    return hasOtherLayout || usedShards.has(Number(row.bucket.split('.')[1]));
  });
}

/** An item is a key, a pair that starts with a key, or an object that has one. Anything else has the key `''`. */
export function getItemKey(item: unknown): string {
  if (typeof item === 'string') return item;
  // Take the property `key`, or else index 0, which is the key of a pair.
  const { 0: pairKey, key = pairKey } = Object(item) as Record<string, unknown>;
  return typeof key === 'string' ? key : '';
}
