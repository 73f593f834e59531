import type { WriterId } from '../base/ids.ts';
import type { Cell } from '../cell.ts';
import { type Entry, compareWrites } from '../entry.ts';
import { hasValue, findLastExpiry } from '../ttl.ts';
import { RumeurError } from '../base/errors.ts';
import { highest } from '../base/intervals.ts';
import { buildMeta, type EntryMeta } from '../entry-metadata.ts';
import { type IncrementOp, type PutOp, resolveIncrement } from '../write-op.ts';
import {
  BASIC_CAPABILITIES,
  type WriteContent,
  type Policy,
  type WriterState,
  asPut,
  rejectContext,
} from './policy.ts';
import { createAdmit, contextWithoutOwn, includesContext, rewriteCausalEntry } from './causal-merge.ts';
import {
  preparePinnedCopy,
  prepareTombstone,
  readDeletedTotals,
  subtractDeleted,
} from './counter-deletes.ts';
import { eraseTotals, expiresSoon, extendHistory, getOldestStamp } from './counter-erasure.ts';
import { prepareRestatement, resumeRestatedTotal } from './counter-restatement.ts';
import { keepLatest, listTotals, readState, readSum, toWriterTotal } from './counter-sum.ts';
import {
  type CounterTotal,
  findOwnTotal,
  formatTotal,
  parseTotal,
  readTotal,
  RESTORE_WRITER,
  type RunningTotal,
  startFromZero,
} from './counter-total.ts';

/** A restore can offset this many current totals, and as many from its backup, within `MAX_TOTAL_LENGTH`. */
export const MAX_RESET_TOTALS = 100;

/**
 * A counter CRDT. Each writer keeps one running total per key, and the value of the key is the sum of these
 * totals. If a peer receives several versions of a writer's total, it keeps the one with the highest sequence
 * number.
 *
 * A delete removes the totals that the deleting peer has seen. If a total is incremented concurrently with
 * the delete, only the amount of that increment survives.
 *
 * A total may have a TTL. Once the total expires, it is left out of the sum, and that writer's next
 * increment starts from zero.
 */
export const counter: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'counter',
  features: new Set(['counters']),
  canExpire: true,
  aggregate: {
    combine: (visible, cell) => String(counterValue(visible, cell)),
    decodeWrite: (value) => String(parseTotalValue(value)),
  },
  superseder: 'newer',
  admit: createAdmit(supersedes),
  findConcurrent,
  prepare(cell, op, writer, visible = cell) {
    if ('pins' in op) return preparePinnedCopy(cell, op.pins);
    if ('restatesFor' in op) return prepareRestatement(cell, visible, op.restatesFor, writer);
    if (!('increment' in op)) return remove(cell, asPut(op), writer);
    const values = visible.every(hasValue) ? visible : visible.filter(hasValue);
    return op.resets ? reset(cell, values, op, writer) : increment(cell, values, op, writer);
  },
  getRuleStamp: getOldestStamp,
  erase: eraseTotals,
  rewrite: rewriteTotal,
};

/**
 * Returns the value of the counter, or 0 if it has no totals. Concurrent increments can push the value beyond
 * the safe integer range.
 * @param visible the key's stored entries, excluding expired totals
 * @param cell all stored entries of the key, if `visible` lacks its tombstones
 */
export function counterValue(visible: Cell, cell = visible): number {
  return Number(readSum(visible, cell));
}

/** Returns the total in one write, including a restored value, or 0 if the value is malformed. */
export function parseTotalValue(value: string): number {
  const { total, takenOver } = parseTotal(value);
  const restored = takenOver.find(({ writerId }) => writerId === RESTORE_WRITER);
  return restored ? total + restored.total : total;
}

/** Without a context, a total can supersede only a total of the same writer id. */
function findConcurrent(cell: Cell, entries: readonly Entry[]): Entry[] {
  const writers = new Set(cell.map(({ writerId }) => writerId));
  const superseding = cell.filter(({ context }) => context !== undefined);
  const concurrent: Entry[] = [];
  for (const entry of entries) {
    if (entry.context || entry.meta?.amends || !hasValue(entry)) continue;
    if (writers.has(entry.writerId)) continue;
    if (superseding.some((stored) => supersedes(stored, entry))) continue;
    writers.add(entry.writerId);
    concurrent.push(entry);
  }
  return concurrent;
}

function supersedes(later: Entry, earlier: Entry): boolean {
  return comesAfter(later, earlier) && compareWrites(later, earlier) > 0 && includesContext(later, earlier);
}

/**
 * Whether `later` causally follows `earlier`. A causal context that includes one of a writer's totals
 * implicitly includes all of that writer's earlier totals. This holds even if the author of `later` never
 * received those totals, and even if the context is forged.
 */
function comesAfter(later: Entry, earlier: Entry): boolean {
  // A delete is not a running total, so only a context that lists it follows it.
  if (!hasValue(earlier)) return later.context?.covers(earlier) ?? false;
  // A writer's total includes its earlier totals.
  const isLaterOfSameWriter = later.writerId === earlier.writerId && later.seq > earlier.seq;
  if (isLaterOfSameWriter && hasValue(later)) return true;
  if (later.context === undefined) return false;
  return highest(later.context.get(earlier.writerId)) >= earlier.seq;
}

function increment(cell: Cell, visible: Cell, op: IncrementOp, writer: WriterState): WriteContent {
  const { key, expiresAt } = op;
  const previous = findOwnTotal(visible, writer.writerId);
  const stored = previous && readTotal(previous);
  const sum = readSum(visible, cell, stored);
  const by = resolveIncrement(op, Number(sum));
  // The new total stores the deleted amount as an offset, so it does not need the tombstone.
  const resumed = previous ? undefined : resumeRestatedTotal(cell, visible, writer.writerId);
  const before =
    previous && stored
      ? subtractDeleted(previous, stored, readDeletedTotals(cell))
      : (resumed ?? startFromZero(cell, writer));
  const isWrittenSinceOpen = previous !== undefined && previous.seq >= writer.firstSeq;
  const base = isWrittenSinceOpen ? before.base : before.total;
  const next = { ...before, total: before.total + by, base, runId: writer.runId };
  const areTotalsSafe = [by, next.total, next.total - next.base].every(Number.isSafeInteger);
  if (!areTotalsSafe || !isSafeSum(sum + BigInt(by))) {
    throw new RumeurError(
      'VALUE_INVALID',
      `cannot change '${key}' by ${by}: the amount and the result must be safe integers`,
      {
        hint: `keep the counter and each increment between -${Number.MAX_SAFE_INTEGER} and ${Number.MAX_SAFE_INTEGER}`,
      },
    );
  }
  // Keep the causal context of this writer's previous total. If that total was rewritten under a new writer
  // id, the new total must still supersede the totals that were carried over from the old id.
  const context = findOwnTotal(cell, writer.writerId)?.context;
  const windowTotals = previous ? [previous] : visible;
  let meta = buildMeta(findWindowEnd(windowTotals, expiresAt));
  const keepsHistory = writer.isCutOff && previous !== undefined && !expiresSoon(previous);
  if (keepsHistory) meta = { ...meta, ...extendHistory(previous, before.total) };
  const restatedTotal = previous?.meta?.restatedTotal ?? resumed?.total;
  if (restatedTotal !== undefined) meta = { ...meta, restatedTotal };
  return { value: formatTotal(next), ...(context && { context }), ...(meta && { meta }) };
}

/**
 * Sets the counter to a restored value. Any number of peers may do that concurrently, because the value and
 * each offset count once. A concurrent increment adds only its own amount.
 */
function reset(
  cell: Cell,
  visible: Cell,
  { increment: value, resets = [], expiresAt }: IncrementOp,
  writer: WriterState,
): WriteContent {
  // `replaced` becomes the new offsets. It starts with the current totals, and gains those in transit and the
  // earlier offsets.
  const { totals: replaced, offsets: earlier } = readState(visible, cell);
  // A received total is either current or deleted. After a delete, its writer starts again from zero.
  const inTransit = resets.filter((total) => !writer.vector.covers(total));
  keepLatest(replaced, inTransit);
  if (earlier) keepLatest(replaced, earlier.values());
  const lastRound = replaced.get(RESTORE_WRITER)?.seq ?? 0;
  replaced.delete(RESTORE_WRITER);
  replaced.delete(writer.writerId);
  const others = [...replaced.values()].slice(0, 2 * MAX_RESET_TOTALS);
  const next = {
    ...startFromZero(cell, writer),
    takenOver: [{ writerId: RESTORE_WRITER, seq: lastRound + 1, total: value }],
    offsets: others.map(toWriterTotal),
    runId: writer.runId,
    originals: readTotal(findOwnTotal(visible, writer.writerId)).originals,
  };
  const context = findOwnTotal(cell, writer.writerId)?.context;
  const meta = buildMeta(expiresAt);
  return { value: formatTotal(next), ...(context && { context }), ...(meta && { meta }) };
}

/**
 * Returns when an increment expires, or `undefined` if it never does. Only the first increment sets the
 * expiry time, and later increments inherit it. If several peers set expiry times concurrently, each keeps
 * its own, and a writer without a total inherits the latest.
 */
function findWindowEnd(totals: Cell, requested: number | undefined): number | undefined {
  if (totals.length === 0) return requested;
  const end = findLastExpiry(totals);
  return end < Infinity ? end : undefined;
}

const isSafeSum = (sum: bigint): boolean => Number.isSafeInteger(Number(sum));

/** Returns the oldest entries. A restore deletes them, so that it can offset all remaining totals. */
function listOldTotals(cell: Cell): Cell {
  let end = Math.max(0, cell.length - MAX_RESET_TOTALS);
  // An entry may hold further totals that it has taken over.
  while (listTotals(cell.slice(end)).length > MAX_RESET_TOTALS) end++;
  return cell.slice(0, end);
}

function remove(cell: Cell, op: PutOp, writer: WriterState): WriteContent | undefined {
  if (op.value !== null) {
    throw new RumeurError('UNSUPPORTED_BY_POLICY', `'${op.key}' is a counter and cannot be set to a value`, {
      hint: 'use incr and decr',
    });
  }
  rejectContext(op);
  if (!cell.some(hasValue)) return undefined;
  const removed = op.deletesOldTotalsOnly ? listOldTotals(cell) : cell;
  return prepareTombstone(cell, removed, writer.writerId);
}

/** Earlier totals have the sequence numbers of their writer id, so they mean nothing under another. */
function omitHistory(meta: EntryMeta | undefined): EntryMeta | undefined {
  if (!meta) return undefined;
  const { earlierTotals: _totals, isThinned: _isThinned, restatedTotal: _restated, ...rest } = meta;
  return rest;
}

/** Rewrites a total or a delete under a new writer id. */
function rewriteTotal(entry: Entry, writer: WriterState, cell: Cell = [entry]): WriteContent {
  const { writerId, seq, stamp } = entry;
  const meta = omitHistory(entry.meta);
  if (!hasValue(entry)) return { ...rewriteCausalEntry(entry, writer), ...(meta && { meta }) };
  const seqAtOpen = writer.firstSeq - 1;
  const context = contextWithoutOwn(entry, writer);
  if (seqAtOpen > 0) context.add(writerId, 1, seqAtOpen);
  const current = subtractDeleted(entry, readTotal(entry), readDeletedTotals(cell));
  const { runId = '', originals = [] } = current;
  const rewritten: CounterTotal = {
    ...splitAtOpen(current, writerId, seqAtOpen),
    runId,
    // Other peers may have received the totals of this run already.
    originals: [...originals, [writerId, runId, seq]],
  };
  return {
    value: formatTotal(rewritten),
    above: stamp,
    ...(meta && { meta }),
    ...(context.size > 0 && { context }),
  };
}

/**
 * Returns a total of the amount that `writerId` has added since the store was opened.
 *
 * The earlier amount (`base`) is recorded in `takenOver` under the old writer id. That amount cannot be
 * dropped, because this store may hold the only copy. Nor can it be added to the new total, because other
 * peers may also have it and would count it twice. The counter's value includes the amount until a later
 * total arrives for the old writer id.
 */
function splitAtOpen(current: CounterTotal, writerId: WriterId, seqAtOpen: number): CounterTotal {
  const { total, base, takenOver, offsets = [], start = 0 } = current;
  const former: RunningTotal = { writerId, seq: seqAtOpen, total: base, start };
  const deletedSinceOpen = offsets.find((offset) => offset.writerId === writerId && offset.seq > seqAtOpen);
  if (deletedSinceOpen) {
    // At other peers, the sequence number of that offset names another total. Only `base` is common to both.
    const others = offsets.filter((offset) => offset !== deletedSinceOpen);
    return { total: total - deletedSinceOpen.total, base: 0, takenOver, offsets: [...others, former] };
  }
  const hasEarlierAmount = start < seqAtOpen;
  return {
    total: total - base,
    base: 0,
    takenOver: hasEarlierAmount ? [...takenOver, former] : takenOver,
    offsets,
  };
}
