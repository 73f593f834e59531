/** Finds the data that an eviction makes unavailable. */
import type { LastCopyWarning } from '../../contract/schemas/lock-and-admin-replies.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { PlacementView } from '../../model/placement/placement-view.ts';
import { listStoredNames, toQualifiedName } from '../../model/placement/stored-names.ts';

/** Lists the members with a complete copy. */
export function listCompleteHolders(placement: PlacementView, stored: BucketName): string[] {
  const complete = placement.listCopies(stored).filter(({ state }) => state !== 'joining');
  return complete.map(({ peer }) => peer);
}

/**
 * Returns a warning if `peer` announces the only complete copy of a defined bucket or of a shard. Call it
 * before the eviction, which removes the peer's copies from the view.
 */
export function findLastCopies(placement: PlacementView, peer: string, name: string): LastCopyWarning | null {
  const isLastCopy = (stored: BucketName): boolean => {
    const holders = listCompleteHolders(placement, stored);
    return holders.length === 1 && holders[0] === peer;
  };
  const found: { label: string; text: string }[] = [];
  for (const definition of placement.catalog.list()) {
    const count = listStoredNames(definition).filter(isLastCopy).length;
    if (count === 0) continue;
    const hasConflict = placement.findBuckets(definition.name).length > 1;
    const label = hasConflict ? toQualifiedName(definition) : definition.name;
    const shards = definition.shards === undefined ? '' : ` (${count} of ${definition.shards} shards)`;
    found.push({ label, text: `'${label}'${shards}` });
  }
  if (found.length === 0) return null;
  const texts = found.map(({ text }) => text).sort();
  return {
    buckets: found.map(({ label }) => label).sort(),
    warning:
      `${name} had the last complete copy of ${texts.join(', ')}. Reads and writes of that data now fail. ` +
      'Run `rumeur <config> bucket update <bucket> --recover` to start empty copies, and then restore a backup',
  };
}
