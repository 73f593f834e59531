import { RumeurError } from '../../model/base/errors.ts';
import type { Cell } from '../../model/cell.ts';
import { MEMORY_EFFECTS, MEMORY_HINT, type MemoryState } from '../../model/memory-state.ts';
import { CATALOG_BUCKET, TRUST_BUCKET } from '../../model/base/ids.ts';
import type { BucketState } from './bucket-state.ts';
import { activeLinks, type ReplicaCore } from './replica-core.ts';
import type { InputHandlers, Component } from './component.ts';

/**
 * Reacts to memory pressure, which the runtime measures and reports in a `ReplicaInput` of kind `memory`.
 *
 * Local writes stop at the level `full`, but replication continues until `critical`. This margin lets peers
 * with equal heap sizes converge, because each peer still has room for the last keys that the other peers
 * accepted.
 */
export class MemoryPressure implements Component {
  readonly name = 'memory';
  readonly inputs: InputHandlers;

  constructor(core: ReplicaCore) {
    this.inputs = {
      memory: (turn, { state }) => {
        const wasPaused = core.memory === 'critical';
        core.memory = state;
        if (!wasPaused) return;
        turn.emit({ kind: 'mayFetch' });
        for (const link of activeLinks(core)) turn.emit({ kind: 'behind', link });
      },
    };
  }
}

/**
 * Returns whether this peer is too short of memory to apply writes from other peers. Skipped writes are not
 * added to the version vector, so anti-entropy fetches them later. Trust records and bucket definitions are
 * always applied, so that an eviction, a revocation or the deletion of a bucket still takes effect. That is
 * safe because the number of such writes is limited.
 */
export const isReplicationPaused = ({ memory }: ReplicaCore, { name }: BucketState): boolean =>
  memory === 'critical' && name !== TRUST_BUCKET && name !== CATALOG_BUCKET;

/**
 * Checks that there is enough memory for a local write that stores a value.
 * @param cell the current entries of the key. A key that has only a tombstone counts as an existing key,
 *   because it is still in the index.
 * @throws RumeurError `MEMORY_FULL`
 */
export function checkMemory(state: MemoryState, cell: Cell): void {
  // An overwrite does not grow the index.
  if (state === 'full' && cell.length > 0) return;
  const error = findMemoryError(state);
  if (error) throw error;
}

/**
 * Checks that there is enough memory for a delete. Only the tombstone of an absent key adds to the index.
 * @throws RumeurError `MEMORY_FULL`
 */
export function checkDeleteMemory(state: MemoryState, cell: Cell): void {
  if (state === 'critical' && cell.length === 0) checkMemory(state, cell);
}

/**
 * Returns a `MEMORY_FULL` error if new keys are rejected at this level of memory pressure, and `undefined`
 * otherwise.
 */
export function findMemoryError(state: MemoryState): RumeurError | undefined {
  if (state !== 'full' && state !== 'critical') return undefined;
  return new RumeurError('MEMORY_FULL', `nothing was written: ${MEMORY_EFFECTS[state]}`, {
    hint: MEMORY_HINT,
  });
}
