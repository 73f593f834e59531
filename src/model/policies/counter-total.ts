/* The stored form of a counter write. See "Sets and counters" in docs/internals/protocol.md. */
import { isId, type WriterId } from '../base/ids.ts';
import { highest } from '../base/intervals.ts';
import type { Cell } from '../cell.ts';
import type { Entry } from '../entry.ts';
import { hasValue } from '../ttl.ts';
import type { WriterTotal } from '../write-op.ts';
import { tryParseJson } from '../base/is-json.ts';
import type { WriterState } from './policy.ts';

/** A total, and the point at which its writer id last started again from zero. */
export interface RunningTotal extends WriterTotal {
  /** See `CounterTotal.start`. */
  readonly start?: number | undefined;
  /** See `EntryMeta.restatedTotal`. */
  readonly restated?: number | undefined;
}

/** The totals that a writer id wrote in one run, up to a sequence number. */
type RunTotals = readonly [writerId: WriterId, runId: string, lastSeq: number];

/**
 * The content of one counter write. Its JSON form is `[total, base, takenOver, offsets, start, runId, originals]`,
 * without the last items if they are empty or 0. A listed total has the form `[writerId, seq, total, start?]`.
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
  readonly offsets?: readonly WriterTotal[] | undefined;
  /** `total` counts the increments after this sequence number. Default: 0. */
  readonly start?: number | undefined;
  /** See `WriterState.runId`. It distinguishes the totals that have the same version after a rollback. */
  readonly runId?: string | undefined;
  /** The totals that were reissued as this one. Readers ignore them, so that their increments count once. */
  readonly originals?: readonly RunTotals[] | undefined;
}

/**
 * The value that a restore sets is a total of this writer id, which no peer has. It is listed in `takenOver`.
 * Only the latest total of a writer id counts, so concurrent restores do not add up.
 */
export const RESTORE_WRITER = '-restored-from-backup' as WriterId;

export const ZERO: CounterTotal = { total: 0, base: 0, takenOver: [] };
/**
 * The maximum length of the JSON text of a stored counter total. Longer text is not parsed. Real totals stay
 * below this length, even after a hundred restores from backup.
 */
const MAX_TOTAL_LENGTH = 16_384;
/** The greatest lengths of the JSON forms of a `CounterTotal` and of a `RunningTotal`. */
const MAX_TOTAL_ITEMS = 7;
const MAX_ROW_ITEMS = 4;
const RUN_TOTALS_ITEMS = 3;

export function formatTotal(content: CounterTotal): string {
  const { total, base, takenOver, offsets = [], start = 0, runId = '', originals = [] } = content;
  const optional = [takenOver.map(toItem), offsets.map(toItem), start, runId, originals];
  const end = optional.findLastIndex(hasContent) + 1;
  return JSON.stringify([total, base, ...optional.slice(0, end)]);
}

const hasContent = (item: unknown): boolean => (Array.isArray(item) ? item.length > 0 : Boolean(item));

const toItem = ({ writerId, seq, total, start }: RunningTotal): unknown[] =>
  start ? [writerId, seq, total, start] : [writerId, seq, total];

/** Parses a total. Values from other peers may be malformed. Every peer treats a malformed value as 0. */
export function parseTotal(value: string): CounterTotal {
  if (value.length > MAX_TOTAL_LENGTH) return ZERO;
  const list = tryParseJson(value);
  if (!Array.isArray(list) || list.length > MAX_TOTAL_ITEMS) return ZERO;
  const [total, base, takenOverItems = [], offsetItems = [], start = 0, runId = '', originals = []] =
    list as unknown[];
  if (!isSafe(total) || !isSafe(base) || !isSafe(start)) return ZERO;
  const takenOver = parseWriterTotals(takenOverItems);
  const offsets = parseWriterTotals(offsetItems);
  if (!takenOver || !offsets) return ZERO;
  if (typeof runId !== 'string') return ZERO;
  if (!Array.isArray(originals) || !originals.every(isRunTotals)) return ZERO;
  return {
    total,
    base,
    takenOver,
    offsets: offsets.length > 0 ? offsets : undefined,
    start: start === 0 ? undefined : start,
    runId: runId === '' ? undefined : runId,
    originals: originals.length > 0 ? originals : undefined,
  };
}

function isRunTotals(item: unknown): item is RunTotals {
  if (!Array.isArray(item) || item.length !== RUN_TOTALS_ITEMS) return false;
  const [writerId, runId, lastSeq] = item as unknown[];
  return isId(writerId) && typeof runId === 'string' && isSafe(lastSeq);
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

export function readTotal(entry: Entry | undefined): CounterTotal {
  // Each access to a stored value is a system call.
  const value = entry?.value;
  return value ? parseTotal(value) : ZERO;
}

/** Returns the total of the write, followed by the totals that it has taken over. */
export function listRunningTotals({ writerId, seq, meta }: Entry, stored: CounterTotal): RunningTotal[] {
  const own = { writerId, seq, total: stored.total, start: stored.start, restated: meta?.restatedTotal };
  return [own, ...stored.takenOver];
}

interface ParsedWrite {
  readonly entry: Entry;
  readonly stored: CounterTotal;
}

/** Omits the writes that are among the `originals` of a reissued total. */
export function omitOriginals(writes: readonly ParsedWrite[]): readonly ParsedWrite[] {
  if (!writes.some(({ stored }) => stored.originals)) return writes;
  const originals = writes.flatMap(({ stored }) => stored.originals ?? []);
  const lastSeqs = new Map(originals.map(([writerId, runId, lastSeq]) => [writerId + runId, lastSeq]));
  return writes.filter(({ entry, stored: { runId } }) => {
    if (runId === undefined) return true;
    const lastSeq = lastSeqs.get(entry.writerId + runId) ?? 0;
    return entry.seq > lastSeq;
  });
}

/** Whether the total builds on `earlier`. It does unless its writer id has started again from zero since. */
export const continuesTotal = ({ start = 0 }: RunningTotal, earlier: WriterTotal): boolean =>
  earlier.seq > start;

/** Returns an empty total, to which no earlier offset of this writer applies. */
export function startFromZero(cell: Cell, { writerId, vector }: WriterState): CounterTotal {
  // The vector does not include the writes of the current commit yet.
  const stored = cell.filter((entry) => entry.writerId === writerId).map(({ seq }) => seq);
  const lastSeq = Math.max(highest(vector.get(writerId)), ...stored);
  return { ...ZERO, start: lastSeq };
}

/** Returns the latest total that this writer has written for the key. */
export function findOwnTotal(cell: Cell, writerId: WriterId): Entry | undefined {
  let latest: Entry | undefined;
  for (const entry of cell) {
    if (entry.writerId !== writerId || !hasValue(entry)) continue;
    if (!latest || entry.seq >= latest.seq) latest = entry;
  }
  return latest;
}

/** Whether a total in `takenOver` has the form that a restatement gives it: it continues no earlier one. */
export const isRestated = ({ writerId, seq, start = 0 }: RunningTotal): boolean =>
  writerId !== RESTORE_WRITER && start === seq - 1;
