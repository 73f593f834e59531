/* Computes the value of a counter from the totals in its cell. */
import { getOrCreate } from '../base/collections.ts';
import type { WriterId } from '../base/ids.ts';
import type { Cell } from '../cell.ts';
import type { Entry } from '../entry.ts';
import { hasValue } from '../ttl.ts';
import type { WriterTotal } from '../write-op.ts';
import { readDeletedTotals, subtractDeleted } from './counter-deletes.ts';
import {
  continuesTotal,
  type CounterTotal,
  listRunningTotals,
  omitOriginals,
  readTotal,
  type RunningTotal,
} from './counter-total.ts';

type TotalsByWriter = Map<WriterId, RunningTotal>;

interface CounterState {
  /** The latest total of each writer id, including the totals listed in `takenOver`. */
  readonly totals: TotalsByWriter;
  /** The latest offset of each writer id. Absent unless the counter was restored or deleted. */
  readonly offsets: TotalsByWriter | undefined;
}

/** The store reuses the cells of hot counters, and their entries. These caches save a disk read for each writer. */
const cachedWrites = new WeakMap<Entry, CounterTotal>();
const cachedSums = new WeakMap<Cell, bigint>();

const readCachedTotal = (entry: Entry): CounterTotal =>
  getOrCreate(cachedWrites, entry, () => readTotal(entry));

export function readState(visible: Cell, cell: Cell): CounterState {
  const writes = visible.filter(hasValue).map((entry) => ({ entry, stored: readCachedTotal(entry) }));
  const deleted = readDeletedTotals(cell);
  const totals: TotalsByWriter = new Map();
  let offsets: TotalsByWriter | undefined;
  for (const { entry, stored } of omitOriginals(writes)) {
    const content = subtractDeleted(entry, stored, deleted);
    keepLatest(totals, listRunningTotals(entry, content));
    if (!content.offsets) continue;
    offsets ??= new Map();
    keepLatest(offsets, content.offsets);
  }
  return { totals, offsets };
}

export function keepLatest(latest: TotalsByWriter, candidates: Iterable<WriterTotal>): void {
  for (const candidate of candidates) {
    const current = latest.get(candidate.writerId);
    if (!current || isLater(candidate, current)) latest.set(candidate.writerId, candidate);
  }
}

/** @param known the content of one entry of `visible`, if the caller has already read it */
export function readSum(visible: Cell, cell: Cell, known?: CounterTotal): bigint {
  // Most counters have one total, and need no tables.
  if (cell.length === 1) {
    const { total, takenOver, offsets, originals } = known ?? readTotal(visible[0]);
    if (takenOver.length === 0 && !offsets && !originals) return BigInt(total);
  }
  return getOrCreate(cachedSums, visible, () => exactSum(readState(visible, cell)));
}

function exactSum({ totals, offsets }: CounterState): bigint {
  let sum = 0n;
  for (const running of totals.values()) sum += subtractOffset(running, offsets?.get(running.writerId));
  return sum;
}

/** Returns the part of a total that counts. */
export function subtractOffset(running: RunningTotal, offset: WriterTotal | undefined): bigint {
  const { seq, total, start = 0, restated } = running;
  if (!offset || !continuesTotal(running, offset)) return BigInt(total);
  if (seq <= offset.seq) return 0n;
  const namesRestatedTotal = restated !== undefined && offset.seq === start + 1;
  return BigInt(total) - BigInt(namesRestatedTotal ? restated : offset.total);
}

/** Returns the latest total of each writer id. */
export function listTotals(visible: Cell): WriterTotal[] {
  return Array.from(readState(visible, visible).totals.values(), toWriterTotal);
}

export const toWriterTotal = ({ writerId, seq, total }: WriterTotal): WriterTotal => ({
  writerId,
  seq,
  total,
});

/**
 * Whether total `a` replaces total `b`. Both totals belong to the same writer id. They can have the same
 * sequence number, because two copies of a store may both list the same total in `takenOver`. If the sequence
 * numbers are equal but the amounts differ, they come from concurrent restores, and the greater amount wins.
 */
function isLater(a: WriterTotal, b: WriterTotal): boolean {
  if (a.seq !== b.seq) return a.seq > b.seq;
  return a.total > b.total;
}
