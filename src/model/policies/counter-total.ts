/* The stored form of a counter write. See "Sets and counters" in docs/internals/protocol.md. */
import { isId, type WriterId } from '../base/ids.js';
import type { Entry } from '../entry.js';
import type { WriterTotal } from '../write-op.js';

/** A total, and the point at which its writer id last started again from zero. */
export interface RunningTotal extends WriterTotal {
  /** See `CounterTotal.start`. */
  readonly start?: number | undefined;
}

/**
 * The content of one counter write. Its JSON form is `[total, base, takenOver, offsets, start]`, without the
 * last items if they are empty or 0. The lists have rows of the form `[writerId, seq, total, start?]`.
 */
export interface CounterTotal {
  /** The sum of all increments to the key under the writer id of this write, by any of its holders. */
  readonly total: number;
  /** The part of `total` that was counted before the store was opened. */
  readonly base: number;
  /**
   * The totals carried over from this store's previous writer ids. A total is added to this list when the
   * store detects that its writer id was reused.
   */
  readonly takenOver: readonly RunningTotal[];
  /** The totals that a restore or a delete has replaced. Only what their writers have added since counts. */
  readonly offsets?: readonly WriterTotal[];
  /** `total` counts the increments after this sequence number. Default: 0. */
  readonly start?: number;
}

/**
 * The value that a restore sets is a total of this writer id, which no peer has. It is listed in `takenOver`.
 * Only the latest total of a writer id counts, so concurrent restores do not add up.
 */
export const RESTORE_WRITER = '-restored-from-backup' as WriterId;

export const ZERO: CounterTotal = { total: 0, base: 0, takenOver: [] };
/**
 * The maximum length of the JSON text of a stored counter total. Longer text is not parsed. Real totals stay
 * far below this length, even after a hundred restores from backup.
 */
const MAX_TOTAL_LENGTH = 16_384;
/** The greatest lengths of the JSON forms of a `CounterTotal` and of a `RunningTotal`. */
const MAX_TOTAL_ITEMS = 5;
const MAX_ROW_ITEMS = 4;

export function formatTotal({ total, base, takenOver, offsets = [], start }: CounterTotal): string {
  if (start) return JSON.stringify([total, base, takenOver.map(toItem), offsets.map(toItem), start]);
  if (offsets.length > 0) return JSON.stringify([total, base, takenOver.map(toItem), offsets.map(toItem)]);
  if (takenOver.length > 0) return JSON.stringify([total, base, takenOver.map(toItem)]);
  return JSON.stringify([total, base]);
}

const toItem = ({ writerId, seq, total, start }: RunningTotal): unknown[] =>
  start ? [writerId, seq, total, start] : [writerId, seq, total];

/** Parses a total. Values from other peers may be malformed. Every peer treats a malformed value as 0. */
export function parseTotal(value: string): CounterTotal {
  if (value.length > MAX_TOTAL_LENGTH) return ZERO;
  const list = parseJson(value);
  if (!Array.isArray(list) || list.length > MAX_TOTAL_ITEMS) return ZERO;
  const [total, base, takenOverItems = [], offsetItems = [], start = 0] = list as unknown[];
  if (!isSafe(total) || !isSafe(base) || !isSafe(start)) return ZERO;
  const takenOver = parseWriterTotals(takenOverItems);
  const offsets = parseWriterTotals(offsetItems);
  if (!takenOver || !offsets) return ZERO;
  const parsed = start === 0 ? { total, base, takenOver } : { total, base, takenOver, start };
  return offsets.length > 0 ? { ...parsed, offsets } : parsed;
}

function parseWriterTotals(items: unknown): RunningTotal[] | undefined {
  if (!Array.isArray(items)) return undefined;
  const totals = items.map(parseWriterTotal);
  return totals.every((total) => total !== undefined) ? totals : undefined;
}

function parseWriterTotal(item: unknown): RunningTotal | undefined {
  if (!Array.isArray(item) || item.length > MAX_ROW_ITEMS) return undefined;
  const [writerId, seq, total, start = 0] = item as unknown[];
  if (!isId(writerId) || !isSafe(seq) || !isSafe(total) || !isSafe(start)) return undefined;
  return { writerId: writerId as WriterId, seq, total, ...(start !== 0 && { start }) };
}

const isSafe = (item: unknown): item is number => Number.isSafeInteger(item);

function parseJson(value: string): unknown {
  try {
    return JSON.parse(value);
  } catch {
    // The caller treats invalid JSON as a zero total.
    return undefined;
  }
}

export const readTotal = (entry: Entry | undefined): CounterTotal =>
  entry?.value ? parseTotal(entry.value) : ZERO;

/** Returns the total of the write, followed by the totals that it has taken over. */
export function listRunningTotals({ writerId, seq }: Entry, stored: CounterTotal): RunningTotal[] {
  const own = { writerId, seq, total: stored.total, start: stored.start };
  return [own, ...stored.takenOver];
}

/** Whether `earlier` counts the same increments as the total, because its writer has not restarted from zero. */
export const continuesTotal = ({ start = 0 }: RunningTotal, earlier: WriterTotal): boolean =>
  earlier.seq > start;
