/* Decides what a restore does to one key. After the plan is applied, a second plan writes nothing. */
import { splitJson } from '../../model/base/json-text.ts';
import type { Cell } from '../../model/cell.ts';
import { MAX_RESET_TOTALS } from '../../model/policies/counter.ts';
import { listTotals } from '../../model/policies/counter-sum.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { STAMP_ZERO } from '../../model/timestamp.ts';
import { filterVisible, type ReadClock } from '../../model/ttl.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { LocalOp, WriteContext } from '../../model/write-op.ts';
import type { RestoreEntry, RestoreOutcome } from '../../contract/types/restore.ts';
import { toRestoreEntries } from './restore-entries.ts';

interface KeyPlan {
  readonly outcome: RestoreOutcome;
  /** The writes, which must be committed atomically. */
  readonly ops?: readonly LocalOp[];
}

interface PlanMode {
  readonly replace: boolean;
  /** Whether the caller gives the bucket's default TTL to an entry without an expiry. It then equals any expiry. */
  readonly takesDefaultTtl: boolean;
  /** Whether the order of an object's fields is irrelevant. A CSV file gives all records that of its columns. */
  readonly ignoresFieldOrder?: boolean;
}

/** A write with this context replaces nothing, so it becomes a sibling of the earlier writes. */
const EMPTY_CONTEXT: WriteContext = { dots: new VersionVector(), stamp: STAMP_ZERO };

/**
 * @param cell the key's stored entries
 * @param wanted the key's values in the backup; empty if the backup lacks the key
 * @returns `undefined` if there is nothing to write or report
 */
export function planKey(
  policy: Policy,
  cell: Cell,
  wanted: readonly RestoreEntry[],
  mode: PlanMode,
  now: ReadClock,
): KeyPlan | undefined {
  const visible = filterVisible(policy.resolve(cell), now);
  // An ephemeral key belongs to a live client, so a restore neither replaces nor deletes it.
  const isEphemeral = visible[0]?.meta?.owner !== undefined;
  if (isEphemeral) return wanted.length > 0 ? { outcome: 'ephemeral' } : undefined;
  const current = toRestoreEntries(policy, visible, cell);
  const [firstCurrent] = current;
  const [firstWanted] = wanted;
  if (!firstCurrent) {
    if (!firstWanted) return undefined;
    // The condition protects a value that another client writes before the commit.
    return { outcome: 'created', ops: toOps(policy, wanted, { ifVersion: null }) };
  }
  const isUnchanged =
    current.length === wanted.length &&
    current.every((entry, i) => isEqual(entry, wanted[i] as RestoreEntry, mode));
  if (isUnchanged) return { outcome: 'unchanged' };
  if (!mode.replace) return { outcome: 'exists' };
  // If the first write wins, no later write can change the key.
  if (policy.superseder === 'older') return { outcome: 'immutable' };
  const remove = { key: firstCurrent.key, value: null };
  if (!firstWanted) return { outcome: 'deleted', ops: [remove] };
  if (!policy.aggregate) return { outcome: 'replaced', ops: toOps(policy, wanted) };
  // The restored value offsets the current totals. A delete is needed to change the expiry.
  const ops = toOps(policy, wanted);
  if (firstWanted.expiresAt !== firstCurrent.expiresAt) return { outcome: 'replaced', ops: [remove, ...ops] };
  if (listTotals(visible).length <= MAX_RESET_TOTALS) return { outcome: 'replaced', ops };
  // One write cannot offset the totals of all past writers, so the oldest totals are deleted instead.
  return { outcome: 'replaced', ops: [{ ...remove, deletesOldTotalsOnly: true }, ...ops] };
}

function isEqual(current: RestoreEntry, wanted: RestoreEntry, mode: PlanMode): boolean {
  const hasAnyExpiry = mode.takesDefaultTtl && wanted.expiresAt === undefined;
  if (!hasAnyExpiry && current.expiresAt !== wanted.expiresAt) return false;
  if (JSON.stringify(current.tags) !== JSON.stringify(wanted.tags)) return false;
  if (current.value === wanted.value) return true;
  return mode.ignoresFieldOrder === true && haveSameFields(current.value, wanted.value);
}

function haveSameFields(a: string, b: string): boolean {
  const areObjects = a.startsWith('{') && b.startsWith('{');
  return areObjects && a.length === b.length && sortFields(a) === sortFields(b);
}

const sortFields = (json: string): string => splitJson(json).sort().join();

function toOps(policy: Policy, entries: readonly RestoreEntry[], condition?: { ifVersion: null }): LocalOp[] {
  return entries.map(({ key, value, expiresAt, tags, totals = [] }, index) => {
    const content = policy.aggregate ? { increment: Number(value), resets: totals } : { value };
    // The first write replaces the current values, and the others become its siblings.
    const causality = index === 0 ? condition : { context: EMPTY_CONTEXT };
    return {
      key,
      ...content,
      ...causality,
      ...(policy.keepsSiblings && { fromBackup: true }),
      ...(expiresAt !== undefined && { expiresAt }),
      ...(tags && { tags }),
    };
  });
}
