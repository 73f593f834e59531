import { getOrCreate } from '../base/collections.ts';
import type { Cell } from '../cell.ts';
import type { Entry } from '../entry.ts';

const isFromBackup = ({ meta }: Entry): boolean => meta?.fromBackup === true;

/**
 * Hides the siblings that only repeat a value because of a restore: two peers have restored the key
 * concurrently, or one has restored it before the original arrived. The newest copy stays.
 *
 * The copies remain stored, and a read context covers them. A merge must not drop them, because its result
 * would then depend on whether a copy arrives before or after a delete of the other copy.
 * @param values the key's values, without tombstones
 */
export function withoutRestoredCopies(values: Cell): Cell {
  if (values.length < 2 || !values.some(isFromBackup)) return values;
  const newest = new Map<string | null, Entry>();
  const kept = values.toReversed().filter((entry) => {
    // The scan runs from newest to oldest, so the first entry with a value is its newest copy.
    const newestCopy = getOrCreate(newest, entry.value, () => entry);
    // Keep the newest copy. Keep its writer's other copies too, because the backup itself may have had them.
    if (newestCopy.writerId === entry.writerId) return true;
    const isRestoredCopy = isFromBackup(entry) || isFromBackup(newestCopy);
    return !isRestoredCopy;
  });
  return kept.reverse();
}
