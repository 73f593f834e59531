import { type Cell, without } from '../../model/cell.ts';
import { isDeletable } from '../../model/ephemeral-keys.ts';
import type { Policy } from '../../model/policies/policy.ts';
import { withoutShadowed } from '../../model/renewals-and-invalidations.ts';
import { hasValue } from '../../model/ttl.ts';

/** What readers notice of a change of the entries of one key. Both cells are resolved. */
interface CellComparison {
  readonly oldView: Cell;
  readonly cell: Cell;
  readonly isVisible: boolean;
  /** Whether a key without a value has gained a tombstone. */
  readonly isAbsentDelete: boolean;
}

/** @param removed the entries that only `before` has, as `added` are those that only `after` has */
export function compareCells(
  policy: Policy,
  before: Cell,
  after: Cell,
  removed: Cell,
  added: Cell,
): CellComparison {
  const oldView = policy.resolve(withoutShadowed(before));
  const cell = policy.resolve(withoutShadowed(after));
  // Changes to shadowed entries are not reported, because readers never see those entries.
  const isUnshadowed = oldView === before && cell === after;
  const lost = isUnshadowed ? removed : without(oldView, cell);
  const gained = isUnshadowed ? added : without(cell, oldView);
  const hasChangedValues = lost.some(isDeletable) || gained.some(isDeletable);
  const isVisible = hasChangedValues || changesAggregate(policy, before, after);
  const staysAbsent = !cell.some(hasValue) && !oldView.some(hasValue);
  return { oldView, cell, isVisible, isAbsentDelete: staysAbsent && gained.length > 0 };
}

/** Whether the combined value of a key changes. A tombstone can change it without superseding any write. */
function changesAggregate({ aggregate }: Policy, before: Cell, after: Cell): boolean {
  if (!aggregate || !after.some(hasValue)) return false;
  return aggregate.combine(before, before) !== aggregate.combine(after, after);
}
