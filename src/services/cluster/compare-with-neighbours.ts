import type { SyncCheck } from '../../contract/schemas/status.js';
import type { Engine } from '../../runtime/engine.js';

/** A comparison is repeated only while writes are in transit, and at most this many times. */
const MAX_ROUNDS = 3;

/**
 * Compares version vectors with every neighbour. Resolves when all have answered or timed out.
 * @param direction with `incoming`, this peer must have the writes of its neighbours. With `both`, they must
 *   also have its writes.
 */
export async function compareWithNeighbours(
  engine: Engine,
  direction: 'incoming' | 'both',
): Promise<SyncCheck> {
  for (let round = 0; round < MAX_ROUNDS; round++) {
    const { timedOut = 0, isUnconfirmed = false } = await engine.request({ kind: 'compare' });
    if (timedOut > 0) return { inSync: false, timedOut };
    if (direction === 'incoming') return { inSync: engine.inspector.isCaughtUp() };
    const { inSync } = engine.inspector.replication();
    if (!inSync) return { inSync: false };
    // The replication status assumes that every sent write was received. Only a response from the neighbour
    // confirms that the writes arrived.
    if (isUnconfirmed) continue;
    return { inSync: true };
  }
  return { inSync: false };
}
