import { RumeurError } from '../base/errors.ts';
import { lowerBound } from '../base/collections.ts';
import { type Cell, getCellKey, hasPermanent, isPermanent, findByDot, without } from '../cell.ts';
import { compareEntries, compareWrites, type Entry, type UnsealedEntry } from '../entry.ts';
import { atMost, highest, subtract } from '../base/intervals.ts';
import type { Erasure, PutOp, WriteContext } from '../write-op.ts';
import type { WriteContent, WriterState } from './policy.ts';
import { maxStamp, STAMP_ZERO } from '../timestamp.ts';
import { VersionVector } from '../vector/version-vector.ts';
import { greatestStamp, resolveContext } from './client-causal-context.ts';

/** The maximum number of intervals, over all writer ids, that peers accept in the context of one write. */
export const MAX_CAUSAL_INTERVALS = 4096;

/**
 * The maximum number of writer ids in a causal context. It equals the maximum number of writer ids in a
 * bucket.
 */
const MAX_CONTEXT_WRITER_IDS = 2 ** 16;
/**
 * If a causal context has more writer ids than this, its interval limit is raised: the limit is
 * `MAX_CAUSAL_INTERVALS` plus one interval per writer id.
 */
const MAX_FEW_WRITER_IDS = 256;

/**
 * Whether peers would reject this causal context because it has too many intervals. The interval limit grows
 * with the number of writers in the context, so listing many past writers does not by itself exceed it. A
 * context exceeds the limit only if its sequence numbers have gaps.
 */
export function isContextTooLarge(context: VersionVector): boolean {
  let limit = MAX_CAUSAL_INTERVALS;
  if (context.size > MAX_FEW_WRITER_IDS) limit += Math.min(context.size, MAX_CONTEXT_WRITER_IDS);
  return context.intervalCount() > limit;
}

const EMPTY_CONTEXT = new VersionVector();

/**
 * Whether the context of `later` includes the context of `earlier`.
 *
 * A write may supersede another only if this holds. The condition keeps "supersedes" transitive, even if a
 * context is damaged, truncated, or includes a tombstone that only some peers have garbage-collected.
 * Transitivity has two benefits. The current writes of a key do not depend on the order of arrival. Also,
 * removing a superseded write never brings back an older write.
 */
export function includesContext(later: Entry, earlier: Entry): boolean {
  if (earlier.context === undefined) return true;
  return earlier.context.within(later.context ?? EMPTY_CONTEXT);
}

/**
 * Whether `later` supersedes `earlier` in a `siblings` or `set` bucket. A write supersedes the older writes
 * that its causal context lists (rule "per-write context" in docs/internals/replication.md).
 */
export function supersedesCausally(later: Entry, earlier: Entry): boolean {
  if (!later.context?.covers(earlier)) return false;
  // A valid write is newer than every write in its causal context. Anti-entropy sends the newest writes
  // first, so requiring this order ensures that a write arrives before the writes that it supersedes.
  if (compareWrites(later, earlier) <= 0) return false;
  return includesContext(later, earlier);
}

/**
 * Builds the `admit` method for a policy that can store several writes per key. If two writes have the same
 * version, only the one that sorts last by `compareEntries` is kept.
 * @param supersedes must be transitive and asymmetric
 */
export function createAdmit(
  supersedes: (later: Entry, earlier: Entry) => boolean,
): (cell: Cell, next: Entry) => Cell | undefined {
  return (cell, next) => {
    const sameDot = findByDot(cell, next);
    if (sameDot && compareEntries(next, sameDot) <= 0) return undefined;
    if (cell.some((entry) => entry !== sameDot && supersedes(entry, next))) return undefined;
    const rest = cell.filter((entry) => entry !== sameDot && !supersedes(next, entry));
    const index = lowerBound(rest.length, (i) => compareEntries(rest[i] as Entry, next) >= 0);
    rest.splice(index, 0, next);
    return rest;
  };
}

/** The maximum number of siblings per key and writer id. No config setting lets a peer exceed it. */
const MAX_SIBLINGS_PER_WRITER = 1_000;

/**
 * Whether the writes create more siblings of one key than a well-behaved peer could. Siblings are limited
 * because the cost of applying a write grows with their number.
 * @param writes writes with the same writer id, oldest first
 */
export function hasTooManySiblings(writes: readonly UnsealedEntry[]): boolean {
  if (writes.length <= MAX_SIBLINGS_PER_WRITER) return false;
  const siblings = new Map<string, UnsealedEntry[]>();
  for (const write of writes) {
    const { context } = write;
    const others = siblings.get(write.key) ?? [];
    const remaining = context ? others.filter((other) => !context.covers(other)) : others;
    remaining.push(write);
    if (remaining.length > MAX_SIBLINGS_PER_WRITER) return true;
    siblings.set(write.key, remaining);
  }
  return false;
}

/**
 * Implements `prepare` for `siblings` and `set`.
 * @throws RumeurError `INVALID_STATE` if a delete cannot remove every value, and the errors of
 *   `resolveContext`
 */
export function prepareCausalWrite(cell: Cell, op: PutOp, vector: VersionVector): WriteContent | undefined {
  const replaced = op.context ? resolveContext(op.key, op.context, cell, vector) : cell;
  if (op.value === null && !hasPermanent(replaced)) return undefined;
  return replaceEntries(cell, replaced, op, vector);
}

/** Implements `erase` for `siblings` and `set`. @throws like `prepareCausalWrite` */
export function eraseCausally(
  cell: Cell,
  selected: Cell,
  _erasure: Erasure,
  { vector }: WriterState,
): WriteContent {
  return replaceEntries(cell, selected, { key: getCellKey(cell), value: null }, vector);
}

function replaceEntries(cell: Cell, replaced: Cell, op: PutOp, vector: VersionVector): WriteContent {
  const unseen = replaced === cell ? [] : without(cell, replaced);
  const seen = buildContext(replaced, unseen, vector);
  if (op.value === null) checkDelete(replaced, op.key, seen);
  return buildContent(op, seen);
}

/**
 * Rejects a delete if its truncated causal context omits one of the values to delete. Such a value would
 * survive the delete.
 */
function checkDelete(replaced: Cell, key: string, { dots }: WriteContext): void {
  for (const entry of replaced) {
    if (!isPermanent(entry)) continue;
    const history = entry.context ?? EMPTY_CONTEXT;
    const isSuperseded = dots.covers(entry) && history.within(dots);
    if (!isSuperseded) throw createHistoryError(key);
  }
}

const createHistoryError = (key: string): RumeurError =>
  new RumeurError(
    'INVALID_STATE',
    `the version history of '${key}' has more than ${MAX_CAUSAL_INTERVALS} gaps`,
    {
      hint: 'wait until this peer has synced the missing writes, or write to another key',
    },
  );

/** @throws RumeurError `INVALID_STATE` if the context is too large for peers to accept */
export function buildContent({ key, value }: PutOp, { dots, stamp }: WriteContext): WriteContent {
  if (isContextTooLarge(dots)) throw createHistoryError(key);
  return dots.size === 0 ? { value } : { value, context: dots, above: stamp };
}

/**
 * Builds the causal context of a write that replaces the entries in `seen`. If the context would be too
 * large, it includes only as many of those entries as fit.
 *
 * To reduce the number of intervals, the gaps between the sequence numbers of those entries are filled with
 * other versions that this peer has received (`vector`). This is safe, because each added version either
 * belongs to another key or is already accounted for in this key. In the second case, it is the version of
 * one of the key's stored entries, or it appears in the context of one of them.
 */
function buildContext(seen: Cell, unseen: Cell, vector: VersionVector): WriteContext {
  const dots = collectSeenDots(seen);
  // Do not fill the gaps between sequence numbers with the versions of entries that the client has not seen.
  // Also exclude the versions that only those entries have superseded. Such writes are not stored here, so
  // their own contexts may be unknown.
  widen(dots, vector, collectSeenDots(unseen));
  return isContextTooLarge(dots) ? buildPartialContext(seen) : { dots, stamp: greatestStamp(seen) };
}

/**
 * Builds a smaller context when the full context is too large, for example because the key has a damaged
 * history.
 *
 * Adds the entries one by one, starting with the entry that has the smallest context. Each entry is added
 * with its whole context. The entries that do not fit become siblings of the new write, as if the writer had
 * not seen them. This is safe, because the write still supersedes everything that the included entries
 * superseded.
 *
 * Unlike `buildContext`, this function does not fill the gaps between sequence numbers. Filling them would
 * add the versions of the entries that were left out.
 */
function buildPartialContext(seen: Cell): WriteContext {
  let dots = new VersionVector();
  let stamp = STAMP_ZERO;
  const byHistory = [...seen].sort((a, b) => measureHistory(a) - measureHistory(b) || compareEntries(a, b));
  for (const entry of byHistory) {
    const surelyFits = dots.intervalCount() + measureHistory(entry) < MAX_CAUSAL_INTERVALS;
    // An entry that may not fit is tried on a copy.
    const wider = surelyFits ? dots : dots.clone();
    addSeen(wider, entry);
    if (!surelyFits && isContextTooLarge(wider)) break;
    dots = wider;
    stamp = maxStamp(stamp, entry.stamp);
  }
  return { dots, stamp };
}

const measureHistory = ({ context }: Entry): number => context?.intervalCount() ?? 0;

function collectSeenDots(cell: Cell): VersionVector {
  const dots = new VersionVector();
  for (const entry of cell) addSeen(dots, entry);
  return dots;
}

function addSeen(dots: VersionVector, { writerId, seq, context }: Entry): void {
  dots.add(writerId, seq, seq);
  if (context) dots.merge(context);
}

/**
 * Fills the gaps between the sequence numbers in `dots`, using versions that are in `vector` but not in
 * `except`.
 */
function widen(dots: VersionVector, vector: VersionVector, except: VersionVector): void {
  for (const [writerId, set] of [...dots.entries()]) {
    const received = atMost(vector.get(writerId), highest(set));
    const filler = subtract(received, except.get(writerId));
    dots.addAll(writerId, filler);
  }
}

/**
 * Returns the causal context for an entry that must be rewritten because its writer id was reused. The result
 * omits the sequence numbers from `firstSeq` (the first one assigned since the store was opened) to the
 * entry's own sequence number. Other peers use those numbers for different writes. Higher sequence numbers
 * are kept, because they can only have come from other peers.
 */
export function contextWithoutOwn(entry: Entry, { firstSeq }: WriterState): VersionVector {
  const context = entry.context?.clone() ?? new VersionVector();
  if (firstSeq <= entry.seq) context.removeAll(entry.writerId, [firstSeq, entry.seq]);
  return context;
}

export function rewriteCausalEntry(entry: Entry, writer: WriterState): WriteContent {
  const context = contextWithoutOwn(entry, writer);
  const content = { value: entry.value, above: entry.stamp };
  return context.size > 0 ? { ...content, context } : content;
}
