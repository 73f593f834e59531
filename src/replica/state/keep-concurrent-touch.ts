import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { findLostTouch } from '../../model/patch-versions.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

/**
 * A patch in an `lww` bucket outranks a concurrent `touch`, and repeats the earlier expiry. This function renews the
 * patched value with the expiry of that `touch`. Call it after applying an incoming renewal.
 * @param before the entries that the key had until then
 */
export function keepConcurrentTouch(
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  before: Cell,
  incoming: Entry,
): void {
  const [previous] = before;
  if (!previous) return;
  const [current] = turn.get(bucket, incoming.key);
  const op = current && (findLostTouch(current, previous) ?? findLostTouch(current, incoming));
  if (!op) return;
  // A peer that has only read so far must not add a writer id. The author of the `touch` has one.
  turn.emit({ kind: 'writerIdNeeded' });
  if (core.awaitsWriterId || core.hasReleasedWriterId) return;
  turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops: [op] } });
}
