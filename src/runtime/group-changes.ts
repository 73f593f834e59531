import { isPermanent } from '../model/cell.ts';
import { hasValue } from '../model/ttl.ts';
import type { CellUpdate, ChangeList } from '../replica/core/inputs-and-effects.ts';

/** Consecutive changes of one bucket from one source. */
export class ChangeGroup implements ChangeList {
  readonly bucket: ChangeList['bucket'];
  readonly from: ChangeList['from'];
  /** Whether readers can notice the changes. */
  readonly isVisible: boolean;
  readonly changes: CellUpdate[] = [];
  isPermanent = true;

  constructor(first: CellUpdate) {
    this.bucket = first.bucket;
    this.from = first.from;
    this.isVisible = isVisible(first);
    this.add(first);
  }

  accepts(change: CellUpdate): boolean {
    return change.bucket === this.bucket && change.from === this.from && isVisible(change) === this.isVisible;
  }

  add(change: CellUpdate): void {
    this.changes.push(change);
    this.isPermanent &&= change.cell.every(isPermanent) && change.before.every(isPermanent);
  }
}

/** Joins the single changes of a turn into lists, so that a listener runs once for a batch. It keeps their order. */
export function groupChanges(changes: readonly (CellUpdate | ChangeList)[]): ChangeList[] {
  const lists: ChangeList[] = [];
  for (const change of changes) {
    const last = lists.at(-1);
    if ('changes' in change) lists.push(change);
    else if (last instanceof ChangeGroup && last.accepts(change)) last.add(change);
    else lists.push(new ChangeGroup(change));
  }
  return lists;
}

function isVisible(change: CellUpdate): boolean {
  if (isGarbageCollection(change)) return false;
  return change.cell.some(hasValue) || change.before.some(hasValue);
}

/** Whether the change only removes an expired value. */
function isGarbageCollection({ entry, isRemoval, from }: CellUpdate): boolean {
  // Each peer collects its own garbage.
  if (from || !isRemoval) return false;
  return !isPermanent(entry) && hasValue(entry);
}
