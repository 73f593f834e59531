/* Decides what a restore does to one key. After the plan is applied, a second plan writes nothing. */
import type { Cell } from '../../model/cell.js';
import { listTotals, MAX_RESET_TOTALS } from '../../model/policies/counter.js';
import type { Policy } from '../../model/policies/policy.js';
import { STAMP_ZERO } from '../../model/timestamp.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { LocalOp, WriteContext } from '../../model/write-op.js';
import type { RestoreEntry, RestoreOutcome } from './restore-types.js';
import { toRestoreEntries } from './restore-entries.js';

interface KeyPlan {
  readonly outcome: RestoreOutcome;
  /** The writes, which must be committed atomically. */
  readonly ops?: readonly LocalOp[];
}

/** A write with this context replaces nothing, so it becomes a sibling of the earlier writes. */
const EMPTY_CONTEXT: WriteContext = { dots: new VersionVector(), stamp: STAMP_ZERO };

/**
 * @param visible the key's current values
 * @param wanted the key's values in the backup; empty if the backup lacks the key
 * @returns `undefined` if there is nothing to write or report
 */
export function planKey(
  policy: Policy,
  visible: Cell,
  wanted: readonly RestoreEntry[],
  replace: boolean,
): KeyPlan | undefined {
  if (visible[0]?.meta?.owner) return wanted.length > 0 ? { outcome: 'ephemeral' } : undefined;
  const current = toRestoreEntries(policy, visible);
  const [present] = current;
  const [first] = wanted;
  if (!present) return first && { outcome: 'created', ops: toOps(policy, wanted, { ifVersion: null }) };
  if (current.length === wanted.length && current.every((entry, i) => isEqual(entry, wanted[i]))) {
    return { outcome: 'unchanged' };
  }
  if (!replace) return { outcome: 'exists' };
  if (policy.superseder === 'older') return { outcome: 'immutable' };
  const remove = { key: present.key, value: null };
  if (!first) return { outcome: 'deleted', ops: [remove] };
  if (!policy.aggregate) return { outcome: 'replaced', ops: toOps(policy, wanted) };
  // Avoid deleting a counter, because a concurrent increment at another peer would bring back that peer's
  // whole total. However, only a delete changes the expiry of all totals, and removes any number of them.
  const needsDelete = first.expiresAt !== present.expiresAt || listTotals(visible).length > MAX_RESET_TOTALS;
  const ops = toOps(policy, wanted);
  return { outcome: 'replaced', ops: needsDelete ? [remove, ...ops] : ops };
}

const isEqual = (a: RestoreEntry, b: RestoreEntry | undefined): boolean =>
  a.value === b?.value && a.expiresAt === b.expiresAt && JSON.stringify(a.tags) === JSON.stringify(b.tags);

const toOps = (
  policy: Policy,
  entries: readonly RestoreEntry[],
  condition?: { ifVersion: null },
): LocalOp[] =>
  entries.map(({ key, value, expiresAt, tags, totals = [] }, i) => ({
    key,
    ...(policy.aggregate ? { increment: Number(value), resets: totals } : { value }),
    ...(i === 0 ? condition : { context: EMPTY_CONTEXT }),
    ...(policy.keepsSiblings && { fromBackup: true }),
    ...(expiresAt !== undefined && { expiresAt }),
    ...(tags && { tags }),
  }));
