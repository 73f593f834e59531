import { findShard } from '../find-shard.js';
import { DEFAULT_BUCKET } from '../ids.js';
import { subtract } from '../intervals.js';
import {
  ALL_BUCKETS,
  findUnseen,
  mergeRow,
  type Session,
  type SessionRow,
  toRowKey,
} from '../session-token.js';

/** A call whose arguments and options have not been validated yet. */
export interface SessionCall {
  readonly name: string;
  readonly args: readonly unknown[];
  readonly options: Readonly<Record<string, unknown>>;
}

/** The operations whose first argument names all keys that they use. */
const KEYED_CALLS = /^(get|entry|smembers|set|delete|touch|incr|sadd|srem|getMany|setMany|batch)$/;

/** A session that changes in place. Its rows are ordered by their last change, oldest first. */
export class SessionState implements Session {
  cluster = '';
  /** Increases with every change of the rows, so that callers can cache what they derive from them. */
  version = 0;
  readonly rows = new Map<string, SessionRow>();

  /**
   * Adds some rows of another session. Returns those that had new writes.
   * @param rows by default all rows of `from`
   */
  add(from: Session, rows: Iterable<SessionRow> = from.rows.values()): SessionRow[] {
    this.cluster = from.cluster || this.cluster;
    this.version++;
    const added: SessionRow[] = [];
    for (const row of rows) {
      const key = toRowKey(row);
      const before = this.rows.get(key);
      const merged = mergeRow(before, row);
      // `union` returns its first argument if the second has nothing new.
      if (merged.seqs === before?.seqs) continue;
      // Deleting the row first moves it to the end of the map.
      this.rows.delete(key);
      this.rows.set(key, merged);
      added.push(row);
    }
    return added;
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

  /**
   * Applies the reply of one call, although other calls may have changed the session in the meantime. This is
   * a three-way merge: it removes the writes that the peer pruned, and adds the rows that the peer extended.
   */
  mergeReply(sent: Session, received: Session): void {
    this.remove(listDifference(sent, received));
    this.add(received, listUnseen(sent, received.rows.values()));
  }
}

/** Lists the rows that have writes which the session lacks. */
export const listUnseen = (session: Session, rows: Iterable<SessionRow>): SessionRow[] =>
  [...rows].filter((row) => findUnseen(session, row).length > 0);

/** Lists the writes of `session` that `other` lacks. */
export const listDifference = (session: Session, other: Session): SessionRow[] =>
  listUnseen(other, session.rows.values()).map((row) => ({ ...row, seqs: findUnseen(other, row) }));

/** Returns the rows of the buckets and shards that a call may use. If in doubt, it includes a row. */
export function selectRows(rows: Iterable<SessionRow>, { name, args, options }: SessionCall): SessionRow[] {
  // The items of a transaction name their own buckets, none of which is sharded.
  if (name === 'txn') return [...rows].filter(({ shards }) => !shards);
  const qualifiedName = typeof options['bucket'] === 'string' ? options['bucket'] : DEFAULT_BUCKET;
  const bucket = qualifiedName.includes('@') ? qualifiedName.split('@')[0] : qualifiedName;
  const prefix = `${bucket}@`;
  const selected = [...rows].filter(
    (row) => row.bucket === bucket || row.bucket === ALL_BUCKETS || row.bucket.startsWith(prefix),
  );
  const shards = selected.find((row) => row.shards)?.shards;
  if (!shards || !KEYED_CALLS.test(name)) return selected;
  // The first argument is one item or a list of items.
  const items = [args[0]].flat();
  const usedShards = new Set(items.map((item) => findShard(getItemKey(item), shards)));
  return selected.filter((row) => {
    // Such a row is coarse, or belongs to another definition of the bucket.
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
