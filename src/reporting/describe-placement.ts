/* Describes the placement of a bucket, in the same words for the console and the CLI. */
import type { BucketDetails, PlacementSummary } from '../contract/schemas/buckets.ts';
import { getOrCreate } from '../model/base/collections.ts';
import { pluralize } from './format.ts';

export function describePlacement({
  on,
  shards,
  replicas,
}: Pick<BucketDetails, 'on' | 'shards' | 'replicas'>): string {
  const selected = on.length > 0 ? `peers with ${on.join(' or ')}` : undefined;
  if (shards === null) return `on ${selected ?? 'every peer'}`;
  const copies = `${pluralize(shards, 'shard')} with ${pluralize(replicas ?? 0, 'replica')}`;
  return `${copies}, on ${selected ?? 'any peers'}`;
}

/** Describes the progress of a move, or returns `undefined` if all assigned copies are complete. */
export const describeProgress = ({ copies: { assigned, complete } }: PlacementSummary): string | undefined =>
  complete < assigned ? `${complete} of ${assigned} copies are complete` : undefined;

export interface HolderRow {
  readonly name: string;
  readonly zone: string | null;
  /** The state of the copies, such as `serving` or `joining, unreachable`. */
  readonly state: string;
  /** The shard numbers. The list is empty for an unsharded bucket. */
  readonly shards: number[];
}

/** Returns one row for each holder and state, sorted by name. */
export function listHolderRows({ placement }: BucketDetails): HolderRow[] {
  const rows = new Map<string, HolderRow>();
  for (const { shard, holders } of placement) {
    for (const { id, name, zone, state: copy, assigned, reachable } of holders) {
      let state: string = copy;
      if (!assigned && copy !== 'leaving') state += ', not assigned';
      if (!reachable) state += ', unreachable';
      const row = getOrCreate(rows, `${id} ${state}`, () => ({ name: name ?? id, zone, state, shards: [] }));
      if (shard !== null) row.shards.push(shard);
    }
  }
  return [...rows.values()].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}
