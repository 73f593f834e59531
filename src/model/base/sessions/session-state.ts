import { subtract } from '../intervals.ts';
import {
  findNewestTime,
  includesRow,
  MAX_ROW_AGE_MS,
  mergeRow,
  type Session,
  type SessionRow,
  toRowKey,
} from '../session-token.ts';

/** A session looks for ended rows whenever its rows show that this much time has passed, in milliseconds. */
const SWEEP_INTERVAL_MS = 60_000;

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
