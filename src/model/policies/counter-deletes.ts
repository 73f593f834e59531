/*
 * An increment that is concurrent with a delete continues a deleted total. Such a write is a survivor. So that
 * the deleted amount does not return with it, the tombstone lists the totals that it deletes, and readers
 * subtract them. See "Deleted counters" in docs/internals/replication.md.
 */
import type { WriterId } from '../base/ids.ts';
import { type Cell, getCellKey } from '../cell.ts';
import type { Entry } from '../entry.ts';
import { type DeletedTotalRow, MAX_DELETED_TOTALS_LENGTH, MAX_PINS } from '../entry-metadata.ts';
import { getExpiry, hasValue } from '../ttl.ts';
import { type Dot, isSameDot } from '../vector/dot.ts';
import { VersionVector } from '../vector/version-vector.ts';
import type { WriterTotal } from '../write-op.ts';
import { buildContent } from './causal-merge.ts';
import { greatestStamp } from './client-causal-context.ts';
import {
  continuesTotal,
  type CounterTotal,
  isRestated,
  listRunningTotals,
  readTotal,
} from './counter-total.ts';
import type { WriteContent } from './policy.ts';

interface DeletedTotal extends WriterTotal {
  readonly row: DeletedTotalRow;
  readonly tombstone: Entry;
}

type DeletedTotals = ReadonlyMap<WriterId, DeletedTotal>;

/** A total from which readers must subtract a row of a tombstone. */
interface Survivor extends Dot {
  readonly row: DeletedTotalRow;
}

/** Returns the latest deleted total of each writer id. Of equal rows, the one in the newest tombstone counts. */
export function readDeletedTotals(cell: Cell): DeletedTotals | undefined {
  let latest: Map<WriterId, DeletedTotal> | undefined;
  for (const tombstone of cell) {
    if (hasValue(tombstone)) continue;
    for (const row of tombstone.meta?.deletedTotals ?? []) {
      const [writerId, seq, total] = row;
      latest ??= new Map();
      const latestSeq = latest.get(writerId)?.seq ?? 0;
      if (seq >= latestSeq) latest.set(writerId, { writerId, seq, total, row, tombstone });
    }
  }
  return latest;
}

/** Lists the deleted totals that the write continues, and that are not among its own offsets yet. */
function findUnsubtracted(entry: Entry, stored: CounterTotal, deleted: DeletedTotals): DeletedTotal[] {
  return listRunningTotals(entry, stored).flatMap((running) => {
    const earlier = deleted.get(running.writerId);
    if (!earlier || !continuesTotal(running, earlier)) return [];
    // A real tombstone with this row would have superseded the write. A damaged row must not hide it.
    if (earlier.writerId === entry.writerId && earlier.seq >= entry.seq) return [];
    const offset = stored.offsets?.find(({ writerId }) => writerId === earlier.writerId);
    return offset && offset.seq >= earlier.seq ? [] : [earlier];
  });
}

/** Returns the content of a write, with an offset for each deleted total that it continues. */
export function subtractDeleted(
  entry: Entry,
  stored: CounterTotal,
  deleted: DeletedTotals | undefined,
): CounterTotal {
  if (!deleted) return stored;
  const added = findUnsubtracted(entry, stored, deleted);
  if (added.length === 0) return stored;
  const writerIds = new Set(added.map(({ writerId }) => writerId));
  const others = stored.offsets?.filter(({ writerId }) => !writerIds.has(writerId)) ?? [];
  // Each increment repeats `takenOver`, so a delete of the write's own total has deleted those amounts too.
  const takenOver = writerIds.has(entry.writerId) ? [] : stored.takenOver;
  return { ...stored, takenOver, offsets: [...others, ...added] };
}

/**
 * Returns the tombstone that supersedes some entries of a cell.
 * @param deleter the writer of the tombstone, if none of its totals stays
 */
export function prepareTombstone(cell: Cell, removed: Cell, deleter?: WriterId): WriteContent {
  const dots = new VersionVector();
  for (const { writerId, seq, context } of removed) {
    dots.add(writerId, 1, seq);
    if (context) dots.merge(context);
  }
  const content = buildContent({ key: getCellKey(cell), value: null }, { dots, stamp: greatestStamp(cell) });
  const deletedTotals = listDeletedTotals(removed, deleter);
  return deletedTotals.length > 0 ? { ...content, meta: { deletedTotals } } : content;
}

/**
 * Returns the rows of a tombstone that supersedes these entries. If they do not all fit, it returns those of the
 * newest writes, whose writers are the most likely to continue.
 */
function listDeletedTotals(removed: Cell, deleter?: WriterId): DeletedTotalRow[] {
  const latest = new Map<WriterId, DeletedTotalRow>();
  // The opening bracket of the list.
  let length = 1;
  for (const entry of removed.toReversed()) {
    const rows = hasValue(entry) ? toRows(entry) : (entry.meta?.deletedTotals ?? []);
    for (const row of rows) {
      const [writerId, seq] = row;
      // The deleter needs no row, because its next increment starts from zero.
      if (writerId === deleter) continue;
      const [, latestSeq = 0] = latest.get(writerId) ?? [];
      if (seq <= latestSeq) continue;
      length += JSON.stringify(row).length + 1;
      if (length > MAX_DELETED_TOTALS_LENGTH) return [...latest.values()];
      latest.set(writerId, row);
    }
  }
  return [...latest.values()];
}

/** Another write may hold the same restated total, so that total needs a row too. */
function toRows(entry: Entry): DeletedTotalRow[] {
  const { total: ownTotal, takenOver } = readTotal(entry);
  const own = { writerId: entry.writerId, seq: entry.seq, total: ownTotal };
  const expiresAt = getExpiry(entry);
  return [own, ...takenOver.filter(isRestated)].map(({ writerId, seq, total }) =>
    expiresAt < Infinity ? [writerId, seq, total, expiresAt] : [writerId, seq, total],
  );
}

/** Lists the totals whose deleted amounts would return without this tombstone, at most one for each row. */
export function findSurvivors(cell: Cell, tombstone: Dot): Survivor[] {
  const deleted = readDeletedTotals(cell);
  if (!deleted) return [];
  const survivors = new Map<DeletedTotalRow, Survivor>();
  for (const entry of cell.filter(hasValue)) {
    for (const earlier of findUnsubtracted(entry, readTotal(entry), deleted)) {
      if (!isSameDot(earlier.tombstone, tombstone)) continue;
      survivors.set(earlier.row, { writerId: entry.writerId, seq: entry.seq, row: earlier.row });
    }
  }
  return [...survivors.values()];
}

/** Returns the survivors that a tombstone is pinned to. */
export const listPins = ({ meta }: Entry): Dot[] =>
  meta?.pinnedTo?.map(([writerId, seq]) => ({ writerId, seq })) ?? [];

/** Returns a copy of a tombstone that names its survivors, and has only their rows. It deletes nothing new. */
export function preparePinnedCopy(cell: Cell, tombstone: Dot): WriteContent | undefined {
  const survivors = findSurvivors(cell, tombstone).slice(0, MAX_PINS);
  if (survivors.length === 0) return undefined;
  const deletedTotals = survivors.map(({ row }) => row);
  const pinnedTo = survivors.map(({ writerId, seq }) => [writerId, seq] as const);
  // With this context, only a delete that has the same or later rows can supersede the copy.
  const context = new VersionVector();
  for (const [writerId, seq] of deletedTotals) context.add(writerId, 1, seq);
  return { value: null, context, meta: { deletedTotals, pinnedTo }, above: greatestStamp(cell) };
}
