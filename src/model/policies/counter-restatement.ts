/*
 * A survivor still contains the amount that a delete or an erasure has removed. Its writer therefore restates it: it
 * writes the same value again, without that amount. See "Deleted counters" in docs/internals/replication.md.
 */
import type { WriterId } from '../base/ids.ts';
import type { Cell } from '../cell.ts';
import type { Entry } from '../entry.ts';
import { buildMeta } from '../entry-metadata.ts';
import { getExpiry, hasValue } from '../ttl.ts';
import { VersionVector } from '../vector/version-vector.ts';
import { greatestStamp } from './client-causal-context.ts';
import { prepareTombstone, readDeletedTotals, subtractDeleted } from './counter-deletes.ts';
import { readState, subtractOffset } from './counter-sum.ts';
import {
  continuesTotal,
  type CounterTotal,
  findOwnTotal,
  formatTotal,
  isRestated,
  listRunningTotals,
  readTotal,
  type RunningTotal,
  startFromZero,
} from './counter-total.ts';
import type { WriteContent, WriterState } from './policy.ts';

/** Each later increment repeats the totals that were taken over, and a restore must be able to offset them all. */
const MAX_TAKEN_OVER = 50;

/** Lists the writes that contain an amount which readers subtract. */
export function listOverstated(cell: Cell): Entry[] {
  const deleted = readDeletedTotals(cell);
  return cell.filter(hasValue).filter((entry) => {
    const content = subtractDeleted(entry, readTotal(entry), deleted);
    const totals = listRunningTotals(entry, content);
    return content.offsets?.some((offset) =>
      totals.some((total) => total.writerId === offset.writerId && continuesTotal(total, offset)),
    );
  });
}

/** Lists the restatements of totals that a concurrent delete has removed. They add nothing, but keep the key alive. */
export function listVoidRestatements(cell: Cell): Entry[] {
  const tombstones = cell.filter((entry) => !hasValue(entry));
  return cell.filter(({ meta }) =>
    meta?.restates?.every(([writerId, seq]) =>
      tombstones.some(({ context }) => context?.covers({ writerId, seq })),
    ),
  );
}

/**
 * Returns the write that replaces the overstated totals of a member, or the tombstone of the void restatements.
 * @param writerIds the ids of the member, and any that it takes over. Every member must have their totals, because the
 *   delete of an earlier total no longer applies afterwards.
 */
export function prepareRestatement(
  cell: Cell,
  visible: Cell,
  writerIds: readonly WriterId[],
  writer: WriterState,
): WriteContent | undefined {
  const voided = listVoidRestatements(cell);
  if (voided.length > 0) return prepareTombstone(cell, voided);
  const replaced = selectReplaced(cell, visible, writerIds, writer);
  const [first] = replaced;
  if (!first) return undefined;

  const { own, takenOver, offsets } = subtractOffsets(cell, visible, replaced, writer);
  if (takenOver.length > MAX_TAKEN_OVER) return undefined;
  const context = findOwnTotal(cell, writer.writerId)?.context?.clone() ?? new VersionVector();
  for (const former of replaced.filter(({ writerId }) => writerId !== writer.writerId)) {
    context.add(former.writerId, 1, former.seq);
    if (former.context) context.merge(former.context);
  }
  const running = own ? continueTotal(own, writer) : startFromZero(cell, writer);
  return {
    value: formatTotal({ ...running, takenOver, offsets, runId: writer.runId }),
    above: greatestStamp(replaced),
    ...(context.size > 0 && { context }),
    meta: {
      ...buildMeta(first.meta?.expiresAt),
      restates: replaced.map(({ writerId, seq }) => [writerId, seq] as const),
      ...(own && { restatedTotal: own.total }),
    },
  };
}

/** Returns the member's overstated writes, and the current total that any write of its own replaces. */
function selectReplaced(
  cell: Cell,
  visible: Cell,
  writerIds: readonly WriterId[],
  writer: WriterState,
): Entry[] {
  // After the reuse of a writer id, one version can name two totals.
  if (cell.some((entry) => hasValue(entry) && readTotal(entry).originals)) return [];
  const own = findOwnTotal(visible, writer.writerId);
  const overstated = listOverstated(cell).filter(
    (entry) => writerIds.includes(entry.writerId) && visible.includes(entry),
  );
  const first = own ?? overstated[0];
  // One write has one TTL.
  const selected = overstated.filter((entry) => first && getExpiry(entry) === getExpiry(first));
  return own && selected.length > 0 ? [...new Set([own, ...selected])] : selected;
}

interface Remainder extends Pick<CounterTotal, 'takenOver' | 'offsets'> {
  readonly own: RunningTotal | undefined;
}

/** Returns what counts of the totals in `replaced`, and the offsets that they hold for other totals. */
function subtractOffsets(cell: Cell, visible: Cell, replaced: Cell, writer: WriterState): Remainder {
  const { offsets } = readState(visible, cell);
  const held = readState(replaced, cell);
  let own: RunningTotal | undefined;
  const takenOver: RunningTotal[] = [];
  for (const running of held.totals.values()) {
    const { writerId, seq } = running;
    const offset = offsets?.get(writerId);
    const total = Number(subtractOffset(running, offset));
    // Only a delete that has seen this total can still arrive, and it must apply.
    const rest = { writerId, seq, total, start: seq - 1 };
    if (writerId === writer.writerId) own = rest;
    else if (!offset || offset.seq < seq) takenOver.push(rest);
  }
  const foreign = [...(held.offsets?.values() ?? [])].filter(({ writerId }) => !held.totals.has(writerId));
  return { own, takenOver, offsets: foreign };
}

function continueTotal({ seq, total, start }: RunningTotal, { firstSeq }: WriterState): CounterTotal {
  return { total, base: seq < firstSeq ? total : 0, takenOver: [], start };
}

/**
 * Returns the total of a writer id that a restatement has taken over. An old disk or a borrower can write under that
 * id again, and a total from zero would replace the amount.
 */
export function resumeRestatedTotal(cell: Cell, visible: Cell, writerId: WriterId): CounterTotal | undefined {
  if (!visible.some(({ context }) => context)) return undefined;
  const { totals, offsets } = readState(visible, cell);
  const taken = totals.get(writerId);
  if (!taken || !isRestated(taken)) return undefined;
  const total = Number(subtractOffset(taken, offsets?.get(writerId)));
  return total === 0 ? undefined : { total, base: total, takenOver: [], start: taken.start };
}
